//! The replicated state, which every server computes from the same log.
//!
//! Only [`Machine::apply`] changes it. Time is the stamp of the entry, and a claim or session past
//! its deadline counts as ended, even if it was not removed yet. The order within one entry is
//! fixed (rules 22 and 42):
//!
//! 1. A leader's start postpones the end of all ttls.
//! 2. Renewals and keep-alives, judged at the stamp of the previous entry.
//! 3. The clock moves. What is due and what earlier entries had no room for take turns, zone by zone:
//!    `EXPIRY_BATCH_MAX` keys are freed or granted. The rest is left to the next entries.
//! 4. All other commands, in order.
//!
//! A session that holds a lock and claims it again would wait for itself, so it is refused
//! (`machine/lock/deadlock.rs`). It is not if the claim is a retry, if both claims are re-entrant
//! (`machine/lock/reenter.rs`), or if the session's client has several threads. In the last case the
//! claim waits in the queue.
//!
//! | module | contents |
//! |---|---|
//! | `execute` | the dispatch of each command to its rules, its cost, and its dry run |
//! | `delivery` | deduplication of requests, and whether their clients still wait for the answer |
//! | `lock` | the rules of locks: grants, wait queues, pools, and one file for each further feature |
//! | `session` | the rules of sessions |
//! | `limit`, `work_queue` | limits and work queues, whose locks the server chooses |
//! | `access` | the permissions and quotas of users, and the quotas of zones |
//! | `expiry` | what ends by time, and how much work one entry does |
//! | `store` | the records, and the parts that own their tables |
//! | `view` | what queries read, and how their work is counted; the time of day, and the records for the history on disk |
//! | `snapshot` | the state as bytes, and the start of a new cluster from a backup |
//! | `zone_move` | the pause and the removal of zones that move to another group |
//! | `integrity` | the digest that servers compare, and the audit of all invariants |
//!
//! Commands, their answers and their bytes in the log are defined in [`crate::protocol`].

use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, NodeId, Seed, SessionId, Slot, TicketId, Version, ZoneId};
use crate::base::limits;
use crate::base::time::ClusterTime;
use crate::config::{Membership, Role, SharedConfig};
use crate::entry::{Entry, EntryKind, LeadershipStart};
use crate::protocol::answer::{Answer, Event, Refusal};
use crate::protocol::len_to_u64;
use crate::protocol::log_codec::{self, CommandHeader};
use access::waiting_claim_recheck::{RecheckPass, RemovedUsers};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use delivery::applied_commands::AppliedCommands;
use execute::level_upgrade::UpgradeProgress;
use expiry::deferred_work::DeferredWork;
use expiry::entry_work_budget::WorkBudget;
use limit::LimitReviews;
use snapshot::SnapshotSchedule;
use store::records::{FailoverGrace, Lock, Zone};
use store::{
    Grants, Items, LimitStore, Locks, Metadata, RequestOutcomes, Sessions, Tickets, Users,
    WaitQueues,
};
use view::history::recorder::HistoryRecorder;
use view::history::wall_clock::WallClock;
use view::lock_events::ZoneEventLogs;
use work_queue::{SearchBudget, WaitingWorkers};

mod access;
mod delivery;
mod execute;
mod expiry;
mod integrity;
pub mod limit;
mod lock;
mod session;
pub mod snapshot;
pub(crate) mod store;
mod view;
pub mod work_queue;

pub(crate) use delivery::offer_timeout::OpenOffer;
pub use execute::dry_run::DryRun;
pub use expiry::deferred_work::UnfinishedWork;
pub use integrity::audit::Violation;
pub(crate) use lock::claim_locks::ClaimRef;
pub use lock::metadata::MetadataView;
pub use lock::taints::TaintedPrefix;
pub use snapshot::from_backup::{RestoreClockError, RestoreTimes};
pub(crate) use store::Devices;
pub use store::PrefixUsage;
pub(crate) use view::StoredLock;
pub use view::contended::ContendedLock;
pub use view::grant_validity::Verdict;
pub(crate) use view::history::live_claims::{LiveHold, LiveWait};
pub use view::hold_times::EndedGrant;
pub use view::live_holder_search::HeldBy;
pub(crate) use view::live_holder_search::HolderSearches;
pub(crate) use view::lock_events::EventSearch;
pub use view::lock_events::{Claimant, DetailedEventPage, EventPage, LockEvent};
pub use view::old_token_key_usage::OldTokenCount;
pub use view::queue_position::PositionView;
pub(crate) use view::read_budget::ReadBudget;
pub use view::request_state::RequestState;
pub use view::sessions::{SessionView, WaitingView};
pub use view::wait_for_graph::{BlockedView, BlockerView, SetAsideReason};
pub use view::{HolderView, LockView, TicketView, WaiterNames, WaiterView, ZoneUsage};

