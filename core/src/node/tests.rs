//! Tests of a node's inputs and outputs. A few nodes run in one loop, with a perfect network and
//! perfect disks unless a test says otherwise.

use super::*;
use crate::base::ids::{RecordNo, SnapshotId, Tag, TraceId, ZoneId};
use crate::config::{Change, Member, Membership, Policy, Principal, SharedConfig};
use crate::entry::{Entry, LeadershipStart};
use crate::node::input::{ClientRequest, Query, Request, RequestTiming};
use crate::node::output::{Failure, Reply};
use crate::protocol::answer::Answer;
use crate::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use crate::replica::durable_state::{Record, RecoveredEntry};
use crate::replica::message::Message;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use bytes::Bytes;
use core::time::Duration;

mod backups;
mod batching;
mod bound_tokens;
mod configuration;
mod digests;
mod disk_space;
mod durability;
mod election_timeout;
mod elections;
mod history;
mod key_rotation;
mod leader_transfer;
mod levels;
mod members;
mod operator_events;
mod read_budget;
mod reads;
mod repropose;
mod requests;
mod rights;
mod round_budget;
mod session_connections;
mod slow_disks;
mod slowness;
mod snapshots;
mod time;
mod verify;
mod watches;
mod witness;

const MS: Duration = Duration::from_millis(1);

fn member(node: u64) -> Member {
    Member {
        node: NodeId::new(node),
        ..Member::default()
    }
}

/// The disk of a server.
#[derive(Debug, Default)]
struct Disk {
    promised: Ballot,
    membership: Option<Membership>,
    records: Vec<Record>,
    boot: u64,
    /// The level in the superblock. The default is that of a new cluster.
    level: Level,
    /// The superblock is not written with a level.
    loses_level: bool,
    /// The chunks of the snapshot under construction, and below those of complete ones.
    building: Vec<Bytes>,
    reading: Option<machine::snapshot::SnapshotRestorer>,
    is_bad: bool,
    snapshots: BTreeMap<SnapshotId, Vec<Bytes>>,
    /// Snapshots that stay besides the two newest.
    pinned: Vec<SnapshotId>,
    /// The log is never truncated, as if its segment were still being written.
    keeps_log: bool,
    /// There is no space for a snapshot. `failed_snapshots` counts the attempts.
    lacks_space: bool,
    failed_snapshots: usize,
}

impl Disk {
    fn recovered(&mut self) -> RecoveredState {
        self.boot += 1;
        let newest = self.snapshots.last_key_value().map(|(id, _)| id.slot);
        let mut decided = newest.unwrap_or_default();
        let mut best: BTreeMap<Slot, RecoveredEntry> = BTreeMap::new();
        for record in &self.records {
            let found = match record.clone() {
                Record::Accepted {
                    ballot,
                    slot,
                    entry,
                    ..
                } => RecoveredEntry {
                    slot,
                    ballot: Some(ballot),
                    entry,
                },
                Record::Decided { slot, entry } => RecoveredEntry {
                    slot,
                    ballot: None,
                    entry,
                },
                Record::DecidedHint { upto } => {
                    decided = decided.max(upto);
                    continue;
                }
            };
            let known = best.get(&found.slot);
            let outranks = |known: &RecoveredEntry| {
                known.ballot.is_some() && (found.ballot.is_none() || found.ballot > known.ballot)
            };
            if known.is_none_or(outranks) {
                best.insert(found.slot, found);
            }
        }
        let starts = best
            .iter()
            .filter_map(|(slot, found)| found.entry.leader_start_at(*slot));
        let started = starts.max().unwrap_or_default();
        let followed = self.records.iter().filter_map(|record| match record {
            Record::Accepted { ballot, .. } => Some(*ballot),
            Record::Decided { .. } | Record::DecidedHint { .. } => None,
        });
        let followed = followed.max();
        let mut covered = best.range(..=decided).map(|(_, found)| &found.entry);
        let stop_sign = covered
            .rfind(|entry| entry.next_membership().is_some())
            .cloned();
        best.retain(|slot, _| *slot > decided);
        let accepted = best.into_values().collect();
        RecoveredState {
            boot: Boot::new(self.boot),
            promised: self.promised,
            membership: self.membership.clone(),
            decided,
            stop_sign,
            accepted,
            started,
            followed,
            bytes: 0,
        }
    }

