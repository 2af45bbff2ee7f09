//! Creates one stable pattern of failures after another (see `FailurePattern`). Each time it checks
//! whether a leader serves within the pattern's bound, after at most a few elections, and whether it
//! stays.

use super::World;
use super::event_queue::Event;
use crate::Nanos;
use crate::hardware::net::LostMessageKind;
use crate::rand::Rand;
use crate::run::coverage::Mark;
use crate::scenario::failure_pattern::FailurePattern;
use crate::scenario::{MS, SECOND};
use crate::server::{SITES, node_id};
use std::time::Duration;
use tenure_core::base::ids::{Ballot, Slot};
use tenure_core::config::{Change, Role};
use tenure_core::node::input::{DiskSpace, Input};

/// The time without failures between two patterns.
const WHOLE: Nanos = 2 * SECOND;
/// How long a pattern stays after a leader must serve.
const STAYS: Nanos = 4 * SECOND;
/// How long a server that is connected to a majority may be without a leader, once there must be
/// one.
const LEADERLESS_MAX: Nanos = 300 * MS;
/// How long a request may wait at a server that is connected to the leader.
const SERVES: Duration = Duration::from_secs(1);
/// The most elections until a leader stays.
const ELECTIONS_MAX: u64 = 3;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum PatternStep {
    /// Repairs everything, and draws the next pattern.
    Repair,
    /// Creates the pattern.
    Apply,
    /// Checks that a leader serves, because the bound is over.
    CheckRecovery,
    /// Checks that the same leader still serves.
    CheckStable,
    /// Cuts a flapping link, or restores it.
    Flap,
    /// Disconnects the leader from the candidate that competes with it.
    CutCandidate,
}

/// A leader that must stay, with its ballot and the number of elections until then.
#[derive(Clone, Copy, Debug)]
struct StableLeader {
    leader: usize,
    ballot: Ballot,
    elections: u64,
}

/// The present pattern.
#[derive(Debug)]
pub(super) struct PatternState {
    rand: Rand,
    pattern: FailurePattern,
    /// The patterns that come next.
    upcoming: Vec<FailurePattern>,
    /// The number of the pattern. Steps that were planned for an earlier one are ignored.
    number: u64,
    /// The server that the pattern is about.
    subject: usize,
    /// The leader when the pattern was created.
    leader: usize,
    elections: u64,
    chosen: Slot,
    stable_leader: Option<StableLeader>,
    flapping: Option<(usize, usize, bool)>,
}

impl PatternState {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rand: Rand::stream(seed, "graphs"),
            pattern: FailurePattern::Whole,
            upcoming: Vec::new(),
            number: 0,
            subject: 0,
            leader: 0,
            elections: 0,
            chosen: Slot::new(0),
            stable_leader: None,
            flapping: None,
        }
    }
}

impl PatternState {
    /// Draws the next pattern. Each one comes once before any is repeated.
    fn draw_next_pattern(&mut self, servers: usize) -> FailurePattern {
        if self.upcoming.is_empty() {
            self.upcoming = FailurePattern::all_shuffled(&mut self.rand, servers);
        }
        self.upcoming.pop().unwrap_or(FailurePattern::Whole)
    }
}

impl World {
    pub(super) fn schedule_pattern_step(&mut self, after: Nanos, step: PatternStep) {
        let number = self.patterns.number;
        self.queue
            .push(self.now + after, Event::Pattern { number, step });
    }

    pub(super) fn on_pattern_step(&mut self, number: u64, step: PatternStep) {
        if self.patterns.number != number || self.phase != super::Phase::Safety {
            return;
        }
        match step {
            PatternStep::Repair => self.end_pattern(),
            PatternStep::Apply => self.begin_pattern(),
            PatternStep::CheckRecovery => self.check_recovery_bound(),
            PatternStep::CheckStable => self.check_leader_stays(),
            PatternStep::Flap => self.flap_link(),
            PatternStep::CutCandidate => {
                self.cut_both_directions(self.patterns.leader, self.patterns.subject)
            }
        }
    }

