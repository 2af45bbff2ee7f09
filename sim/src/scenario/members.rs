//! Scenarios about the members of a cluster and their roles, such as that of a quorum-only server.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;

impl Plan {
    pub(super) fn set_up_member_changes(&mut self, rand: &mut Rand) {
        self.servers = 9;
        self.host.founders = Some(rand.range(1, 5) as usize);
        self.safety = 24 * SECOND;
        let (adds, removes) = if rand.chance(700_000) {
            (5, 2)
        } else {
            (1, 10)
        };
        let troubles = [
            (Fault::AddMember, adds),
            (Fault::RemoveMember, removes),
            (Fault::Invite, 8),
            (Fault::StuckLearner, 2),
            (Fault::HandOverStorm, 1),
            (Fault::ReplaceMember, 3),
            (Fault::ChangeRole, 2),
            (Fault::Drain, 4),
            (Fault::TakeBack, 5),
            (Fault::Wipe, 1),
            (Fault::Crash, 4),
            (Fault::CrashLeader, 3),
            (Fault::PowerCut, 1),
            (Fault::Isolate, 2),
            (Fault::IsolateLeader, 3),
            (Fault::CutOneWay, 2),
            (Fault::CutSome, 1),
            (Fault::Mend, 8),
            (Fault::HandOver, 1),
        ];
        self.set_faults(rand.log_uniform(150 * MS, SECOND), &troubles);
        self.nemesis.down_mean = rand.log_uniform(20 * MS, SECOND);
        self.nemesis.stall_mean = 300 * MS;
        self.host.sync_mean = rand.log_uniform(50_000, 8 * MS);
        self.host.shuffle = true;
        self.net.drop_ppm = rand.log_uniform(100, 60_000);
        self.net.replay_ppm = rand.log_uniform(100, 300_000);
        self.net.heavy_tail_ppm = rand.log_uniform(100, 20_000);
        if rand.chance(500_000) {
            self.use_frequent_snapshots();
        }
        self.draw_zone_closures(rand);
    }

    pub(super) fn set_up_arbiter(&mut self, rand: &mut Rand) {
        self.set_up_failure_patterns(rand);
        self.servers = 5;
        // Each site has every third server, so the last site has only this one.
        self.host.arbiter = Some(2);
        if rand.chance(500_000) {
            self.use_frequent_snapshots();
        }
    }

    pub(super) fn set_up_role_changes(&mut self, rand: &mut Rand) {
        self.servers = rand.range(3, 6) as usize;
        self.host.founders = Some(self.servers);
        self.host.arbiter = rand.chance(500_000).then_some(0);
        self.safety = 16 * SECOND;
        let troubles = [
            (Fault::ChangeRole, 8),
            (Fault::TakeBack, 3),
            (Fault::HandOverStorm, 1),
            (Fault::Crash, 3),
            (Fault::CrashLeader, 3),
            (Fault::PowerCut, 1),
            (Fault::Isolate, 2),
            (Fault::IsolateLeader, 2),
            (Fault::CutOneWay, 1),
            (Fault::Mend, 6),
            (Fault::HandOver, 2),
            (Fault::LowSpace, rand.below(2)),
            (Fault::Wipe, rand.below(2)),
        ];
        self.set_faults(rand.log_uniform(100 * MS, SECOND), &troubles);
        self.nemesis.down_mean = rand.log_uniform(20 * MS, 2 * SECOND);
        self.use_frequent_snapshots();
        self.host.snapshots.bytes = rand.log_uniform(2 << 10, 64 << 10);
        self.host.name_crash_ppm = 10_000;
        self.host.shuffle = true;
        self.host.sync_mean = rand.log_uniform(50_000, 8 * MS);
        self.host.chunk_drop_ppm = rand.log_uniform(100, 20_000);
        self.net.corrupt_ppm = if rand.chance(500_000) { 100_000 } else { 0 };
        self.net.drop_ppm = rand.log_uniform(100, 60_000);
        self.net.replay_ppm = rand.log_uniform(100, 300_000);
        self.net.heavy_tail_ppm = rand.log_uniform(100, 20_000);
        self.draw_zone_closures(rand);
    }
}