/// The limits of a machine. They must be equal on all servers of a cluster, or their states would
/// differ.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Limits {
    /// Keys that one entry may take from expired holders or give to waiters.
    pub expiry_batch: usize,
    /// Keys of expired claims that one entry may remove because they block its commands.
    pub overdue_batch: usize,
    /// Keys of all grants and tickets of one zone together.
    pub locks: usize,
    /// Keys of all tickets of one zone.
    pub tickets: usize,
    /// Sessions of one zone.
    pub sessions: usize,
    /// Bytes of data written on the locks of one zone.
    pub metadata_bytes: usize,
    /// Remembered answers of one zone.
    pub answers: usize,
    /// Unconfirmed answers of one session.
    pub session_window: u64,
    /// How often a session may enter one grant.
    pub entries: u32,
    /// Grants of one session that operators may have taken or revoked.
    pub taken: usize,
    /// Waits that a search for a deadlock follows.
    pub deadlock_visits: usize,
    /// Limits and overrides of one zone.
    pub rules: usize,
    /// Items of one work queue.
    pub queue_items: usize,
    /// Bytes of the items of one work queue.
    pub queue_bytes: usize,
    /// Bytes of the items of one zone.
    pub item_bytes: usize,
    /// Different requests with which the workers of one zone wait, and its classes of claims for pools.
    pub selectors: usize,
    /// Steps of the searches for channels in one entry.
    pub search_steps: usize,
    /// Zones of the cluster.
    pub zones: usize,
    /// Events that a server remembers. Only this limit may differ between servers.
    pub history: usize,
    /// Bytes of entries between two snapshots.
    pub snapshot_bytes: u64,
    /// The minimum that each entry counts towards `snapshot_bytes`.
    pub snapshot_entry_bytes_min: u64,
    /// Bytes of one chunk of a snapshot, at least 1.
    pub snapshot_chunk_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            expiry_batch: limits::EXPIRY_BATCH_MAX,
            overdue_batch: limits::OVERDUE_BATCH_MAX,
            locks: limits::LOCKS_MAX,
            tickets: limits::TICKETS_MAX,
            sessions: limits::SESSIONS_MAX,
            metadata_bytes: limits::METADATA_BYTES_MAX,
            answers: limits::DEDUPE_MAX,
            session_window: limits::SESSION_WINDOW,
            entries: limits::ENTRIES_MAX,
            taken: limits::TAKEN_MAX,
            deadlock_visits: limits::DEADLOCK_VISITS_MAX,
            rules: limits::LIMITS_MAX,
            queue_items: limits::QUEUE_ITEMS_MAX,
            queue_bytes: limits::QUEUE_BYTES_MAX,
            item_bytes: limits::ZONE_ITEM_BYTES_MAX,
            selectors: limits::SELECTORS_MAX,
            search_steps: limits::SEARCH_STEPS_MAX,
            zones: limits::ZONES_MAX,
            history: limits::HISTORY_MAX,
            snapshot_bytes: limits::SNAPSHOT_BYTES,
            snapshot_entry_bytes_min: limits::SNAPSHOT_ENTRY_BYTES_MIN,
            snapshot_chunk_bytes: limits::SNAPSHOT_CHUNK_BYTES,
        }
    }
}

/// How much of the replicated state a server keeps.
///
/// It changes only when a server starts. Otherwise a server that is promoted would vote before it
/// has the locks.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum StateScope {
    /// The whole state.
    #[default]
    Full,
    /// Only the configuration, agreed time, the commands seen, and when snapshots are due. That is
    /// what a server needs that votes and keeps the log for others. It has no locks, answers only
    /// changes of the configuration, and makes no snapshots. It fetches those of its peers. If its
    /// peers had to send them by themselves, every server would need state for each witness. (Pâris
    /// 1986, "Voting with witnesses".)
    Witness,
}