    fn end_pattern(&mut self) {
        self.patterns.number += 1;
        self.patterns.stable_leader = None;
        self.patterns.flapping = None;
        self.repair_links();
        for index in 0..self.servers.len() {
            self.servers[index].repair_disk_and_cpu();
            let space = DiskSpace::Enough;
            self.push_input_if_running(index, Input::Space { space });
            self.queue
                .push(self.now + MS, Event::PowerOn { server: index });
        }
        let servers = self.servers.len();
        self.patterns.pattern = match self.plan.host.arbiter {
            Some(arbiter) => {
                self.maybe_toggle_arbiter_role(arbiter);
                FailurePattern::SiteLost
            }
            None => self.patterns.draw_next_pattern(servers),
        };
        if self.patterns.pattern == FailurePattern::Constrained {
            // The server that will be the only one with a majority misses what is decided until
            // then.
            self.patterns.subject = self.patterns.rand.index(servers);
            let hub = self.patterns.subject;
            self.isolate_server(hub);
        }
        self.schedule_pattern_step(WHOLE, PatternStep::Apply);
    }

    /// Sometimes makes the quorum-only server a full voter, or quorum-only again.
    fn maybe_toggle_arbiter_role(&mut self, arbiter: usize) {
        let node = node_id(arbiter);
        let shared = self.checkers.replay.shared_config().clone();
        let Some((leader, _)) = self
            .highest_ballot_leader()
            .filter(|_| self.patterns.rand.chance(500_000))
        else {
            return;
        };
        let is = shared
            .member(node)
            .map_or(Role::Voter, |member| member.role);
        let role = match is {
            Role::QuorumOnly => Role::Voter,
            Role::Voter | Role::Observer => Role::QuorumOnly,
        };
        self.marks.hit(Mark::ArbiterChanges);
        let change = Change::Role { node, role };
        self.request_config_change(leader, &shared, change);
    }

    fn begin_pattern(&mut self) {
        let graph = self.patterns.pattern;
        let leader = self.highest_ballot_leader().map(|(index, _)| index);
        let leader = leader.unwrap_or_else(|| self.patterns.rand.index(self.servers.len()));
        self.patterns.elections = self.marks.count(Mark::Election);
        self.patterns.chosen = self.checkers.votes.chosen_through();
        self.patterns.leader = leader;
        self.apply_pattern(graph, leader);
        self.marks.hit(graph.coverage_mark());
        self.trace_event(leader, &format!("graph {graph:?}"));
        if self.has_majority_connection() {
            self.schedule_pattern_step(graph.recovery_bound(), PatternStep::CheckRecovery);
        }
        self.schedule_pattern_step(graph.recovery_bound() + STAYS, PatternStep::Repair);
    }

    fn apply_pattern(&mut self, graph: FailurePattern, leader: usize) {
        let servers = self.servers.len();
        let mut order: Vec<usize> = (0..servers).collect();
        self.patterns.rand.shuffle(&mut order);
        let other = order[usize::from(order[0] == leader)];
        let any = order[0];
        match graph {
            FailurePattern::Whole => {}
            FailurePattern::Triangle => self.cut_both_directions(any, order[1]),
            FailurePattern::QuorumLoss => self.cut_links_except(|a, b| a == other || b == other),
            FailurePattern::Constrained => {
                self.repair_links();
                let hub = self.patterns.subject;
                self.cut_links_except(|a, b| (a == hub || b == hub) && a != leader && b != leader);
            }
            FailurePattern::Chain => {
                let position = |server| order.iter().position(|at| *at == server).unwrap_or(0);
                self.cut_links_except(|a, b| position(a).abs_diff(position(b)) == 1);
            }
            FailurePattern::Howard => {
                let position = |server| order.iter().position(|at| *at == server).unwrap_or(0);
                self.cut_links_except(|a, b| {
                    let low = position(a).min(position(b));
                    let high = position(a).max(position(b));
                    high < 3 || (low, high) == (1, 3) || (low, high) == (2, 4)
                });
            }
            FailurePattern::Random => self.cut_random_links(),
            FailurePattern::Mute | FailurePattern::Deaf => {
                let one = if self.patterns.rand.chance(500_000) {
                    leader
                } else {
                    other
                };
                for peer in (0..servers).filter(|peer| *peer != one) {
                    let (from, to) = if graph == FailurePattern::Mute {
                        (one, peer)
                    } else {
                        (peer, one)
                    };
                    self.net.set_link_cut(from, to, true);
                }
            }
            FailurePattern::OneWay => self.net.set_link_cut(any, order[1], true),
            FailurePattern::Flapping => {
                self.patterns.flapping = Some((any, order[1], false));
                self.schedule_pattern_step(MS, PatternStep::Flap);
            }
            FailurePattern::Swizzle => self.swizzle_links(&order),
            FailurePattern::SiteLost => self.fail_one_site(),
            FailurePattern::Unelected | FailurePattern::Shunned => {
                self.start_failing_election(graph, leader, other)
            }
            FailurePattern::BlackHole
            | FailurePattern::SlowDisk
            | FailurePattern::HungDisk
            | FailurePattern::LowSpace
            | FailurePattern::Asked
            | FailurePattern::Killed
            | FailurePattern::Stopped
            | FailurePattern::CutOff => self.inject_leader_fault(graph, leader, other),
        }
    }

