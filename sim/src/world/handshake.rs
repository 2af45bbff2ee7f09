//! The handshake: two processes say hello before anything else, and no server admits one that lost
//! its data directory.

use super::event_queue::Event;
use super::{Phase, World};
use crate::run::coverage::Mark;
use crate::scenario::SECOND;
use crate::server::{DataLoss, index_of, node_id};
use tenure_core::base::ids::{ClusterId, Slot};
use tenure_core::config::Config;
use tenure_core::config::bootstrap::Bootstrap;
use tenure_core::wire::peer::{Hello, HelloRefusal};

/// A server that was refused is started again after this time.
const AGAIN: crate::Nanos = SECOND;

impl World {
    /// Whether two processes have admitted each other. If they have not met yet, they do the
    /// handshake.
    pub(super) fn ensure_handshake(&mut self, from: usize, to: usize) -> bool {
        let has_admitted = |world: &Self, index: usize, peer: usize| {
            let process = world.servers[index].process_ref();
            process
                .is_some_and(|process| process.peers.is_admitted(peer, world.servers[peer].start))
        };
        if has_admitted(self, from, to) && has_admitted(self, to, from) {
            return true;
        }
        for (guest, host) in [(from, to), (to, from)] {
            let Some(process) = self.servers[guest].process_ref() else {
                return false;
            };
            let hello = process.hello_message(host);
            if let Err(refusal) = self.servers[host].admit_peer(&hello) {
                self.on_hello_refused(guest, host, &refusal);
                return false;
            }
        }
        self.connect_foreign_server(from, to);
        for (host, guest) in [(from, to), (to, from)] {
            let start = self.servers[guest].start;
            if let Some(process) = self.servers[host].process() {
                process.peers.record_admitted(guest, start);
            }
            // Of two servers that lost their data directories, neither knows the other's old one;
            // but they are too few to serve. A peer notices that a disk returned to an older state
            // only if it has met the server since then.
            let is_right = !self.servers[guest].has_lost_data()
                || self.servers[host].has_lost_data()
                || self.has_partial_data_loss(guest);
            let errors = &mut self.checkers.errors;
            errors.check(is_right, "no server admits one that lost its disk", || {
                format!("server {} lets server {} in", host + 1, guest + 1)
            });
        }
        true
    }

    /// A server of another cluster connects to this one, with the same node number and everything
    /// else alike.
    fn connect_foreign_server(&mut self, like: usize, host: usize) {
        let Some(process) = self.servers[like].process_ref() else {
            return;
        };
        let stranger = Hello {
            cluster: ClusterId(*b"not this cluster"),
            ..process.hello_message(host)
        };
        let answer = self.servers[host].admit_peer(&stranger);
        self.marks.hit(Mark::StrangerKnocks);
        let is_right = matches!(answer, Err(HelloRefusal::Cluster { .. }));
        let errors = &mut self.checkers.errors;
        errors.check(is_right, "no server admits one of another cluster", || {
            format!("server {}: {answer:?}", host + 1)
        });
    }

    /// A server is refused. If it can never serve again, it stops, like the real one.
    fn on_hello_refused(&mut self, guest: usize, host: usize, refusal: &HelloRefusal) {
        let is_right = match refusal {
            HelloRefusal::Incarnation { .. } | HelloRefusal::OldBoot { .. } => {
                self.servers[guest].has_lost_data()
            }
            HelloRefusal::Removed { .. } => !self.is_member(guest),
            // The peer does not know the new member yet.
            HelloRefusal::UnknownMember { .. } | HelloRefusal::NotApproved { .. } => return,
            HelloRefusal::Version { .. }
            | HelloRefusal::Cluster { .. }
            | HelloRefusal::NotMe { .. }
            | HelloRefusal::Forked { .. }
            | HelloRefusal::Stands { .. } => false,
        };
        let errors = &mut self.checkers.errors;
        errors.check(is_right, "a healthy member is let in", || {
            format!("server {}: {refusal}", host + 1)
        });
        let is_connected = self.net.is_link_open(guest, host) && self.net.is_link_open(host, guest);
        let Some(process) = self.servers[guest].process().filter(|_| is_connected) else {
            return;
        };
        if !process.peers.record_final_refusal(node_id(host)) {
            return;
        }
        if self.servers[guest].has_lost_data() {
            self.marks.hit(Mark::LostRefused);
            self.crash_server(guest, Mark::Crash);
        } else {
            self.marks.hit(Mark::RemovedRefused);
            self.on_server_removed(guest);
        }
    }

