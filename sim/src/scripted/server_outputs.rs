//! Carries out the outputs of servers: delivers messages, and stores data.

use super::{InTransit, ScriptedCluster, WORDS_MAX};
use crate::run::transcript::{describe_message, describe_output};
use crate::server::{ServerState, index_of, node_id};
use tenure_core::node::input::Input;
use tenure_core::node::output::{Output, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::replica::message::Message;

impl ScriptedCluster {
    pub(super) fn push_input(&mut self, index: usize, input: Input) {
        if let Some(process) = self.servers[index].process() {
            process.inbox.push_back(input);
        }
    }

    /// Lets everything happen that can happen without time: messages arrive, disks store, servers
    /// run.
    pub(super) fn run_until_idle(&mut self) {
        for _ in 0..WORDS_MAX {
            let moved =
                self.deliver_one_message() || self.finish_one_disk_op() || self.run_one_server();
            if !moved {
                return;
            }
        }
        panic!("words cause words for ever");
    }

    fn deliver_one_message(&mut self) -> bool {
        let free = |word: &InTransit| !self.held.contains(&(word.from, word.to));
        let Some(word) = self.in_transit.iter().position(free) else {
            return false;
        };
        let Some(word) = self.in_transit.remove(word) else {
            return false;
        };
        let InTransit {
            from,
            to,
            boots,
            message,
        } = word;
        if self.servers[to].boot_number() == boots.1 {
            let from = node_id(from);
            let boot = boots.0;
            self.push_input(
                to,
                Input::Peer {
                    from,
                    boot,
                    message,
                },
            );
        }
        true
    }

    fn finish_one_disk_op(&mut self) -> bool {
        let fast =
            |index: &usize| !self.slow_disks.contains(index) && !self.disks[*index].is_empty();
        let Some(index) = (0..self.servers.len()).find(fast) else {
            return false;
        };
        if let Some(done) = self.disks[index].pop_front() {
            let checkers = &mut self.checkers;
            let marks = &mut self.marks;
            let next = self.servers[index].on_disk_done(self.now, done, checkers, marks);
            self.disks[index].extend(next.map(|(_, done)| done));
            self.checkers.replay_chosen_entries(&mut self.marks);
        }
        true
    }

    fn run_one_server(&mut self) -> bool {
        let has_input = |index: &usize| {
            let server = &self.servers[*index];
            let process = server.process_ref();
            process.is_some_and(|process| !process.inbox.is_empty())
                && !server.is_busy_with_round(self.now)
        };
        let Some(index) = (0..self.servers.len()).find(has_input) else {
            return false;
        };
        self.run_server(index);
        true
    }

    pub(super) fn run_server(&mut self, index: usize) {
        self.checkers.errors.now = self.now;
        let outputs = self.servers[index].run_round(self.now);
        let server = &self.servers[index];
        let marks = &mut self.marks;
        self.checkers.observe_round(server, &outputs, marks);
        for output in outputs {
            if let Some(mut words) = describe_output(&output) {
                if let Output::Send { to, message } = &output
                    && self.is_message_dropped(index, index_of(*to), message)
                {
                    words.push_str("  [lost]");
                }
                self.record_event(index, &words);
            }
            self.handle_output(index, output);
        }
        let begun = self.servers[index].begin_log_sync(self.now, &mut self.marks);
        self.disks[index].extend(begun.map(|(_, done)| done));
    }

    fn handle_output(&mut self, server: usize, output: Output) {
        match output {
            Output::Send { to, message } => self.send(server, index_of(to), message),
            Output::Reply { tag, reply } => {
                if let Reply::Decided {
                    answer: Answer::Granted(grant),
                    ..
                } = reply
                    && let Some(name) = self.clients.get(tag.conn as usize)
                {
                    self.fences.insert(name.clone(), grant.fence);
                }
            }
            Output::Append { number, record } => {
                if let Some(process) = self.servers[server].process() {
                    process.storage.append(number, record);
                }
            }
            Output::Promise { ballot, membership } => {
                let begun = self.servers[server].begin_promise_write(
                    self.now,
                    ballot,
                    membership,
                    &mut self.marks,
                );
                self.disks[server].extend(begun.map(|(_, done)| done));
            }
            Output::Load { from: first, upto } => {
                let entries = self.servers[server].load_entries(first, upto);
                self.push_input(server, Input::Loaded { first, entries });
            }
            Output::SnapshotChunk {
                slot,
                index,
                bytes,
                received,
            } => {
                let now = self.now;
                let marks = &mut self.marks;
                let begun = self.servers[server]
                    .append_snapshot_chunk(now, slot, index, &bytes, received, marks);
                self.disks[server].extend(begun.map(|(_, done)| done));
            }
            Output::SnapshotAbandoned => self.servers[server].abort_snapshot(),
            Output::SnapshotDone { id, chunks, keep } => {
                let now = self.now;
                let marks = &mut self.marks;
                let begun = self.servers[server].begin_snapshot_sync(now, id, chunks, keep, marks);
                self.disks[server].extend(begun.map(|(_, done)| done));
            }
            Output::Truncate { upto, snapshot } => {
                let now = self.now;
                let marks = &mut self.marks;
                let begun = self.servers[server].begin_truncate(now, upto, snapshot, marks);
                self.disks[server].extend(begun.map(|(_, done)| done));
            }
            Output::LoadChunk { id, index } => {
                let bytes = self.servers[server].load_snapshot_chunk(id, index);
                self.push_input(server, Input::ChunkLoaded { id, index, bytes });
            }
            Output::Halt { .. } => self.stop_server(server),
            Output::StoreLevel { .. } => {
                unreachable!("a simulated cluster begins at the latest level")
            }
            Output::History(_)
            | Output::Retire(_)
            | Output::Configured { .. }
            | Output::Event(_) => {}
        }
    }

    /// The server stops, and does not restart by itself.
    fn stop_server(&mut self, index: usize) {
        self.servers[index].state = ServerState::Down;
        self.servers[index].start += 1;
        self.disks[index].clear();
    }

    fn is_message_dropped(&self, from: usize, to: usize, message: &Message) -> bool {
        let text = describe_message(message).unwrap_or_default();
        let mut lost = self.lost.iter();
        self.cut.contains(&(from, to))
            || lost.any(|(a, b, kind)| (*a, *b) == (from, to) && text.starts_with(kind))
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        if self.is_message_dropped(from, to, &message) {
            return;
        }
        let boots = (
            self.servers[from].boot_number(),
            self.servers[to].boot_number(),
        );
        self.in_transit.push_back(InTransit {
            from,
            to,
            boots,
            message,
        });
    }
}
