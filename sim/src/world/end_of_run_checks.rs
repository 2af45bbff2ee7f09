//! What must hold at the end of a run, after a majority was healthy for long enough.

use super::World;
use crate::check::linearizability::{self, Verdict};
use crate::run::coverage::Mark;
use crate::scenario::SECOND;
use crate::server::{index_of, node_id};
use crate::workload::ZONE;
use tenure_core::base::feature_level::Level;
use tenure_core::config::{Change, Member, Role, SharedConfig};
use tenure_core::machine::StateScope;

/// A request that began this long before the end must have its final answer.
const REQUEST_TIMEOUT: crate::Nanos = 8 * SECOND;

impl World {
    pub(super) fn check_final_state(&mut self) {
        self.check_linearizability();
        if self.has_quorum_without(None) {
            self.marks.hit(Mark::FullyHealed);
            self.check_requests_answered();
            self.check_servers_caught_up();
            self.check_static_grants();
            self.check_removed_stopped();
            self.check_zone_reopened();
            self.check_final_level();
            let history = &self.checkers.replay;
            let errors = &mut self.checkers.errors;
            history.check_final_permits_and_items(errors, &mut self.marks);
        }
    }

    fn check_requests_answered(&mut self) {
        // Level 1 has no users, so their clients are refused again and again. A cluster may stay there while a
        // server is down, as `check_final_level` verifies.
        if self.plan.users > 0 && self.checkers.replay.level() == Level::FIRST {
            return;
        }
        for client in &self.clients {
            if let Some((request, began)) = client.oldest_open_request() {
                let age = self.now.saturating_sub(began);
                self.checkers.errors.check(
                    age < REQUEST_TIMEOUT,
                    "a whole majority answers",
                    || format!("{request} waits for {} ms", age / 1_000_000),
                );
            }
        }
    }

    fn check_static_grants(&mut self) {
        let history = &self.checkers.replay;
        let is_held = |fence| history.locks.live_grant(ZONE, fence).is_some();
        let is_healthy = |node, boot| {
            let index = index_of(node);
            let serves =
                self.healthy.contains(&index) && history.shared_config().takes_clients(node);
            serves && self.servers[index].boot_number() == boot
        };
        let grants = &history.static_grants;
        let errors = &mut self.checkers.errors;
        grants.check_no_ownerless_grant(history.stamp(), is_held, is_healthy, errors);
    }

    fn check_linearizability(&mut self) {
        match linearizability::check_calls(&self.checkers.calls.take_all()) {
            Verdict::Linearizable => self.marks.hit(Mark::Linearizable),
            Verdict::Unknown => {}
            Verdict::NotLinearizable(reason) => {
                let errors = &mut self.checkers.errors;
                errors.record("what clients were told can be put in one order", reason);
            }
        }
    }

    /// Checks that the changes of members are complete, if all members are healthy.
    fn check_member_changes(&mut self, shared: &SharedConfig) {
        let mut members = shared.members().iter().filter(|member| member.is_in());
        if !members.all(|member| self.servers[index_of(member.node)].is_intact()) {
            return;
        }
        let wished = shared.history().any(|past| {
            let is_wish = |change: &Change| {
                matches!(
                    change,
                    Change::Add(_)
                        | Change::Role { .. }
                        | Change::Remove { .. }
                        | Change::Replace { .. }
                )
            };
            is_wish(&past.change)
        });
        self.marks.hit_if(wished, Mark::WishesCameTrue);
        let errors = &mut self.checkers.errors;
        errors.check(
            shared.has_no_planned_change(),
            "what an operator wants of the members comes true",
            || format!("{:?}", shared.members()),
        );
    }

