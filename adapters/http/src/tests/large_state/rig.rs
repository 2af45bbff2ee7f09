//! A single server with a perfect disk and its own clock, whose rounds are measured.

use super::Cost;
use crate::tests::test_server::{boot, config};
use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;
use std::time::Duration;
use tenure_core::base::ids::Tag;
use tenure_core::base::time::HostTime;
use tenure_core::config::Config;
use tenure_core::machine::Machine;
use tenure_core::node::input::{Input, Request};
use tenure_core::node::output::{Output, Reply};
use tenure_core::node::{Node, NodeLimits, Violation};

/// A crowd whose requests take long goes away after this many rounds.
const CROWD_TIMEOUT_ROUNDS: usize = 20;

pub(super) struct Rig {
    node: Node,
    now: HostTime,
    /// What the disk reports in the next round.
    from_disk: Vec<Input>,
    requests: u64,
    /// The latest reply to each request.
    replies: BTreeMap<Tag, Reply>,
    /// The latest configuration, until it is taken.
    config: Option<Box<Config>>,
    /// The work of the longest round since the last check.
    longest: usize,
    faults: Vec<String>,
}

/// The only request of a connection.
pub(super) const fn tag_of(conn: u64) -> Tag {
    Tag { conn, request: 1 }
}

impl Rig {
    pub(super) fn new(limits: NodeLimits) -> Self {
        let now = HostTime::ZERO;
        let mut rig = Self {
            node: boot(&config(1), now).with_limits(limits),
            now,
            from_disk: Vec::new(),
            requests: 0,
            replies: BTreeMap::new(),
            config: None,
            longest: 0,
            faults: Vec::new(),
        };
        rig.advance(500);
        rig
    }

    pub(super) fn machine(&self) -> &Machine {
        self.node.view().machine
    }

    pub(super) fn audit(&self) -> Result<(), Violation> {
        self.node.audit()
    }

    pub(super) fn take_config(&mut self) -> Option<Box<Config>> {
        self.config.take()
    }

    pub(super) fn faults(&self) -> &[String] {
        &self.faults
    }

    pub(super) fn add_fault(&mut self, fault: String) {
        self.faults.push(fault);
    }

    /// One round, which takes a millisecond.
    fn round(&mut self, inputs: impl IntoIterator<Item = Input>) {
        self.now = self.now.plus(Duration::from_millis(1));
        let tick = self.node.wake_at().filter(|at| *at <= self.now);
        let inputs = take(&mut self.from_disk).into_iter().chain(inputs);
        let (before, mut outputs) = (self.node.total_work(), Vec::new());
        for input in inputs
            .chain(tick.map(|_| Input::Tick))
            .chain([Input::Flush])
        {
            self.node.step(self.now, input, &mut outputs);
        }
        self.count_since(before);
        outputs.into_iter().for_each(|output| self.perform(output));
    }

    fn count_since(&mut self, before: u64) {
        let work = usize::try_from(self.node.total_work() - before).expect("it fits");
        self.longest = self.longest.max(work);
    }

    fn perform(&mut self, output: Output) {
        let done = match output {
            Output::Append { number, .. } => Input::Durable { through: number },
            Output::Promise { ballot, .. } => Input::Promised { ballot },
            Output::StoreLevel { level } => Input::LevelStored { level },
            Output::SnapshotChunk { slot, index, .. } => Input::ChunkStored { slot, index },
            Output::SnapshotDone { id, .. } => Input::SnapshotDurable { id },
            Output::Reply { tag, reply } => return drop(self.replies.insert(tag, reply)),
            Output::Configured { config } => return drop(self.config.replace(config)),
            Output::Send { .. } | Output::Event(_) | Output::Truncate { .. } => return,
            other => panic!("a single server does not ask for {other:?}"),
        };
        self.from_disk.push(done);
    }

    /// Lets some milliseconds pass.
    pub(super) fn advance(&mut self, rounds: usize) {
        (0..rounds).for_each(|_| self.round([]));
    }

