//! The states of the exhaustive search, and the steps between them.

use super::messages::SentMessage;
use super::{Bounds, InjectedBug};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::rc::Rc;
use tenure_core::base::hash::{hash64, hash64_seeded};
use tenure_core::base::ids::{Ballot, Boot, ClusterId, NodeId, RecordNo, Seed, Slot, TraceId};
use tenure_core::base::time::{ClusterTime, HostTime};
use tenure_core::config::{Change, Config, Member, Membership, SharedConfig};
use tenure_core::replica::durable_state::{Record, RecoveredEntry, RecoveredState};
use tenure_core::replica::message::{Message, Proposal};
use tenure_core::replica::{DurabilityBarrier, Effect, Replica};

/// Time stands still, because agreement must not depend on it.
const NOW: HostTime = HostTime::from_nanos(1_000_000_000);

/// A step: an event at one server, whose disk then stores everything that the event caused, unless
/// the server crashes before. (A slower disk would add nothing, because messages may take any time
/// anyway.)
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Step {
    pub(super) event: StepEvent,
    /// The server crashes after its disk has stored so many of the promises and records that the
    /// event caused.
    pub(super) crash_after: Option<u8>,
}

/// The event of a step.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum StepEvent {
    /// The initial state.
    Begin,
    /// A message arrives. It is named by its hash.
    Receive(u64),
    /// A server stands for election.
    Campaign(usize),
    /// A leader gets a command to propose.
    Propose(usize),
    /// A leader proposes a stop-sign, if it can.
    StopSign(usize),
    /// No event: the server only crashes.
    CrashOnly(usize),
}

/// The most promises and records that one step causes. A crash is tried before each of them.
const STORED_MAX: u8 = 3;

/// A server in the search.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) index: usize,
    pub(super) replica: Replica,
    pub(super) boot: u64,
    /// The promise in its superblock.
    pub(super) promise: Ballot,
    membership: Option<Membership>,
    promising: Option<(Ballot, Option<Membership>)>,
    /// The records of all starts. A crash removes those that are not durable.
    records: Vec<Record>,
    pub(super) durable: usize,
    /// The number of records of earlier starts.
    earlier_records: usize,
    held: Vec<(DurabilityBarrier, NodeId, Message)>,
    pub(super) fingerprint: u64,
}

/// A state of all servers, with the messages in transit.
#[derive(Clone)]
pub(super) struct World {
    pub(super) servers: Vec<Rc<Server>>,
    pub(super) messages: Rc<Vec<Rc<SentMessage>>>,
    campaigns: u64,
    proposed: u64,
    stop_signs: u64,
    crashed: u64,
    pub(super) bug: Option<InjectedBug>,
    pub(super) keeps_obsolete: bool,
    state_hash: u64,
}

pub(super) fn fingerprint_of(value: &impl std::fmt::Debug) -> u64 {
    thread_local! {
        static TEXT: RefCell<String> = const { RefCell::new(String::new()) };
    }
    TEXT.with_borrow_mut(|text| {
        text.clear();
        let written = write!(text, "{value:?}");
        assert!(written.is_ok(), "a string takes all text");
        hash64(text.as_bytes())
    })
}

fn combine_fingerprints(first: u64, parts: impl Iterator<Item = u64>) -> u64 {
    parts.fold(first, |print, part| {
        hash64_seeded(print, &part.to_le_bytes())
    })
}

fn server_config(index: usize, servers: usize) -> Config {
    let member = |index| Member {
        node: NodeId::new(index as u64 + 1),
        ..Member::default()
    };
    let members = (0..servers).map(member).collect();
    let config = Config::new(ClusterId([1; 16]), NodeId::new(index as u64 + 1), members);
    config.unwrap_or_else(|error| panic!("they are a cluster: {error}"))
}

/// The shared configuration after an operator asked to remove the last server.
fn config_removing_last(servers: usize) -> SharedConfig {
    let shared = server_config(0, servers).shared().clone();
    let node = NodeId::new(servers as u64);
    let at = Slot::new(1);
    let change = Change::Remove { node };
    let changed = shared.apply(at, ClusterTime::ZERO, "", shared.version().change, &change);
    changed.unwrap_or_else(|refused| panic!("all but one are a cluster: {refused}"))
}