    /// Decided entries, at most as many as fit into one message.
    fn load(&self, from: Slot, upto: Slot) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut slot = from;
        while slot <= upto && entries.len() < 8 {
            let of_slot = self.records.iter().filter_map(|record| match record {
                Record::Accepted {
                    ballot,
                    slot: s,
                    entry,
                    ..
                } if *s == slot => Some((false, *ballot, entry)),
                Record::Decided { slot: s, entry } if *s == slot => {
                    Some((true, Ballot::ZERO, entry))
                }
                _ => None,
            });
            let Some((_, _, entry)) = of_slot.max_by_key(|(known, ballot, _)| (*known, *ballot))
            else {
                break;
            };
            entries.push(entry.clone());
            slot = slot.next();
        }
        entries
    }
}

struct World {
    now: HostTime,
    nodes: BTreeMap<u64, Node>,
    disks: BTreeMap<u64, Disk>,
    size: u64,
    net: VecDeque<(u64, u64, Boot, Message)>,
    cut: Vec<(u64, u64)>,
    replies: Vec<(u64, Tag, Reply)>,
    notes: Vec<(u64, OperatorEvent)>,
    /// Inputs that precede the next one, without a flush in between.
    gathered: VecDeque<Input>,
    halts: Vec<(u64, HaltReason)>,
    /// Servers that were opened again because their role changed.
    reopened: Vec<u64>,
    configured: Vec<(u64, Config)>,
    /// What promises reported about the leader that began last.
    promises: Vec<LeadershipStart>,
    /// Bytes of snapshots and decided entries that one server sent to another, with the time.
    transfers: Vec<(u64, u64, HostTime, usize)>,
    tags: u64,
    /// A server whose disk no longer syncs.
    hung: Option<u64>,
    /// A server whose reads of the log never end.
    hung_reads: Option<u64>,
    /// A server that learns decided entries only from accepts.
    learns_nothing: Option<u64>,
    /// Which messages of a server are lost.
    is_lost: fn(u64, &Message) -> bool,
    slowness: slowness::Latencies,
    histories: history::Histories,
    /// The identity of clients from now on.
    principal: Principal,
    /// The user for whom the clients act.
    on_behalf_of: Option<Box<str>>,
    /// The preferred location of the leader, and the location of one server.
    preferred: Option<(&'static str, u64, &'static str)>,
    limits: NodeLimits,
    /// The start and the applied slot of each server at its last audit, unless it wrote a snapshot.
    audited: BTreeMap<u64, Option<(Boot, Slot)>>,
}

impl World {
    fn new(size: u64) -> Self {
        Self::with_default_limits(size, None)
    }

    fn with_preferred_leader(leader_at: &'static str, node: u64, location: &'static str) -> Self {
        Self::with_default_limits(3, Some((leader_at, node, location)))
    }

    fn with_default_limits(
        size: u64,
        preferred: Option<(&'static str, u64, &'static str)>,
    ) -> Self {
        Self::with_limits(size, preferred, NodeLimits::default())
    }

    fn with_limits(
        size: u64,
        preferred: Option<(&'static str, u64, &'static str)>,
        limits: NodeLimits,
    ) -> Self {
        let mut world = Self {
            now: HostTime::from_nanos(1_000_000),
            nodes: BTreeMap::new(),
            disks: (1..=size).map(|node| (node, Disk::default())).collect(),
            size,
            net: VecDeque::new(),
            cut: Vec::new(),
            replies: Vec::new(),
            notes: Vec::new(),
            gathered: VecDeque::new(),
            halts: Vec::new(),
            reopened: Vec::new(),
            configured: Vec::new(),
            promises: Vec::new(),
            transfers: Vec::new(),
            tags: 0,
            hung: None,
            hung_reads: None,
            learns_nothing: None,
            is_lost: |_, _| false,
            slowness: slowness::Latencies::default(),
            histories: history::Histories::default(),
            principal: Principal::Local,
            on_behalf_of: None,
            preferred,
            limits,
            audited: BTreeMap::new(),
        };
        for node in 1..=size {
            world.start(node);
        }
        world
    }

