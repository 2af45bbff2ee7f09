//! The swarm: each seed draws some of all faults, with intensities over orders of magnitude (Groce
//! et al., "Swarm testing", 2012).

use super::{FAR, Fault, MS, Plan, SECOND};
use crate::Nanos;
use crate::rand::Rand;

/// The longest mean time that a server needs for one input.
const INPUT_MEAN_MAX: Nanos = MS / 10;

impl Plan {
    /// Servers crash from time to time.
    pub(super) fn set_up_crashes_only(&mut self, rand: &mut Rand) {
        self.set_faults(
            rand.log_uniform(300 * MS, 3 * SECOND),
            &[
                (Fault::Crash, 3),
                (Fault::CrashLeader, 2),
                (Fault::PowerCut, 1),
            ],
        );
        self.nemesis.down_mean = rand.log_uniform(20 * MS, 2 * SECOND);
        self.host.shuffle = true;
    }

    pub(super) fn set_up_swarm(&mut self, rand: &mut Rand) {
        self.servers = match rand.below(100) {
            0..5 => 1,
            5..8 => 2,
            8..20 => 5,
            20..23 => 4,
            _ => 3,
        };
        self.draw_swarm_net(rand);
        self.draw_swarm_host(rand);
        self.draw_swarm_load(rand);
        self.draw_swarm_nemesis(rand);
        if self.servers > 1 && rand.chance(400_000) {
            self.bad_clock = Some(rand.index(self.servers));
        }
        self.host.located = rand.chance(500_000);
        if rand.chance(200_000) {
            let total: u64 = self.nemesis.troubles.iter().map(|(_, weight)| weight).sum();
            self.nemesis.troubles.push((Fault::Wipe, 1 + total / 10));
        }
        if self.servers > 2 && rand.chance(200_000) {
            self.draw_swarm_members(rand);
        }
        if self.bad_clock.is_some() && rand.chance(300_000) {
            let weight = rand.log_uniform(10, 1_000);
            self.nemesis.troubles.push((Fault::ClockFreeze, weight));
        }
        self.draw_zone_closures(rand);
    }

    /// Members also change, whatever other faults there are.
    fn draw_swarm_members(&mut self, rand: &mut Rand) {
        const ALL: &[Fault] = &[
            Fault::AddMember,
            Fault::RemoveMember,
            Fault::ReplaceMember,
            Fault::ChangeRole,
            Fault::Invite,
            Fault::StuckLearner,
            Fault::Drain,
            Fault::TakeBack,
        ];
        self.host.founders = Some(self.servers);
        self.servers += rand.range(1, 4) as usize;
        let total: u64 = self.nemesis.troubles.iter().map(|(_, weight)| weight).sum();
        for trouble in ALL {
            if rand.chance(600_000) {
                let weight = 1 + total * rand.log_uniform(10, 300) / 1_000;
                self.nemesis.troubles.push((*trouble, weight));
            }
        }
    }

    fn draw_swarm_net(&mut self, rand: &mut Rand) {
        let mut some = |low, high| {
            if rand.chance(500_000) {
                rand.log_uniform(low, high)
            } else {
                0
            }
        };
        self.net.drop_ppm = some(100, 200_000);
        self.net.duplicate_ppm = some(100, 200_000);
        self.net.replay_ppm = some(100, 200_000);
        self.net.reorder_ppm = some(1_000, 1_000_000);
        self.net.heavy_tail_ppm = some(100, 50_000);
        self.net.beat_drop_ppm = some(1_000, 300_000);
        self.net.thin_ppm = some(10_000, 700_000);
        self.net.spoil_ppm = some(1_000, 100_000);
        self.net.under_way_max = some(2, 256) as usize;
        self.net.asymmetry = some(2, 30);
        self.net.corrupt_ppm = some(1_000, 50_000);
        self.net.delay_mean = rand.log_uniform(20_000, 20 * MS);
    }

    /// Some seeds have links that are narrow for the messages of the simulated servers.
    pub(super) fn draw_bandwidth(&mut self, seed: u64) {
        let mut rand = Rand::stream(seed, "narrow");
        if rand.chance(200_000) {
            self.net.bytes_per_s = rand.log_uniform(20_000, 5_000_000);
        }
    }

    /// In some seeds the servers are far apart.
    pub(super) fn draw_server_distance(&mut self, seed: u64) {
        let mut rand = Rand::stream(seed, "stretch");
        if rand.chance(100_000) {
            self.net.distance = rand.log_uniform(MS, FAR);
        }
    }