/// A replica that has heard from the first start of each peer. Otherwise states would differ only
/// by which peers a replica has heard from.
fn start_replica(index: usize, servers: usize, recovered: RecoveredState) -> Replica {
    let boot = recovered.boot;
    // The first entry of each leader must be a different value.
    let note = Bytes::from(format!("{index}.{boot}"));
    let seed = Seed::new(index as u64);
    let mut replica = Replica::boot(server_config(index, servers), recovered, seed, note, NOW);
    for peer in (0..servers).filter(|peer| *peer != index) {
        let ping = Message::CatchUp { from: Slot::new(0) };
        let from = NodeId::new(peer as u64 + 1);
        let boot = Boot::new(1);
        replica.on_message(NOW, from, boot, ping, &mut Vec::new());
    }
    replica
}

impl Server {
    fn new(index: usize, servers: usize) -> Self {
        let recovered = RecoveredState {
            boot: Boot::new(1),
            ..RecoveredState::default()
        };
        let mut server = Self {
            index,
            replica: start_replica(index, servers, recovered),
            boot: 1,
            promise: Ballot::ZERO,
            membership: None,
            promising: None,
            records: Vec::new(),
            durable: 0,
            earlier_records: 0,
            held: Vec::new(),
            fingerprint: 0,
        };
        server.update_fingerprint();
        server
    }

    pub(super) fn update_fingerprint(&mut self) {
        let state = (
            &self.replica,
            (self.boot, self.promise, &self.promising, &self.membership),
            (&self.records, self.durable, self.earlier_records),
            &self.held,
        );
        self.fingerprint = fingerprint_of(&state);
    }

    /// Delivers a message to the replica.
    pub(super) fn receive(&mut self, word: &SentMessage, effects: &mut Vec<Effect>) {
        let from = NodeId::new(word.from as u64 + 1);
        let boot = Boot::new(word.boots.0);
        let message = word.message.clone();
        self.replica.on_message(NOW, from, boot, message, effects);
    }

    /// All written records, durable or not.
    pub(super) fn records(&self) -> &[Record] {
        &self.records
    }

    pub(super) fn durable_records(&self) -> &[Record] {
        &self.records[..self.durable]
    }

    /// Restarts the replica from its disk. For each slot the highest ballot wins (rule 11).
    fn restart(&mut self, servers: usize) {
        self.records.truncate(self.durable);
        self.earlier_records = self.durable;
        self.boot += 1;
        self.promising = None;
        self.held.clear();
        let mut decided = Slot::new(0);
        let mut best: BTreeMap<Slot, RecoveredEntry> = BTreeMap::new();
        let mut followed = None;
        for record in &self.records {
            let (slot, ballot, entry) = match record {
                Record::Accepted {
                    slot,
                    ballot,
                    entry,
                    ..
                } => (*slot, Some(*ballot), entry.clone()),
                Record::Decided { slot, entry } => (*slot, None, entry.clone()),
                Record::DecidedHint { upto } => {
                    decided = decided.max(*upto);
                    continue;
                }
            };
            followed = followed.max(ballot);
            let outranks = |held: &RecoveredEntry| {
                held.ballot.is_some() && (ballot.is_none() || ballot >= held.ballot)
            };
            if best.get(&slot).is_none_or(outranks) {
                best.insert(
                    slot,
                    RecoveredEntry {
                        slot,
                        ballot,
                        entry,
                    },
                );
            }
        }
        let starts = best
            .iter()
            .filter_map(|(slot, found)| found.entry.leader_start_at(*slot));
        let started = starts.max().unwrap_or_default();
        let mut covered = best.range(..=decided).map(|(_, found)| &found.entry);
        let stop_sign = covered
            .rfind(|entry| entry.next_membership().is_some())
            .cloned();
        let recovered = RecoveredState {
            boot: Boot::new(self.boot),
            promised: self.promise,
            membership: self.membership.clone(),
            decided,
            stop_sign,
            accepted: best.split_off(&decided.next()).into_values().collect(),
            started,
            followed,
            bytes: 0,
        };
        self.replica = start_replica(self.index, servers, recovered);
    }

