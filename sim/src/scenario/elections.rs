//! Scenarios in which leaders change all the time.

use super::{Fault, MS, Plan};
use crate::rand::Rand;

impl Plan {
    pub(super) fn set_up_late_messages(&mut self) {
        self.servers = 5;
        self.set_faults(
            200 * MS,
            &[
                (Fault::IsolateLeader, 3),
                (Fault::CutSome, 1),
                (Fault::Mend, 5),
            ],
        );
        self.net.replay_ppm = 900_000;
        self.net.drop_ppm = 150_000;
        self.host.sync_mean = 25 * MS;
        self.net.reorder_ppm = 500_000;
        self.net.heavy_tail_ppm = 30_000;
        self.net.delay_mean = 3 * MS;
        self.load.clients = 12;
        self.load.think = 20 * MS;
    }

    pub(super) fn set_up_paused_leaders(&mut self) {
        let troubles = [
            (Fault::PauseLeader, 6),
            (Fault::CutOneWay, 1),
            (Fault::Mend, 1),
        ];
        self.set_faults(600 * MS, &troubles);
        self.net.beat_drop_ppm = 500_000;
        self.net.delay_mean = 500_000;
        self.host.sync_mean = 100_000;
        self.load.clients = 14;
        self.load.keys = 2;
        self.load.think = 10 * MS;
        self.load.read_ppm = 700_000;
        self.load.timeout = 200 * MS;
        self.load.wait_ppm = 100_000;
        self.load.hold = 20 * MS;
    }

    pub(super) fn set_up_rival_candidates(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::IsolateLeader, 4),
            (Fault::CutOneWay, 4),
            (Fault::Mend, 4),
            (Fault::Crash, 3),
            (Fault::PowerCut, 1),
        ];
        self.set_faults(rand.log_uniform(80 * MS, 400 * MS), &troubles);
        self.nemesis.down_mean = 60 * MS;
        self.nemesis.stall_mean = 200 * MS;
        self.host.sync_mean = 8 * MS;
        self.host.shuffle = true;
    }
}