    /// In some seeds requests are held back, and leases are renewed for other times.
    pub(super) fn draw_request_delays(&mut self, seed: u64) {
        let mut rand = Rand::stream(seed, "held requests");
        if rand.chance(150_000) {
            self.nemesis.holds_every = Some(rand.log_uniform(SECOND, 6 * SECOND));
            self.load.renew_ppm = rand.range(0, 600_000);
        }
    }

    /// In some seeds an operator closes the zone from time to time. This must stay the last draw,
    /// so that no other one changes.
    pub(super) fn draw_zone_closures(&mut self, rand: &mut Rand) {
        if rand.chance(400_000) {
            self.nemesis.closes_every = Some(rand.log_uniform(2 * SECOND, 12 * SECOND));
        }
    }

    fn draw_swarm_host(&mut self, rand: &mut Rand) {
        self.host.sync_mean = rand.log_uniform(20_000, 20 * MS);
        if rand.chance(300_000) {
            self.host.slow_sync_ppm = rand.log_uniform(100, 10_000);
        }
        if rand.chance(300_000) {
            self.host.sync_error_ppm = rand.log_uniform(100, 10_000);
        }
        let round_mean = rand.log_uniform(2_000, MS);
        let inputs_max = rand.log_uniform(1, 256);
        // Clients repeat their requests, and send them to every server: some thousand messages a
        // second. A server that handles fewer would never catch up.
        self.host.round_mean = round_mean.min(inputs_max * INPUT_MEAN_MAX);
        self.host.inputs_max = inputs_max as usize;
        self.host.shuffle = rand.chance(800_000);
        if rand.chance(100_000) {
            self.host.chunk_drop_ppm = rand.log_uniform(1_000, 100_000);
        }
        // At least the size of one entry with everything that waited.
        self.host.segment_bytes = 4096 * rand.log_uniform(64, 256);
    }

    fn draw_swarm_load(&mut self, rand: &mut Rand) {
        let load = &mut self.load;
        load.clients = rand.range(3, 14) as usize;
        load.keys = rand.log_uniform(1, 16) as usize;
        load.think = rand.log_uniform(10 * MS, 300 * MS);
        load.timeout = rand.log_uniform(100 * MS, 2 * SECOND);
        load.wait_ppm = rand.range(100_000, 900_000);
        load.shared_ppm = rand.range(0, 600_000);
        load.modes_ppm = if rand.chance(500_000) {
            rand.range(1, 500_000)
        } else {
            0
        };
        load.reenter_ppm = if rand.chance(500_000) {
            rand.range(1, 600_000)
        } else {
            0
        };
        load.many_ppm = rand.range(0, 400_000);
        load.forget_ppm = rand.log_uniform(1_000, 500_000);
        load.duplicate_ppm = rand.log_uniform(1_000, 300_000);
        load.hang_up_ppm = rand.log_uniform(1_000, 200_000);
        load.crash_ppm = rand.log_uniform(100, 20_000);
        load.read_ppm = rand.range(20_000, 400_000);
    }

    fn draw_swarm_nemesis(&mut self, rand: &mut Rand) {
        const ALL: &[Fault] = &[
            Fault::Crash,
            Fault::CrashLeader,
            Fault::PowerCut,
            Fault::Pause,
            Fault::PauseLeader,
            Fault::PauseAll,
            Fault::RestartLoop,
            Fault::SlowCpu,
            Fault::SlowDisk,
            Fault::Isolate,
            Fault::IsolateLeader,
            Fault::CutOneWay,
            Fault::CutSome,
            Fault::CutAll,
            Fault::Clog,
            Fault::Swizzle,
            Fault::Flap,
            Fault::SlowReader,
            Fault::BlackHole,
            Fault::HandOver,
            Fault::LowSpace,
            Fault::LowSpaces,
            Fault::ClockJump,
            Fault::ClockBack,
            Fault::ClockRate,
        ];
        let mut troubles = vec![(Fault::Mend, 300)];
        for trouble in ALL {
            if rand.chance(400_000) {
                troubles.push((*trouble, rand.log_uniform(10, 1_000)));
            }
        }
        self.set_faults(rand.log_uniform(100 * MS, 5 * SECOND), &troubles);
        self.nemesis.down_mean = rand.log_uniform(10 * MS, 3 * SECOND);
        self.nemesis.stall_mean = rand.log_uniform(20 * MS, 5 * SECOND);
    }
}