    fn is_barrier_reached(&self, until: DurabilityBarrier) -> bool {
        match until {
            DurabilityBarrier::Now => true,
            DurabilityBarrier::Record(record) => {
                self.earlier_records as u64 + record.get() <= self.durable as u64
            }
            DurabilityBarrier::Promise(ballot) => ballot <= self.promise,
        }
    }

    /// Sends the messages whose promises and records are durable.
    fn send_unblocked_messages(&mut self, sent: &mut Vec<(NodeId, Message)>) {
        for (until, to, message) in std::mem::take(&mut self.held) {
            if self.is_barrier_reached(until) {
                sent.push((to, message));
            } else {
                self.held.push((until, to, message));
            }
        }
    }

    /// Carries out the effects of the replica and stores its records. Returns whether the server
    /// crashed before all were durable.
    pub(super) fn perform_and_store(
        &mut self,
        effects: Vec<Effect>,
        crash_after: Option<u8>,
        sent: &mut Vec<(NodeId, Message)>,
    ) -> Result<bool, String> {
        let mut effects = effects;
        let mut stored = 0;
        loop {
            self.replica.on_flush(NOW, &mut effects);
            self.perform_effects(std::mem::take(&mut effects), sent)?;
            if crash_after == Some(stored) {
                return Ok(true);
            }
            if let Some((ballot, membership)) = self.promising.take() {
                self.promise = ballot;
                self.membership = membership.or(self.membership.take());
                self.replica.on_promise_durable(NOW, ballot, &mut effects);
            } else if self.durable < self.records.len() {
                self.durable += 1;
                let through = RecordNo::new((self.durable - self.earlier_records) as u64);
                self.replica.on_records_durable(NOW, through);
            } else {
                return Ok(false);
            }
            stored += 1;
        }
    }

    fn perform_effects(
        &mut self,
        effects: Vec<Effect>,
        sent: &mut Vec<(NodeId, Message)>,
    ) -> Result<(), String> {
        for effect in effects {
            match effect {
                Effect::Send { to, message, until } => self.held.push((until, to, message)),
                Effect::Append { record, .. } => self.records.push(record),
                Effect::Promise { ballot, membership } => {
                    self.promising = Some((ballot, membership))
                }
                Effect::ConflictingValues { slot, ballot } => {
                    return Err(format!("two values: slot {slot} under {ballot}"));
                }
                Effect::Reverted { peer, .. } => {
                    return Err(format!("no disk goes back: {peer} is said to have"));
                }
                other => drop(other),
            }
        }
        self.send_unblocked_messages(sent);
        Ok(())
    }
}

impl World {
    pub(super) fn new(bounds: &Bounds) -> Self {
        let servers = (0..bounds.servers).map(|index| Rc::new(Server::new(index, bounds.servers)));
        let mut world = Self {
            servers: servers.collect(),
            messages: Rc::new(Vec::new()),
            campaigns: 0,
            proposed: 0,
            stop_signs: 0,
            crashed: 0,
            bug: bounds.bug,
            keeps_obsolete: bounds.keeps_obsolete,
            state_hash: 0,
        };
        world.update_fingerprint();
        world
    }

    pub(super) const fn fingerprint(&self) -> u64 {
        self.state_hash
    }

    /// A hash of the servers, without the messages in transit.
    pub(super) fn servers_fingerprint(&self) -> u64 {
        let counts = [self.campaigns, self.proposed, self.stop_signs, self.crashed];
        let servers = self.servers.iter().map(|server| server.fingerprint);
        combine_fingerprints(1, counts.into_iter().chain(servers))
    }

    fn update_fingerprint(&mut self) {
        let words = self.messages.iter().map(|word| word.fingerprint);
        self.state_hash = combine_fingerprints(self.servers_fingerprint(), words);
    }

