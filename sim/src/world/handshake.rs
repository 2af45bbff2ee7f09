//! The handshake: two processes say hello before anything else, and no server admits one that lost
//! its data directory.

use super::World;
use crate::run::coverage::Mark;
use crate::server::node_id;
use tenure_core::base::ids::ClusterId;
use tenure_core::config::Config;
use tenure_core::wire::peer::{Hello, HelloRefusal};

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
}