impl StateScope {
    /// The scope of `node`, where `membership` names the voters. A server without a vote keeps
    /// everything, also one that will become quorum-only. So the scope follows from the voters in
    /// the superblock alone. A second source would have to agree with it through joins, promotions
    /// and restores.
    pub fn for_node(membership: &Membership, node: NodeId) -> Self {
        match membership.role(node) {
            Some(Role::QuorumOnly) => Self::Witness,
            Some(Role::Voter | Role::Observer) | None => Self::Full,
        }
    }
}

/// The replicated state: locks, their queues, sessions, and remembered answers.
#[derive(Debug, Default)]
pub struct Machine {
    scope: StateScope,
    level: Level,
    /// Whether the first entry had level 6 or a later one.
    was_founded_with_tunnel: bool,
    limits: Limits,
    applied: Slot,
    stamp: ClusterTime,
    digest: u64,
    /// Commands whose header could not be decoded.
    unreadable_count: u64,
    grace: FailoverGrace,
    wall_clock: WallClock,
    fence_floor: Fence,
    /// The latest leader whose start was applied.
    leader_start: LeadershipStart,
    shared: SharedConfig,
    zones: BTreeMap<ZoneId, Zone>,
    /// Those of `zones` that another group owns. Their records are being removed.
    departed: BTreeSet<ZoneId>,
    applied_commands: BTreeMap<NodeId, AppliedCommands>,
    deferred: DeferredWork,
    recheck: Option<RecheckPass>,
    /// The users whose claims that pass ends.
    removed_users: RemovedUsers,
    budget: WorkBudget,
    snapshots: SnapshotSchedule,

    locks: Locks,
    grants: Grants,
    queues: WaitQueues,
    tickets: Tickets,
    sessions: Sessions,
    requests: RequestOutcomes,
    metadata: Metadata,
    users: Users,
    limit_store: LimitStore,
    reviews: LimitReviews,
    /// The unfinished reviews of taints. Each is in the work list.
    taint_reviews: BTreeMap<ZoneId, lock::taint_review::TaintReview>,
    /// The unfinished sweeps of devices. Each is in the work list.
    sweeps: BTreeMap<ZoneId, lock::pool::DeviceSweep>,
    items: Items,
    workers: WaitingWorkers,
    searches: SearchBudget,

    upgrade: UpgradeProgress,
    /// The events of locks. They are not part of the agreed state.
    event_logs: ZoneEventLogs,
    ended_grants: Vec<EndedGrant>,
    new_offers: Vec<OpenOffer>,
    history: HistoryRecorder,

    /// The events of the entry that is being applied. Empty between entries.
    events: Vec<Event>,
    /// A buffer that every entry reuses.
    scratch: Vec<u8>,
    /// Locks whose holders or queues changed, until [`Machine::serve_marked_locks`] has checked them.
    /// Below level 6 an entry can leave some to the next. Each call of that method can then change the
    /// order of events, so a new call needs a new level.
    marked_locks: VecDeque<Ref<Lock>>,
}

/// The position of a command in the log. Everything that the command creates is named after it.
#[derive(Clone, Copy, Debug)]
struct LogPosition {
    slot: Slot,
    number: u32,
}

/// An estimate of the bytes of log for each name in an index. If it is too low, tables take up
/// unused space. If it is too high, they grow once or twice.
const BYTES_A_NAME: u64 = 64;

const INDEX_BITS: u32 = 12;
/// Slots above this cannot be packed with a command's number. No cluster gets so far.
const SLOT_MAX: Slot = Slot::new(u64::MAX >> (INDEX_BITS + 1));
const _: () = assert!(limits::ENTRY_COMMANDS_MAX <= 1 << INDEX_BITS);

impl LogPosition {
    /// The first position in the next slot, which is above all positions used so far.
    const fn first_after(slot: Slot) -> Self {
        Self {
            slot: slot.next(),
            number: 0,
        }
    }

    const fn ticket_id(self) -> TicketId {
        // This only widens the number, and `From` is not const.
        TicketId::new(self.to_u64())
    }

    const fn version(self) -> Version {
        Version::new(self.to_u64())
    }

    /// `founding` tells the sessions of this cluster from those of earlier ones.
    fn session_id(self, founding: u64) -> SessionId {
        SessionId::new(u128::from(founding) << u64::BITS | u128::from(self.to_u64()))
    }

    const fn to_u64(self) -> u64 {
        #[expect(clippy::as_conversions, reason = "u32 to u64 loses nothing")]
        let number = self.number as u64;
        self.slot.get() << INDEX_BITS | number
    }
}