    fn inject_leader_fault(&mut self, graph: FailurePattern, leader: usize, other: usize) {
        let servers = self.servers.len();
        match graph {
            FailurePattern::BlackHole => {
                // A limit that is small enough to matter at once. With a larger one a leader that
                // gets only small requests could decide for seconds.
                let bytes_max = self.patterns.rand.log_uniform(20, 28) as usize;
                for peer in 0..servers {
                    self.net.drop_large_frames(leader, peer, Some(bytes_max));
                }
            }
            FailurePattern::SlowDisk => {
                let times = 50 * MS / self.plan.host.sync_mean;
                self.servers[leader].slow_down_disk(times.max(100));
            }
            FailurePattern::HungDisk => {
                let until = self.now + graph.recovery_bound() + STAYS;
                self.servers[leader].hang_disk(until);
            }
            FailurePattern::LowSpace => self.push_input_if_running(
                leader,
                Input::Space {
                    space: DiskSpace::Low,
                },
            ),
            FailurePattern::Asked => {
                let target = self.patterns.rand.index(servers);
                let to = self.patterns.rand.chance(500_000).then(|| node_id(other));
                self.push_input_if_running(target, Input::HandOver { to });
            }
            FailurePattern::Killed => {
                self.crash_server(leader, Mark::Crash);
                for peer in (0..servers).filter(|peer| *peer != leader) {
                    self.notify_link_state(peer, leader, false);
                }
            }
            FailurePattern::Stopped => self.pause_server(leader, graph.recovery_bound() + STAYS),
            FailurePattern::CutOff => self.cut_links_except(|a, b| a != leader && b != leader),
            FailurePattern::Whole
            | FailurePattern::Triangle
            | FailurePattern::QuorumLoss
            | FailurePattern::Constrained
            | FailurePattern::Chain
            | FailurePattern::Howard
            | FailurePattern::Random
            | FailurePattern::Mute
            | FailurePattern::Deaf
            | FailurePattern::OneWay
            | FailurePattern::Flapping
            | FailurePattern::Swizzle
            | FailurePattern::Unelected
            | FailurePattern::Shunned
            | FailurePattern::SiteLost => {}
        }
    }

    /// A server is told to stand for election, but its prepares reach no peer, or one too few.
    fn start_failing_election(&mut self, graph: FailurePattern, leader: usize, candidate: usize) {
        self.patterns.subject = candidate;
        let servers = self.servers.len();
        let reaches_one = servers > 3 && self.patterns.rand.chance(500_000);
        let others: Vec<usize> = (0..servers)
            .filter(|peer| ![leader, candidate].contains(peer))
            .collect();
        let reached = reaches_one.then(|| others[self.patterns.rand.index(others.len())]);
        for peer in (0..servers).filter(|peer| Some(*peer) != reached) {
            self.net
                .drop_message_kind(candidate, peer, Some(LostMessageKind::Prepares));
        }
        for peer in reached.into_iter().chain([candidate]) {
            self.net
                .drop_message_kind(leader, peer, Some(LostMessageKind::Accepts));
        }
        let to = Some(node_id(candidate));
        self.push_input_if_running(leader, Input::HandOver { to });
        if graph == FailurePattern::Shunned {
            self.schedule_pattern_step(100 * MS, PatternStep::CutCandidate);
        }
    }

