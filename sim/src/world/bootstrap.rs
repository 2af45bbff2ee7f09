//! A server that lost its data directory tries to found the cluster again, and must be refused.

use super::event_queue::Event;
use super::{Phase, World};
use crate::run::coverage::Mark;
use crate::scenario::SECOND;
use crate::server::node_id;
use tenure_core::config::Config;
use tenure_core::config::bootstrap::Bootstrap;

/// A server that was refused is started again after this time.
const AGAIN: crate::Nanos = SECOND;

impl World {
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