    /// Checks that removed servers have stopped, if enough members could tell them.
    fn check_removed_stopped(&mut self) {
        let shared = self.checkers.replay.shared_config();
        let can_refuse = |node| {
            let index = index_of(node);
            let is_up = self.servers[index].process_ref().is_some();
            shared.member(node).is_some() && is_up && self.servers[index].is_intact()
        };
        let stays = |index: &usize| {
            let server = &self.servers[*index];
            let process = server.process_ref().filter(|_| server.is_intact());
            process.is_some_and(|process| process.peers.would_be_locked_out(can_refuse))
        };
        let mut outsiders = self.outsiders.iter();
        let stays: Vec<usize> = outsiders.clone().copied().filter(stays).collect();
        let halted = outsiders.any(|index| self.servers[*index].is_removed);
        self.marks.hit_if(halted, Mark::RemovedHalted);
        for index in stays {
            let detail = format!("server {} runs", index + 1);
            self.checkers
                .errors
                .record("a removed one has halted", detail);
        }
    }

    /// What is chosen until now must reach all healthy members, and the servers that are no members
    /// must learn that. Ready channels must get workers.
    pub(super) fn record_convergence_target(&mut self) {
        self.settled = self.checkers.votes.chosen_through();
        self.checkers.replay_chosen_entries(&mut self.marks);
        self.checkers.replay.expect_workers();
        let shared = self.checkers.replay.shared_config();
        let known = shared.members().iter().chain(shared.leaving_members());
        let known: Vec<usize> = known.map(|member| index_of(member.node)).collect();
        self.outsiders = (0..self.servers.len())
            .filter(|index| !known.contains(index))
            .collect();
    }

    fn check_servers_caught_up(&mut self) {
        let chosen = self.checkers.votes.chosen_through();
        let mut leaders = 0;
        self.checkers.replay_chosen_entries(&mut self.marks);
        let membership = self.checkers.replay.shared_config().membership();
        let quorum = membership.quorum();
        let mut current = 0;
        let mut could_lead = false;
        let mut drained = None;
        let shared = self.checkers.replay.shared_config().clone();
        for index in self.healthy.clone() {
            let Some(process) = self.servers[index].process_ref() else {
                let detail = format!("server {}", index + 1);
                self.checkers.errors.record("a whole server serves", detail);
                continue;
            };
            let view = process.node.view();
            self.marks
                .hit_if(view.agreeing_peers > 0, Mark::DigestsCompared);
            leaders += usize::from(view.role == "leader");
            let votes = membership.role(node_id(index)).is_some();
            let is_current = votes && view.applied >= self.settled;
            current += usize::from(is_current);
            let is_member = self.checkers.replay.shared_config().member(node_id(index));
            let lags = is_member.is_some_and(Member::is_in) && view.applied < self.settled;
            let applied = view.applied;
            self.checkers
                .errors
                .check(!lags, "every whole server catches up", || {
                    let number = index + 1;
                    let settled = self.settled;
                    format!("server {number} has applied slot {applied} of {settled}")
                });
            let node = node_id(index);
            let drains = shared.is_draining(node);
            could_lead |= is_current && !drains && membership.role(node) == Some(Role::Voter);
            drained = drained.or((drains && view.role == "leader").then_some(node));
            if view.applied == chosen && view.machine.scope() == StateScope::Full {
                let mine = self.checkers.replay.state_hash();
                let theirs = view.machine.state_hash();
                self.checkers
                    .errors
                    .check(mine == theirs, "equal logs give equal digests", || {
                        format!("server {} at the end, slot {chosen}", index + 1)
                    });
            }
            if let Err(violation) = process.node.audit() {
                let detail = format!("server {}: {violation}", index + 1);
                self.checkers
                    .errors
                    .record("a server's own invariants", detail);
            }
        }
        self.checkers
            .errors
            .check(leaders == 1, "a whole majority has one leader", || {
                format!("{leaders} lead at the end")
            });
        self.check_member_changes(&shared);
        let stays = drained.filter(|_| could_lead);
        self.checkers.errors.check(
            stays.is_none(),
            "a draining server leads only while no other can",
            || format!("{stays:?} leads at the end"),
        );
        self.checkers
            .errors
            .check(current >= quorum, "a whole majority catches up", || {
                format!("{current} servers have applied slot {}", self.settled)
            });
    }
}