    /// All possible next steps.
    pub(super) fn possible_steps(&self, bounds: &Bounds) -> Vec<Step> {
        let mut steps = Vec::new();
        let crashes = self.crashed < bounds.crashes;
        let mut add = |event: StepEvent| {
            let nothing = matches!(event, StepEvent::CrashOnly(_));
            if !nothing {
                let crash_after = None;
                steps.push(Step { event, crash_after });
            }
            let most = if nothing { 1 } else { STORED_MAX };
            for stored in (0..most).filter(|_| crashes) {
                let crash_after = Some(stored);
                steps.push(Step { event, crash_after });
            }
        };
        for word in self.messages.iter() {
            if self.servers[word.to].boot == word.boots.1 {
                add(StepEvent::Receive(word.fingerprint));
            }
        }
        for server in &self.servers {
            // The other servers behave like one of these two, because the numbers of servers only
            // break ties.
            let may_stand = [0, self.servers.len() - 1].contains(&server.index);
            if may_stand && self.campaigns < bounds.ballots && !server.replica.is_leader() {
                add(StepEvent::Campaign(server.index));
            }
            if self.proposed < bounds.commands && server.replica.is_leader() {
                add(StepEvent::Propose(server.index));
            }
            if self.stop_signs < bounds.stop_signs && server.replica.is_leader() {
                add(StepEvent::StopSign(server.index));
            }
            add(StepEvent::CrashOnly(server.index));
        }
        steps
    }

    fn find_message(&self, print: u64) -> Option<&Rc<SentMessage>> {
        let position = self
            .messages
            .binary_search_by_key(&print, |word| word.fingerprint);
        position.ok().map(|position| &self.messages[position])
    }

    fn server_of_event(&self, event: StepEvent) -> usize {
        match event {
            StepEvent::Begin => 0,
            StepEvent::Receive(print) => self.find_message(print).map_or(0, |word| word.to),
            StepEvent::Campaign(index)
            | StepEvent::Propose(index)
            | StepEvent::StopSign(index)
            | StepEvent::CrashOnly(index) => index,
        }
    }

    /// The state after a step, or the property that the step violated.
    pub(super) fn after_step(&self, step: Step) -> Result<Self, String> {
        let mut next = self.clone();
        let index = self.server_of_event(step.event);
        let mut server = Server::clone(&self.servers[index]);
        let mut effects = Vec::new();
        match step.event {
            StepEvent::Begin | StepEvent::CrashOnly(_) | StepEvent::StopSign(_) => {}
            StepEvent::Receive(print) => {
                if let Some(word) = self.find_message(print) {
                    server.receive(word, &mut effects);
                }
            }
            StepEvent::Campaign(_) => {
                next.campaigns += 1;
                server.replica.campaign_without_pre_vote(&mut effects);
            }
            StepEvent::Propose(_) => {
                next.proposed += 1;
                let number = next.proposed;
                let command = Bytes::copy_from_slice(&number.to_le_bytes());
                let trace = TraceId::default();
                let proposals = vec![Proposal {
                    number,
                    command,
                    trace,
                }];
                server.replica.propose(proposals);
            }
        }
        if let StepEvent::StopSign(_) = step.event {
            next.stop_signs += 1;
            let shared = config_removing_last(self.servers.len());
            let applied = server.replica.decided();
            server
                .replica
                .end_epoch_if_voters_change(&shared, applied, &mut effects);
        }
        let mut sent = Vec::new();
        let crashed = server.perform_and_store(effects, step.crash_after, &mut sent)?;
        // Messages from before the crash belong to the start that crashed.
        let boot = server.boot;
        if crashed {
            next.crashed += 1;
            server.restart(self.servers.len());
        }
        server.update_fingerprint();
        next.servers[index] = Rc::new(server);
        next.add_messages(index, boot, sent);
        next.update_fingerprint();
        Ok(next)
    }

    /// Describes a step.
    pub(super) fn describe_step(&self, step: Step) -> String {
        let words = match step.event {
            StepEvent::Begin => "begin".to_owned(),
            StepEvent::Receive(print) => {
                self.find_message(print).map_or_else(String::new, |word| {
                    let text =
                        crate::run::transcript::describe_message(&word.message).unwrap_or_default();
                    format!("{} hears from {}: {text}", word.to + 1, word.from + 1)
                })
            }
            StepEvent::Campaign(index) => format!("{} stands", index + 1),
            StepEvent::Propose(index) => format!("{} is given a command", index + 1),
            StepEvent::StopSign(index) => format!("{} may end its epoch", index + 1),
            StepEvent::CrashOnly(index) => format!("{} does nothing", index + 1),
        };
        match step.crash_after {
            None => words,
            Some(stored) => format!("{words}; crashes after {stored} of what it stores"),
        }
    }
}