    fn start(&mut self, node: u64) {
        let genesis = self.config(1).shared().clone();
        let me = NodeId::new(node);
        let config = Config::with_membership(me, genesis.clone(), genesis.membership());
        let recovered = self.disks.get_mut(&node).unwrap().recovered();
        let secrets = Secrets::new([7; 32]);
        let floor = Fence::new(1 << 20);
        let node_new = Node::boot(
            &config,
            InitialState::from_config(&config, floor),
            recovered,
            self.disks[&node].restored(self.limits.machine, &config),
            &secrets,
            Seed::new(node),
            self.now,
        );
        let node_new = node_new.with_limits(self.limits);
        let node_new = node_new.with_stored_level(self.disks[&node].level);
        self.slowness.drop_pending_writes(node);
        self.nodes.insert(node, node_new);
        self.start_history(node);
    }

    fn config(&self, node: u64) -> Config {
        let mut members: Vec<Member> = (1..=self.size).map(member).collect();
        if let Some((_, node, location)) = self.preferred {
            members[node as usize - 1].location = location.into();
        }
        let mut shared =
            SharedConfig::genesis(crate::base::ids::ClusterId([9; 16]), members).unwrap();
        if let Some((leader_at, ..)) = self.preferred {
            let change = Change::Policy(Policy {
                leader_location: leader_at.into(),
                ..Policy::default()
            });
            let seen = shared.version().change;
            let next = shared.apply(Slot::new(1), ClusterTime::ZERO, "", seen, &change);
            shared = next.unwrap();
        }
        Config::from_shared(NodeId::new(node), shared).unwrap()
    }

    fn step(&mut self, node: u64, input: Input) {
        let mut inputs = core::mem::take(&mut self.gathered);
        inputs.extend([input, Input::Flush]);
        let reopened = self.reopened.len();
        while let Some(input) = inputs.pop_front() {
            let Some(live) = self.nodes.get_mut(&node) else {
                return;
            };
            let mut out = Vec::new();
            live.step(self.now, input, &mut out);
            let boot = live.id_and_boot().1;
            let disk = self.disks.get_mut(&node).unwrap();
            let mut through = RecordNo::new(0);
            for output in out {
                self.histories.observe(node, &output);
                match output {
                    Output::Send { to, message } => {
                        self.net.push_back((node, to.get(), boot, message));
                    }
                    Output::Reply { tag, reply } => self.replies.push((node, tag, reply)),
                    Output::Append { number, record } => {
                        disk.records.push(record);
                        through = number;
                    }
                    Output::Promise { ballot, membership }
                        if self.slowness.delay_promise(
                            node,
                            self.now,
                            ballot,
                            membership.as_ref(),
                        ) => {}
                    Output::Promise { ballot, membership } => {
                        disk.promised = ballot;
                        disk.membership = membership.or(disk.membership.take());
                        inputs.push_back(Input::Promised { ballot });
                    }
                    Output::StoreLevel { level } => inputs.extend(disk.store_level(level)),
                    Output::Load { .. } if self.hung_reads == Some(node) => {}
                    Output::Load { from: first, upto } => {
                        let entries = disk.load(first, upto);
                        inputs.push_back(Input::Loaded { first, entries });
                    }
                    Output::SnapshotChunk { .. }
                    | Output::SnapshotAbandoned
                    | Output::SnapshotDone { .. }
                    | Output::Truncate { .. }
                    | Output::LoadChunk { .. } => {
                        inputs.extend(disk.handle_snapshot_output(output))
                    }
                    Output::History(_) | Output::Retire(_) => {}
                    Output::Configured { config } => self.configured.push((node, *config)),
                    Output::Event(note) => self.notes.push((node, note)),
                    Output::Halt {
                        reason: HaltReason::Role { .. },
                    } => self.reopened.push(node),
                    Output::Halt { reason } => self.halts.push((node, reason)),
                }
            }
            if self.reopened.len() > reopened {
                return self.start(node);
            }
            let is_stored = through > RecordNo::new(0) && self.hung != Some(node);
            if is_stored && !self.slowness.delay_records(node, self.now, through) {
                inputs.push_back(Input::Durable { through });
            }
            if !matches!(inputs.back(), None | Some(Input::Flush)) {
                inputs.push_back(Input::Flush);
            }
        }
    }

