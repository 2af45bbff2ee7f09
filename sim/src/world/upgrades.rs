//! Restarts servers for upgrades, and checks the level that the cluster reaches.

use super::World;
use super::event_queue::Event;
use crate::run::coverage::Mark;
use crate::server::index_of;
use tenure_core::base::feature_level::Level;

impl World {
    pub(super) fn schedule_upgrades(&mut self) {
        let Some(knobs) = &self.plan.host.upgrade else {
            return;
        };
        for server in 0..self.servers.len() {
            for at in knobs.restart_times(server) {
                self.queue.push(at, Event::Upgrade { server });
            }
        }
    }

    /// The level never exceeds that of the last upgrade, and reaches it if all members run.
    pub(super) fn check_final_level(&mut self) {
        let Some(knobs) = &self.plan.host.upgrade else {
            return;
        };
        let wanted = knobs.max_level(0, self.now);
        let level = self.checkers.replay.level();
        let shared = self.checkers.replay.shared_config();
        let mut members = shared.members().iter().chain(shared.leaving_members());
        let all_run = members.all(|member| {
            let server = &self.servers[index_of(member.node)];
            server.is_intact() && server.process_ref().is_some()
        });
        self.marks
            .hit_if(all_run && wanted < Level::LATEST, Mark::LevelHeld);
        self.checkers.errors.check(
            level == wanted || level < wanted && !all_run,
            "a cluster reaches the level that all its servers support",
            || format!("it has {level:?} instead of {wanted:?}"),
        );
    }
}