    /// One of three sites is lost. The sites have one server each, or two, two and one.
    fn fail_one_site(&mut self) {
        let servers = self.servers.len();
        let lost = self.patterns.rand.index(SITES);
        let is_there = |server: usize| server % SITES == lost;
        self.marks.hit(Mark::SiteLost);
        if self.patterns.rand.chance(500_000) {
            return self.cut_links_except(|a, b| is_there(a) == is_there(b));
        }
        for server in (0..servers).filter(|server| is_there(*server)) {
            self.crash_server(server, Mark::Crash);
            for peer in (0..servers).filter(|peer| !is_there(*peer)) {
                self.notify_link_state(peer, server, false);
            }
        }
    }

    fn cut_both_directions(&mut self, a: usize, b: usize) {
        self.net.set_link_cut(a, b, true);
        self.net.set_link_cut(b, a, true);
    }

    fn cut_links_except(&mut self, keep: impl Fn(usize, usize) -> bool) {
        for from in 0..self.servers.len() {
            for to in 0..self.servers.len() {
                if from != to && !keep(from, to) {
                    self.net.set_link_cut(from, to, true);
                }
            }
        }
    }

    fn swizzle_links(&mut self, order: &[usize]) {
        let half = FailurePattern::Swizzle.recovery_bound() / 4;
        for (position, server) in order.iter().enumerate() {
            let until = self.now + half + self.patterns.rand.below(half);
            let until = until + position as u64 * MS;
            for peer in 0..self.servers.len() {
                self.net.clog_link(peer, *server, self.now, until);
            }
        }
    }

    fn flap_link(&mut self) {
        let Some((a, b, cut)) = self.patterns.flapping else {
            return;
        };
        self.patterns.flapping = Some((a, b, !cut));
        self.net.set_link_cut(a, b, !cut);
        self.net.set_link_cut(b, a, !cut);
        for (one, other) in [(a, b), (b, a)] {
            self.notify_link_state(one, other, cut);
        }
        let after = self.patterns.rand.log_uniform(5 * MS, 400 * MS);
        self.schedule_pattern_step(after, PatternStep::Flap);
    }

    fn is_responsive(&self, index: usize) -> bool {
        let process = self.servers[index].process_ref();
        process.is_some_and(|process| process.busy_until < self.now + 100 * MS)
    }

    /// Whether two servers are connected for as long as this pattern stays.
    fn are_connected(&self, a: usize, b: usize) -> bool {
        let flapping = self.patterns.flapping;
        let flaps = flapping
            .is_some_and(|(one, other, _)| [one, other] == [a, b] || [one, other] == [b, a]);
        !flaps && self.net.is_link_open(a, b) && self.net.is_link_open(b, a)
    }

    /// Whether a server is connected to a majority, itself included.
    fn is_connected_to_majority(&self, index: usize) -> bool {
        let reaches = |peer: &usize| {
            *peer == index || self.are_connected(index, *peer) && self.is_responsive(*peer)
        };
        let reached = (0..self.servers.len()).filter(reaches).count();
        self.is_responsive(index) && reached > self.servers.len() / 2
    }

    fn has_majority_connection(&self) -> bool {
        (0..self.servers.len()).any(|index| self.is_connected_to_majority(index))
    }

    /// The leader with the highest ballot, and that ballot.
    fn highest_ballot_leader(&self) -> Option<(usize, Ballot)> {
        let leads = |index: usize| {
            let view = self.servers[index].process_ref()?.node.view();
            (view.role == "leader").then_some((index, view.ballot))
        };
        let leaders = (0..self.servers.len()).filter_map(leads);
        leaders.max_by_key(|(_, ballot)| *ballot)
    }

    /// Whether nothing waits for a decision, because clients only read.
    fn is_log_idle(&self) -> bool {
        let mut processes = self
            .servers
            .iter()
            .filter_map(|server| server.process_ref());
        processes.all(|process| process.node.view().oldest_arrival.is_none())
    }