    /// The shared configuration changed at this server.
    pub(super) fn on_config_changed(&mut self, index: usize, config: Config) {
        if let Some(process) = self.servers[index].process() {
            process.peers.set_config(config);
        }
    }

    /// A server loses its data directory, if the others are a majority without it, now and later.
    /// Nothing is promised to clusters that lose more.
    pub(super) fn wipe_disk(&mut self, index: usize) {
        if !self.can_lose_disk(index) {
            return;
        }
        let is_fixed = self.plan.host.founders.is_none();
        // A server that joined later has not met all others, so it does not know which of them lost
        // a directory before.
        let how = if is_fixed && self.nemesis.chance(500_000) {
            DataLoss::Formatted
        } else {
            DataLoss::Rebootstrap
        };
        self.crash_server(index, Mark::Crash);
        self.marks.hit(Mark::Wiped);
        self.servers[index].wipe_data(how);
        self.checkers.promises[index].on_disk_lost();
    }

    /// Whether a server has a disk, and the others are a majority that knows enough without it.
    pub(super) fn can_lose_disk(&self, index: usize) -> bool {
        let has_one = self.servers[index].disk.files().next().is_some();
        let is_needed = !self.has_quorum_without(Some(index))
            || !self.has_voter_aware_of_epoch(&self.other_voters(index));
        has_one && !self.servers[index].is_removed && !is_needed
    }

    /// The present voters without `one`.
    pub(super) fn other_voters(&self, one: usize) -> Vec<usize> {
        let membership = self.checkers.replay.shared_config().membership();
        let seats = membership.seats().iter();
        let others = seats.map(|seat| index_of(seat.node));
        others.filter(|index| *index != one).collect()
    }

    /// Whether one of these voters knows that their epoch began. Until then only a majority of the
    /// previous epoch's voters can tell it.
    pub(super) fn has_voter_aware_of_epoch(&self, voters: &[usize]) -> bool {
        let base = self.checkers.replay.shared_config().membership().base();
        let knows = |index: &usize| {
            let process = self.servers[*index].process_ref();
            process.is_some_and(|process| process.node.view().decided >= base)
        };
        base == Slot::new(0) || voters.iter().any(knows)
    }

    /// Whether the present voters are a majority without `one` and without all that are lost.
    pub(super) fn has_quorum_without(&self, one: Option<usize>) -> bool {
        let membership = self.checkers.replay.shared_config().membership();
        let is_there = |index: usize| {
            let server = &self.servers[index];
            Some(index) != one && server.is_intact()
        };
        let seats = membership.seats().iter();
        let whole = seats.filter(|seat| is_there(index_of(seat.node)));
        whole.count() >= membership.quorum()
    }

    /// A server with an empty data directory and a list of members asks the others to found the
    /// cluster with it. The cluster exists already, so they must refuse (rule 36).
    pub(super) fn attempt_bootstrap(&mut self, index: usize) {
        let server = &self.servers[index];
        let config = Config::from_shared(node_id(index), server.genesis_config());
        let bootstrap = config.ok().and_then(|config| {
            Bootstrap::start_or_resume(config, None, server.directories.incarnation).ok()
        });
        let Some(bootstrap) = bootstrap else {
            return; // the server joined later: its number votes, so it may not join again
        };
        for peer in (0..self.servers.len()).filter(|peer| *peer != index) {
            let is_connected =
                self.net.is_link_open(index, peer) && self.net.is_link_open(peer, index);
            let Some(process) = self.servers[peer].process_ref().filter(|_| is_connected) else {
                continue;
            };
            let answer = process
                .peers
                .handshake
                .answer_bootstrap_message(&bootstrap.message_for(node_id(peer)));
            self.marks.hit_if(answer.is_err(), Mark::FounderRefused);
            let errors = &mut self.checkers.errors;
            errors.check(answer.is_err(), "a cluster is founded once", || {
                format!("server {} and {answer:?}", index + 1)
            });
        }
        if self.phase == Phase::Safety {
            let again = self.now + AGAIN;
            self.queue.push(again, Event::PowerOn { server: index });
        }
    }
}