    fn deliver(&mut self) {
        while let Some((from, to, boot, message)) =
            self.slowness.next_message(self.now, &mut self.net)
        {
            let is_news = matches!(message, Message::Decided { .. });
            if is_news && self.learns_nothing == Some(to) {
                continue;
            }
            if (self.is_lost)(from, &message) {
                continue;
            }
            if let Message::Promise { started, .. } = message {
                self.promises.push(started);
            }
            let bytes = match &message {
                Message::SnapshotChunk { bytes, .. } => bytes.len(),
                Message::Decided { entries, .. } => {
                    entries.iter().map(|entry| entry.bytes().len()).sum()
                }
                _ => 0,
            };
            self.transfers.push((from, to, self.now, bytes));
            if !self.cut.contains(&(from, to)) {
                self.step(
                    to,
                    Input::Peer {
                        from: NodeId::new(from),
                        boot,
                        message,
                    },
                );
            }
        }
    }

    /// Lets `time` pass.
    fn run(&mut self, time: Duration) {
        let end = self.now.plus(time);
        self.deliver();
        while self.now < end {
            let wakes = self.nodes.values().filter_map(Node::wake_at);
            let wakes = wakes.chain(self.slowness.wake_times());
            let next = wakes.min().unwrap_or(end).clamp(self.now, end);
            self.now = next;
            let due: Vec<u64> = self
                .nodes
                .iter()
                .filter(|(_, node)| node.wake_at().is_some_and(|at| at <= next))
                .map(|(node, _)| *node)
                .collect();
            for node in due {
                self.step(node, Input::Tick);
            }
            self.complete_syncs();
            self.deliver();
            self.audit();
        }
    }

    /// A lock machine changes only by entries and while it writes a snapshot. Its audit at every
    /// other step would take most of a test's time.
    fn audit(&mut self) {
        for (id, node) in &self.nodes {
            let state = (node.id_and_boot().1, node.machine.applied());
            let is_idle = node.machine.snapshot_in_progress().is_none();
            let state = is_idle.then_some(state);
            let audited = self.audited.insert(*id, state);
            match is_idle && audited == Some(state) {
                true => assert_eq!(node.audit_local_state(), Ok(())),
                false => assert_eq!(node.audit(), Ok(())),
            }
        }
    }

    fn leaders(&self) -> Vec<u64> {
        let leads = |(_, node): &(&u64, &Node)| node.view().role == "leader";
        self.nodes
            .iter()
            .filter(leads)
            .map(|(node, _)| *node)
            .collect()
    }

    fn leader(&self) -> u64 {
        let leaders = self.leaders();
        assert_eq!(leaders.len(), 1, "one leader: {leaders:?}");
        leaders[0]
    }

    fn isolate(&mut self, node: u64) {
        for other in (1..=self.size).filter(|other| *other != node) {
            self.cut.push((node, other));
            self.cut.push((other, node));
        }
    }

    fn submit(&mut self, node: u64, client: RetryIdentity, request: ClientRequest) -> Tag {
        let (tag, input) = self.request(client, request);
        self.step(node, input);
        self.deliver();
        tag
    }

    /// Makes a request without sending it.
    fn request(&mut self, client: RetryIdentity, body: ClientRequest) -> (Tag, Input) {
        self.tags += 1;
        let tag = Tag {
            conn: 1,
            request: self.tags,
        };
        let request = Request {
            zone: ZoneId::default(),
            principal: self.principal,
            on_behalf_of: self.on_behalf_of.clone(),
            client,
            trace: TraceId::default(),
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body,
        };
        (tag, Input::request(tag, request))
    }

    fn reply(&self, tag: Tag) -> Option<&Reply> {
        self.replies
            .iter()
            .rev()
            .find(|(_, to, _)| *to == tag)
            .map(|(_, _, reply)| reply)
    }

    fn answer(&self, tag: Tag) -> &Answer {
        match self.reply(tag) {
            Some(Reply::Decided { answer, .. }) => answer,
            other => panic!("no answer of the log: {other:?}"),
        }
    }
}

/// The caller of a request disconnects.
fn caller_gone(tag: Tag) -> Input {
    let returns = false;
    Input::Gone { tag, returns }
}

fn acquire(path: &str, wait_ms: u64) -> ClientRequest {
    ClientRequest::Acquire(Acquire {
        wait_ms,
        holder: Bytes::from_static(b"tester"),
        ..Acquire::of(
            LockSet::one(Key::from_path(path).unwrap(), Mode::Exclusive),
            Lifetime::Lease { ttl_ms: 10_000 },
        )
    })
}