impl Machine {
    /// The state before the first entry of a cluster.
    pub fn new() -> Self {
        Self::default()
    }

    /// Like [`Self::new`], with an unpredictable seed for the hash tables, so that clients cannot
    /// choose keys that collide. The seed does not change what the machine does.
    pub fn with_seed(seed: Seed) -> Self {
        Self::with_limits_and_seed(Limits::default(), seed)
    }

    /// Sets the founding configuration of the cluster. Without it the cluster has no members.
    #[must_use]
    pub fn with_genesis(self, genesis: SharedConfig) -> Self {
        assert!(
            self.applied == Slot::new(0),
            "a cluster begins before its first entry"
        );
        Self {
            shared: genesis,
            ..self
        }
    }

    /// Sets how much of the state to keep, before the first entry.
    #[must_use]
    pub fn with_scope(self, scope: StateScope) -> Self {
        assert!(
            self.applied == Slot::new(0),
            "what was not kept from the beginning is not there later"
        );
        Self { scope, ..self }
    }

    /// How much of the state the machine keeps.
    pub const fn scope(&self) -> StateScope {
        self.scope
    }

    /// The shared configuration at [`Self::applied`].
    pub const fn shared_config(&self) -> &SharedConfig {
        &self.shared
    }

    /// Creates a machine with other limits than those of `base/limits.rs`, for tests.
    pub fn with_limits(limits: Limits) -> Self {
        Self::with_limits_and_seed(limits, Seed::default())
    }

    /// Like [`Self::with_seed`], with other limits than those of `base/limits.rs`.
    pub fn with_limits_and_seed(limits: Limits, seed: Seed) -> Self {
        let hasher = NameHasher::new(seed);
        Self {
            limits,
            locks: Locks::new(hasher),
            grants: Grants::new(hasher),
            sessions: Sessions::new(hasher),
            requests: RequestOutcomes::new(hasher),
            metadata: Metadata::new(hasher),
            users: Users::new(hasher),
            limit_store: LimitStore::new(hasher),
            items: Items::new(hasher),
            ..Self::default()
        }
    }

    /// Prepares for `log_bytes` of log that are about to be applied from the first entry on. The
    /// main indexes get their final size at once, instead of rehashing all names with each growth.
    pub fn reserve_for_log(&mut self, log_bytes: u64) {
        // A log that is longer than two snapshot intervals would have become a snapshot.
        let log_bytes = log_bytes.min(2 * limits::SNAPSHOT_BYTES);
        let names = usize::try_from(log_bytes / BYTES_A_NAME).unwrap_or(usize::MAX);
        let names = names.min(self.limits.locks);
        self.locks.reserve(names);
        self.grants.reserve(names);
        self.requests.reserve(names);
    }

    /// The last slot that was applied.
    pub const fn applied(&self) -> Slot {
        self.applied
    }

    /// Agreed time at [`Self::applied`].
    pub const fn stamp(&self) -> ClusterTime {
        self.stamp
    }

    /// A hash of everything that was applied and answered. It is equal on all servers at equal
    /// slots. Zero for a witness, which has no answers.
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// The latest leader whose start was applied.
    pub const fn last_leader_start(&self) -> LeadershipStart {
        self.leader_start
    }

    /// How many commands could not be decoded. They change nothing.
    pub const fn unreadable_commands(&self) -> u64 {
        self.unreadable_count
    }

    /// Applies the entry of the slot after [`Self::applied`], and adds its events to `events`.
    ///
    /// A later leader may propose an older entry again, with an older stamp. Agreed time then
    /// stands still for that entry and does not go back.
    pub fn apply(&mut self, slot: Slot, entry: &Entry, events: &mut Vec<Event>) {
        assert!(
            slot == self.applied.next(),
            "slots are applied once, in order"
        );
        assert!(self.events.is_empty(), "only entries cause events");
        let earlier_events = events.len();
        core::mem::swap(&mut self.events, events);
        self.apply_entry(slot, entry);
        core::mem::swap(&mut self.events, events);
        self.update_digest(entry, events.get(earlier_events..).unwrap_or_default());
    }