    /// Runs until no work is left over.
    pub(super) fn settle(&mut self) {
        self.run_until(|rig| {
            let (view, soon) = (rig.node.view(), rig.now.plus(Duration::from_micros(100)));
            let ([commands, _, reads, _], machine) = (view.queued, view.machine);
            let is_due = machine.next_deadline() == Some(machine.stamp());
            // The commands of callers that have gone may still be on their way.
            let is_applied = view.accepted == view.applied && rig.from_disk.is_empty();
            commands + reads == 0 && is_applied && !is_due && rig.node.wake_at() > Some(soon)
        });
    }

    fn run_until(&mut self, mut is_done: impl FnMut(&Self) -> bool) {
        let end = self.now.plus(Duration::from_secs(60));
        while !is_done(self) {
            assert!(self.now < end, "it never ends: {:#?}", self.faults);
            self.round([]);
        }
    }

    /// Sends requests in one round, each on its own connection.
    pub(super) fn send(&mut self, requests: Vec<Request>) -> Vec<Tag> {
        let numbers = self.requests..self.requests + requests.len() as u64;
        self.requests = numbers.end;
        let tags: Vec<Tag> = numbers.map(tag_of).collect();
        let inputs = tags.iter().zip(requests);
        self.round(inputs.map(|(&tag, request)| Input::request(tag, request)));
        tags
    }

    /// Waits for a reply to each of these requests.
    pub(super) fn replies_to(&mut self, tags: &[Tag]) -> Vec<Reply> {
        let reply_to = |tag| {
            self.run_until(|rig| rig.replies.contains_key(tag));
            self.replies.remove(tag).expect("it is there")
        };
        tags.iter().map(reply_to).collect()
    }

    /// Sends requests at once, and returns their first replies.
    pub(super) fn request_all(&mut self, requests: Vec<Request>) -> Vec<Reply> {
        let tags = self.send(requests);
        self.replies_to(&tags)
    }

    /// The callers of these requests go away at once.
    pub(super) fn disconnect(&mut self, tags: &[Tag]) {
        let (returns, tags) = (false, tags.iter());
        let inputs = |&tag: &Tag| {
            [
                Input::Gone { tag, returns },
                Input::Closed { conn: tag.conn },
            ]
        };
        self.round(tags.flat_map(inputs));
        self.settle();
        self.replies.clear();
    }

    /// The number of the next request's connection.
    pub(super) const fn next_conn(&self) -> u64 {
        self.requests
    }

    /// The callers of many requests go away, in as few rounds as a host lets them. Returns the most
    /// commands that waited for the log.
    pub(super) fn disconnect_all(&mut self, conns: Range<u64>) -> usize {
        let (returns, tags) = (false, Vec::from_iter(conns.map(tag_of)));
        let rounds = tags.chunks(1024).map(|tags| {
            self.round(tags.iter().map(|&tag| Input::Gone { tag, returns }));
            self.node.view().queued[0]
        });
        rounds.max().unwrap_or_default()
    }

    /// Sends requests at once, whose callers go away after a while.
    pub(super) fn send_and_abandon(&mut self, requests: Vec<Request>) {
        let tags = self.send(requests);
        self.advance(CROWD_TIMEOUT_ROUNDS);
        self.disconnect(&tags);
    }

    /// Reads the state between two rounds, as the host does.
    pub(super) fn read<T>(&mut self, read: impl FnOnce(&Machine) -> T) -> T {
        let before = self.node.total_work();
        let result = read(self.machine());
        self.count_since(before);
        result
    }

    /// Checks all rounds since the last check, and those that finish their work.
    pub(super) fn check(&mut self, name: &str, cost: Cost, requests: usize) {
        self.settle();
        let (longest, most) = (take(&mut self.longest), cost.round_max(requests));
        let line = format!("{longest:>9} of {most:>7} in a round: {requests} × {name}");
        println!("{line}");
        self.faults.extend((longest > most).then_some(line));
    }
}