    fn check_recovery_bound(&mut self) {
        let graph = self.patterns.pattern;
        let elections = self.marks.count(Mark::Election);
        let chosen = self.checkers.votes.chosen_through();
        let under = self
            .checkers
            .votes
            .chosen_value(chosen)
            .map(|chosen| chosen.ballot);
        let serves = chosen > self.patterns.chosen || self.is_log_idle();
        let ruler = self.highest_ballot_leader().filter(|(index, ballot)| {
            let moved = !graph.needs_new_leader() || *index != self.patterns.leader;
            moved && self.is_connected_to_majority(*index) && Some(*ballot) == under && serves
        });
        let taken = elections - self.patterns.elections;
        let errors = &mut self.checkers.errors;
        errors.check(
            ruler.is_some(),
            "a stable graph gets a leader that serves",
            || {
                let bound = graph.recovery_bound() / MS;
                format!("{graph:?}: none after {bound} ms, {taken} elections")
            },
        );
        errors.check(
            taken <= ELECTIONS_MAX,
            "a stable graph gets its leader soon",
            || format!("{graph:?}: {taken} elections"),
        );
        if let Some((leader, ballot)) = ruler {
            self.patterns.stable_leader = Some(StableLeader {
                leader,
                ballot,
                elections,
            });
            self.schedule_pattern_step(SECOND, PatternStep::CheckStable);
        }
    }

    /// A server that is connected to a majority learns of the leader, directly or from a neighbour,
    /// because two majorities overlap. A flapping link may delay that for a moment.
    fn check_leader_is_known(&mut self) {
        let graph = self.patterns.pattern;
        for index in 0..self.servers.len() {
            if !self.is_connected_to_majority(index) {
                continue;
            }
            let Some(process) = self.servers[index].process_ref() else {
                continue;
            };
            let since = process.leaderless_since.unwrap_or(self.now);
            let promised = process.node.view().promised;
            let without = self.now - since;
            let errors = &mut self.checkers.errors;
            errors.check(
                without < LEADERLESS_MAX,
                "a server that hears a majority has a leader",
                || {
                    let number = index + 1;
                    let ms = without / MS;
                    format!(
                        "{graph:?}: server {number} has none for {ms} ms, and promised {promised}"
                    )
                },
            );
        }
    }

    /// Every request for the log is decided if its server is connected to the leader. A leader that
    /// only gets reads has nothing to decide.
    fn check_requests_decided(&mut self, leader: usize) {
        let graph = self.patterns.pattern;
        // The old leader can't send large frames, or can't promise the new leader anything.
        let is_troubled = matches!(graph, FailurePattern::BlackHole | FailurePattern::HungDisk);
        for index in 0..self.servers.len() {
            let reaches = index == leader || self.are_connected(index, leader);
            let reaches = reaches
                && self.is_responsive(index)
                && !(is_troubled && index == self.patterns.leader);
            let Some(process) = self.servers[index].process_ref().filter(|_| reaches) else {
                continue;
            };
            let taken = process.node.view().oldest_arrival;
            let now = self.servers[index].clock.clone().read(self.now);
            let waits = taken.map_or(Duration::ZERO, |taken| now.since(taken));
            let errors = &mut self.checkers.errors;
            errors.check(
                waits < SERVES,
                "the leader of a stable graph serves",
                || format!("{graph:?}: server {} waits for {waits:?}", index + 1),
            );
        }
    }

    fn check_leader_stays(&mut self) {
        let graph = self.patterns.pattern;
        let Some(reign) = self.patterns.stable_leader else {
            return;
        };
        let elections = self.marks.count(Mark::Election) - reign.elections;
        let leads = self
            .highest_ballot_leader()
            .is_some_and(|(_, ballot)| ballot == reign.ballot);
        let errors = &mut self.checkers.errors;
        errors.check(
            leads && elections == 0,
            "a stable graph keeps its leader",
            || format!("{graph:?}: {elections} more elections"),
        );
        self.check_leader_is_known();
        self.check_requests_decided(reign.leader);
        self.schedule_pattern_step(SECOND, PatternStep::CheckStable);
    }
}