    fn apply_entry(&mut self, slot: Slot, entry: &Entry) {
        self.ended_grants.clear();
        self.new_offers.clear();
        let clock = self.stamp.max(entry.stamp());
        let mut later = Vec::with_capacity(entry.commands().count());
        // A slot has one change of the configuration at most, and a stop-sign is one.
        if entry.kind() != EntryKind::Stop {
            self.apply_config_timeout(slot, clock);
        }
        match entry.kind() {
            EntryKind::Noop => {}
            EntryKind::LeaderStart => self.on_leader_started(slot, entry, clock),
            EntryKind::Batch => self.apply_renewals_first(slot, entry, clock, &mut later),
            EntryKind::Stop => self.begin_config_epoch(slot, entry, clock),
        }
        self.stamp = clock;
        self.run_work_before_commands(slot, later.len());
        if self.level >= Level::VERSION_0_6 {
            self.serve_marked_locks(false); // the devices whose long leases were renewed
        }
        for (origin, header) in later.drain(..) {
            let command_id = header.command_id;
            let answer = match header.decode() {
                Ok(command) => self.execute_once(origin, &command),
                Err(error) => Answer::Refused(Refusal::Invalid {
                    what: error.message(),
                }),
            };
            self.events.push(Event::Answered { command_id, answer });
            if self.level >= Level::VERSION_0_5 {
                self.serve_marked_locks(false); // a new claim gets no offer before its answer
            }
        }
        self.begin_requested_sweeps();
        self.end_entry_searches();
        self.users.remove_idle();
        self.applied = slot;
        self.end_history_entry();
        self.snapshots.on_entry_applied(entry, &self.limits);
    }

    /// When the next entry is due at the latest, in agreed time. If work is left over, that is the
    /// time of the last entry.
    pub fn next_deadline(&self) -> Option<ClusterTime> {
        if !self.deferred.is_empty() || self.recheck.is_some() || !self.departed.is_empty() {
            return Some(self.stamp);
        }
        let of_record = self
            .earliest_due_record(None)
            .map(|record| self.record_due_time(record));
        let of_move = self.shared.directory().move_deadline().map(|(at, _)| at);
        let deadlines = [of_record, of_move, self.shared.frozen_until()];
        let earliest = deadlines.into_iter().flatten().min();
        earliest.map(|at| at.max(self.stamp))
    }

    fn begin_config_epoch(&mut self, slot: Slot, entry: &Entry, clock: ClusterTime) {
        let next = entry.next_membership();
        assert!(
            next.is_some(),
            "a stop-sign names the voters of the next epoch"
        );
        if let Some(next) = next {
            self.install_config(self.shared.after_stop_sign(slot, clock, &next), clock);
        }
    }

    fn on_leader_started(&mut self, slot: Slot, entry: &Entry, clock: ClusterTime) {
        self.leader_start = self
            .leader_start
            .max(entry.leader_start_at(slot).unwrap_or_default());
        self.shared.clear_leaving_members();
        self.grace.on_leader_started(self.stamp, clock);
        self.upgrade = UpgradeProgress::default();
        for note in entry.commands().skip(1) {
            self.on_leader_start_note(note);
        }
    }

    /// Applies renewals and keep-alives at once, and keeps the other commands for later. So a pause
    /// of the leader ends no ttl whose renewal waits in the same entry (rule 22).
    fn apply_renewals_first<'a>(
        &mut self,
        slot: Slot,
        entry: &'a Entry,
        clock: ClusterTime,
        later: &mut Vec<(LogPosition, CommandHeader<'a>)>,
    ) {
        for (number, command) in (0..).zip(entry.commands()) {
            let Ok(header) = log_codec::decode_header_in_entry(entry.bytes(), command) else {
                if !self.apply_if_time_notice(command, entry.stamp()) {
                    self.unreadable_count += 1;
                    self.on_level_notice(command);
                }
                continue;
            };
            let command_id = header.command_id;
            if !self
                .applied_commands
                .entry(command_id.node)
                .or_default()
                .insert(command_id)
            {
                continue;
            }
            if self.scope == StateScope::Witness && !header.is_configure() {
                continue;
            }
            if !header.is_renewal() {
                later.push((LogPosition { slot, number }, header));
                continue;
            }
            let answer = match header.decode() {
                Ok(command)
                    if self.is_renewal_outdated(&command, clock)
                        || !self.is_zone_open_for(&command, slot) =>
                {
                    Answer::Refused(Refusal::Outdated)
                }
                Ok(command) => self.apply_renewal(&command, clock),
                Err(error) => Answer::Refused(Refusal::Invalid {
                    what: error.message(),
                }),
            };
            self.events.push(Event::Answered { command_id, answer });
        }
    }
}

#[cfg(test)]
mod tests;
