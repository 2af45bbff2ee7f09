//! What the log means: the chosen entries in order, applied to the checkers' own machine, and all checks that follow from its
//! answers.

mod adoption;
mod closed_zones;
mod command_decoding;
mod config_changes;
mod convert;
mod dry_runs;
mod forced_releases;
pub mod history;
mod limits_and_queues;
mod lock_updates;
mod metadata;
mod offer_timeouts;
mod owners;
mod pools;
mod reentry;
mod refusals;
mod replies;
mod restored_machines;
mod taints;
mod undelivered_grants;
mod waiting_claims;

pub use history::past_holders::{Holders, WALL_CLOCK_ERROR_MAX, true_time_of_day};
pub use history::past_waiters::Waiters;
pub use owners::Owner;
pub use pools::search::{POOL_LABEL, PoolAnswer};
pub use pools::selectors::DeviceSelector;

use super::Violations;
use super::chosen_values::VoteChecker;
use super::dedup::DedupChecker;
use super::delivered_grants::GrantChecker;
use super::lease_end::LeaseEndChecker;
use super::lease_validity::LeaseValidityChecker;
use super::limit_permits::LimitChecker;
use super::lock_holders::LockChecker;
use super::not_applied_replies::NotAppliedChecker;
use super::orphaned_static_grants::StaticGrantChecker;
use super::reads::ReadChecker;
use super::request_deadlines::DeadlineChecker;
use super::rights::RightsChecker;
use super::snapshots::SnapshotChecker;
use super::waiter_order::QueueOrderChecker;
use super::work_items::ItemChecker;
use crate::Nanos;
use crate::run::coverage::{Mark, Marks};
use bytes::Bytes;
use command_decoding::{decode_commands, is_answer_remembered};
use history::{past_holders, past_waiters};
use replies::grants_match_claims::{narrow_to_grant, record_mode_coverage};
use std::collections::BTreeMap;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ChangeId, Fence, Slot, TicketId, ZoneId};
use tenure_core::base::limits::HISTORY_MAX;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{self, SharedConfig};
use tenure_core::entry::{Entry, EntryKind, LeadershipStart};
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::{Answer, Event, Grant, Loss, Refusal};
use tenure_core::protocol::command::{Command, CommandId, Operation};
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The effect of one entry.
#[derive(Debug)]
pub struct AppliedEntry {
    digest: u64,
    stamp: ClusterTime,
    config_version: config::ConfigVersion,
    started: LeadershipStart,
    events: Vec<Event>,
}

/// A claim that is not decided yet.
#[derive(Clone, Debug)]
struct PendingClaim {
    command: Command,
    parts: LockSet,
    arrived: ClusterTime,
    /// The level at which it arrived.
    level: Level,
    /// For a claim for any without a selector, the locks that its owner did not hold when it arrived.
    candidates: Vec<Part>,
}

impl PendingClaim {
    fn wanted_count(&self) -> usize {
        match &self.command.operation {
            Operation::Acquire(claim) => claim.wanted_count(),
            _ => 1,
        }
    }
}

/// The checkers' own replay of the log.
#[derive(Debug)]
pub struct LogReplay {
    machine: Machine,
    limits: Limits,
    slots: Vec<AppliedEntry>,
    tickets: BTreeMap<TicketId, PendingClaim>,
    released: BTreeMap<(ZoneId, Fence), Nanos>,
    /// Grants that end with the client's connection, with the names of their holders.
    returnable: BTreeMap<(ZoneId, Fence), Bytes>,
    owners: owners::OwnerLedger,
    taints: taints::TaintLedger,
    pool: pools::search::PoolLedger,
    pool_claims: pools::ClaimsByKey,
    session_pool_claims: pools::SessionClaims,
    devices: pools::devices::DeviceLedger,
    bookings: pools::bookings::BookingLedger,
    forced: forced_releases::ForcedGrants,
    /// The grants and their holders.
    pub locks: LockChecker,
    grants: GrantChecker,
    permits: LimitChecker,
    /// The items of work queues.
    pub items: ItemChecker,
    /// Whether a command has used limits or work queues.
    has_work: bool,
    /// How many entries in a row have left something overdue while they reviewed taints or freed devices.
    entries_without_room: usize,
    /// How many entries in a row have swept devices and ended nothing, although something was overdue.
    entries_behind_sweep: usize,
    /// The static grants of which no client has heard.
    pub static_grants: StaticGrantChecker,
    /// The requests, and what servers promised about them.
    pub not_applied: NotAppliedChecker,
    /// The times by which requests must take effect.
    pub deadlines: DeadlineChecker,
    /// The holders over time, to check reads.
    pub reads: ReadChecker,
    /// The time of day of each entry, to check the history on disk.
    pub entry_times: past_holders::EntryTimes,
    past_waits: past_waiters::PastWaits,
    past: history::PastLedger,
    metadata: metadata::MetadataLedger,
    closed: closed_zones::ClosedZones,
    rights: RightsChecker,
    /// The requests of users, and the rights that they may count on.
    pub refusals: replies::outdated_refusals::RefusalChecker,
    /// The open offers.
    pub offers: offer_timeouts::OfferChecker,
    restored: restored_machines::RestoredMachines,
    /// The leases in true time.
    pub lease_ends: LeaseEndChecker,
    /// The expected snapshots.
    pub snapshots: SnapshotChecker,
    dedup: DedupChecker,
    queue_order: QueueOrderChecker,
    first_stamp: Option<(Nanos, ClusterTime)>,
    stamp: ClusterTime,
    first_level: Level,
    last_slot_at_level_1: Option<Slot>,
    /// The last change of the shared configuration.
    last_change: ChangeId,
    changes: Vec<config_changes::AppliedConfigChange>,
}

impl LogReplay {
    /// The level at the last entry.
    pub fn level(&self) -> Level {
        self.machine.level()
    }

    /// Whether the cluster has this level, or will be founded with it.
    pub fn has_reached(&self, level: Level) -> bool {
        self.first_level.max(self.level()) >= level
    }

    /// The level of the servers before any upgrade.
    pub const fn first_level(&self) -> Level {
        self.first_level
    }

    /// Whether taints would affect every claim. They ignore one that began to wait below level 4, which is left
    /// to the tests of `core`.
    pub fn can_check_taints(&self) -> bool {
        let mut claims = self.tickets.values();
        self.has_reached(Level::VERSION_0_3)
            && claims.all(|claim| claim.level >= Level::VERSION_0_3)
    }

    /// The shared configuration after the last chosen entry that was read.
    pub const fn shared_config(&self) -> &SharedConfig {
        self.machine.shared_config()
    }

    /// Whether the entry after `slot` may have been applied at level 1.
    pub fn was_at_level_1(&self, slot: Slot) -> bool {
        Some(slot) <= self.last_slot_at_level_1
    }

    /// The history of a cluster that begins with `genesis`, and whose machines have `limits`.
    pub fn new(genesis: SharedConfig, limits: Limits, first_level: Level) -> Self {
        Self {
            machine: Machine::with_limits(Limits {
                history: HISTORY_MAX,
                ..limits
            })
            .with_genesis(genesis),
            limits,
            slots: Vec::new(),
            tickets: BTreeMap::new(),
            released: BTreeMap::new(),
            returnable: BTreeMap::new(),
            owners: owners::OwnerLedger::default(),
            taints: taints::TaintLedger::default(),
            pool: pools::search::PoolLedger::default(),
            pool_claims: pools::ClaimsByKey::new(),
            session_pool_claims: pools::SessionClaims::new(),
            devices: pools::devices::DeviceLedger::default(),
            bookings: pools::bookings::BookingLedger::default(),
            forced: forced_releases::ForcedGrants::default(),
            locks: LockChecker::default(),
            grants: GrantChecker::default(),
            permits: LimitChecker::default(),
            items: ItemChecker::default(),
            has_work: false,
            entries_without_room: 0,
            entries_behind_sweep: 0,
            static_grants: StaticGrantChecker::default(),
            not_applied: NotAppliedChecker::default(),
            deadlines: DeadlineChecker::default(),
            reads: ReadChecker::default(),
            entry_times: past_holders::EntryTimes::default(),
            past_waits: past_waiters::PastWaits::default(),
            past: history::PastLedger::default(),
            metadata: metadata::MetadataLedger::default(),
            closed: closed_zones::ClosedZones::default(),
            rights: RightsChecker::default(),
            refusals: replies::outdated_refusals::RefusalChecker::default(),
            offers: offer_timeouts::OfferChecker::default(),
            restored: restored_machines::RestoredMachines::default(),
            lease_ends: LeaseEndChecker::default(),
            snapshots: SnapshotChecker::default(),
            dedup: DedupChecker::default(),
            queue_order: QueueOrderChecker::default(),
            first_stamp: None,
            stamp: ClusterTime::ZERO,
            first_level,
            last_slot_at_level_1: None,
            last_change: ChangeId::new(0),
            changes: Vec::new(),
        }
    }
}

/// A command of an entry, and its answer.
struct AnsweredCommand<'a> {
    stamp: ClusterTime,
    command: &'a Command,
    answer: &'a Answer,
}

impl LogReplay {
    /// The slot of the last entry that was read.
    pub const fn applied_slot(&self) -> Slot {
        Slot::new(self.slots.len() as u64)
    }

    /// Agreed time at the last entry.
    pub const fn stamp(&self) -> ClusterTime {
        self.stamp
    }

    /// A hash of the state of the checkers' machine.
    pub fn state_hash(&self) -> u64 {
        self.machine.state_hash()
    }

    /// Whether the machine has nothing left to do at the present time.
    fn is_at_rest(&self) -> bool {
        self.machine.unfinished_work().next().is_none()
            && self
                .machine
                .next_deadline()
                .is_none_or(|at| at > self.stamp)
    }

    /// Reads all chosen entries that were not read yet.
    pub fn apply_chosen(
        &mut self,
        votes: &VoteChecker,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        while self.applied_slot() < votes.chosen_through() {
            let slot = self.applied_slot().next();
            let Some(chosen) = votes.chosen_value(slot) else {
                return;
            };
            let entry = chosen.entry.clone();
            self.entry_times
                .on_chosen(slot, &entry, self.machine.level(), errors);
            self.apply(slot, &entry, beliefs, errors, marks);
            self.refusals
                .record_rights(slot, self.machine.shared_config());
            self.restored.apply(&entry, &self.machine, errors);
            self.restored
                .add_if_unfinished(&mut self.machine, self.limits, errors, marks);
        }
    }

    fn on_new_leader(&mut self, before: ClusterTime) {
        self.locks.on_new_leader(before, self.stamp);
        self.lease_ends.on_new_leader();
        self.offers.on_new_leader(self.stamp);
    }

    fn apply(
        &mut self,
        slot: Slot,
        entry: &Entry,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let before = self.stamp;
        let remembered = self.machine.requests_len();
        let resumed_work = Vec::from_iter(self.machine.unfinished_work());
        let mut events = Vec::new();
        let level_before = self.level();
        self.machine.apply(slot, entry, &mut events);
        let is_raised = self.level() > level_before;
        if self.level() < Level::IN_TIME {
            self.last_slot_at_level_1 = Some(slot);
        }
        marks.hit_if(is_raised && !self.tickets.is_empty(), Mark::LevelRaised);
        if self.machine.snapshot_due().is_some() {
            self.snapshots.record_expected_snapshot(&mut self.machine);
        }
        self.stamp = self.machine.stamp();
        errors.check(self.stamp >= before, "agreed time never goes back", || {
            format!("{before:?} then {:?} at slot {slot}", self.stamp)
        });
        self.deadlines.on_entry_chosen(self.stamp);
        if entry.kind() == EntryKind::Stop {
            self.last_change = ChangeId::new(slot.get());
        }
        if entry.kind() == EntryKind::LeaderStart {
            self.on_new_leader(before);
        }
        self.record_extended_offers();
        let commands = decode_commands(entry, errors);
        self.grants.on_entry(slot, entry.stamp(), commands.values());
        self.has_work |= commands
            .values()
            .any(limits_and_queues::is_limit_or_item_command);
        self.rights
            .check_entry_commands(self.stamp, &commands, errors);
        self.rights
            .record_rights(self.stamp, self.machine.shared_config());
        // Forgetting an answer also uses up room in an entry, without an event. Each new key is one more answer to remember.
        let keyed = commands
            .values()
            .filter(|command| is_answer_remembered(command));
        let forgotten = (remembered + keyed.count()).saturating_sub(self.machine.requests_len());
        let spent = forgotten + self.on_machine_events(&events, &commands, beliefs, errors, marks);
        self.track_static_grants(&commands, &events, marks);
        self.record_unsaved_kill_causes(level_before, &events);
        let budget = self.remaining_entry_budget(spent, &events, commands.len(), &resumed_work);
        self.locks.on_entry_applied(self.stamp, budget, errors);
        self.record_past_intervals(&events, &commands);
        self.check_owners(errors);
        self.finish_taint_review(slot);
        self.check_returned_claims_are_served(errors);
        self.check_tainted_waiters_are_refused(errors);
        self.check_devices(&events, &commands, errors, marks);
        self.record_busy_locks(slot);
        self.permits.on_entry_applied(
            &events,
            self.stamp,
            level_before,
            &self.locks,
            errors,
            marks,
        );
        self.lease_ends.check_no_overdue_lease(errors);
        for (zone, key) in self.locks.take_changed_locks() {
            self.reads.on_holders_changed(slot, zone, &key, &self.locks);
        }
        self.slots.push(AppliedEntry {
            digest: self.machine.digest(),
            stamp: self.stamp,
            config_version: self.machine.shared_config().version(),
            started: self.machine.last_leader_start(),
            events,
        });
    }

    /// Shows the events of an entry to the checkers. Returns how much of its work limit they used.
    fn on_machine_events(
        &mut self,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) -> usize {
        // The machine reports a transferred grant after the grant of its new holder.
        for event in events {
            if let Event::Answered {
                answer: Answer::Transferred { to, .. },
                ..
            } = event
            {
                self.queue_order.on_transferred(*to);
            }
        }
        let slot = self.applied_slot().next();
        let mut spent = 0;
        for of_command in events.split_inclusive(|it| matches!(it, Event::Answered { .. })) {
            self.read_ahead_for_taints(of_command, commands, marks);
            for event in adoption::in_order_of_grants(of_command, commands) {
                spent += self.event_budget_cost(event);
                self.check_zone_open(event, commands, errors, marks);
                self.track_limit_or_item_event(event, marks);
                self.bookings.on_event(event, errors, marks);
                self.on_machine_event(slot, event, commands, beliefs, errors, marks);
            }
            self.check_granted_devices_match(errors);
        }
        spent
    }

    fn on_machine_event(
        &mut self,
        slot: Slot,
        event: &Event,
        commands: &BTreeMap<CommandId, Command>,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let stamp = self.stamp;
        self.offers
            .on_event(slot, stamp, event, commands, errors, marks);
        match event {
            Event::Answered { command_id, answer } => {
                let Some(command) = commands.get(command_id) else {
                    errors.record(
                        "an answer belongs to a command of its entry",
                        format!("{command_id:?}"),
                    );
                    return;
                };
                let case = AnsweredCommand {
                    stamp,
                    command,
                    answer,
                };
                self.on_answered(&case, beliefs, errors, marks);
            }
            Event::Offered { ticket } => self.queue_order.on_served(*ticket, errors),
            Event::PassedOver { ticket } => {
                marks.hit(Mark::PassedOver);
                self.queue_order.on_waiter_disconnected(*ticket);
            }
            Event::Ended { ticket, answer } => {
                self.on_ticket_ended(*ticket, answer, beliefs, errors, marks);
            }
            Event::Lost {
                zone,
                keys,
                fence,
                loss: Loss::Forced(_),
                ..
            } => {
                beliefs.on_forced(*zone, *fence, slot);
                self.on_forced_end(*zone, keys, *fence, errors);
            }
            Event::Lost { zone, fence, .. } => {
                marks.hit_if(self.locks.is_revoked(*zone, *fence), Mark::LostAfterAll);
                self.locks.on_grant_lost(*zone, *fence, stamp, errors);
                self.lease_ends.on_ended(*zone, *fence);
                marks.hit(Mark::LeaseExpired);
                errors.check(
                    !beliefs.is_relied_on(errors.now, *zone, *fence),
                    "nothing ends while its holder relies on it",
                    || format!("fence {fence} was lost at slot {slot}"),
                );
            }
            Event::Revoked {
                zone, fence, until, ..
            } => {
                marks.hit(Mark::WantedBack);
                self.on_revoked(*zone, *fence, *until, errors);
            }
            Event::SessionExpired { session } => {
                self.locks.on_session_expired(*session, stamp, errors);
                marks.hit(Mark::SessionExpired);
            }
            Event::SessionKilled { session, .. } => {
                self.on_session_killed(slot, *session, beliefs, errors);
            }
        }
    }

    fn record_answer(
        &mut self,
        case: &AnsweredCommand<'_>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let command = case.command;
        let answer = case.answer;
        let stamp = case.stamp;
        self.check_effect_allowed(case, errors);
        self.record_past_refusal(command, answer, marks);
        self.check_key_reuse(command, answer, errors, marks);
        self.dedup.on_answer(command, answer, stamp, errors);
        let level = self.level();
        self.locks.on_answer(command, answer, stamp, level, errors);
        if let Answer::Released {
            fence,
            already,
            entered,
        } = *answer
        {
            let all = !matches!(command.operation, Operation::Release { all: false, .. });
            if let Operation::ReleaseAtLeast { at_least_ms, .. } = command.operation {
                let is_closed =
                    self.locks
                        .begin_min_hold_time(command.zone, fence, at_least_ms, stamp);
                marks.hit_if(is_closed, Mark::MinHoldTime);
                self.past.minimum_times.extend(is_closed.then_some(fence));
            }
            self.locks
                .on_released(command.zone, fence, already, entered, all, errors);
            self.lease_ends.on_ended(command.zone, fence);
        } else if let Answer::Transferred { fence, .. } = *answer {
            self.locks
                .on_released(command.zone, fence, false, 0, true, errors);
            self.lease_ends.on_ended(command.zone, fence);
        } else if let Answer::Renewed {
            fence,
            ttl_ms,
            remaining_ms,
            ..
        } = *answer
        {
            let left_ms = remaining_ms.unwrap_or(ttl_ms);
            self.lease_ends
                .on_lease_set(command.zone, fence, left_ms, errors);
            if matches!(command.operation, Operation::Unheard(_)) {
                self.check_undone_grant_has_no_owner(command.zone, fence, errors);
            }
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each answer")]
    fn on_answered(
        &mut self,
        case: &AnsweredCommand<'_>,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let command = case.command;
        if self.dedup.is_replayed_answer(command, case.answer, errors) {
            return;
        }
        self.record_answer(case, errors, marks);
        match (case.answer, &command.operation) {
            (Answer::Granted(grant), _) if grant.replayed => {
                marks.hit(Mark::GrantReplayed);
                self.on_grant_replayed(grant, errors);
            }
            (Answer::Granted(grant), Operation::Acquire(_)) if self.is_live_grant(grant) => {
                marks.hit(Mark::Reentered);
                self.on_reentered(command, grant, errors);
            }
            (Answer::Granted(grant), Operation::Acquire(acquire)) => {
                let unmet = self.permits.find_unmet_limit(acquire);
                errors.check(unmet.is_none(), "a required limit applies", || {
                    format!("{command:?}")
                });
                let got = narrow_to_grant(acquire, grant);
                self.queue_order
                    .on_granted_at_once(command.zone, &got, case.stamp, errors);
                marks.hit_if(grant.parts.count() > 1, Mark::ClaimOfMany);
                self.on_request_granted(command, &[], grant, errors, marks);
                self.on_granted(grant, true, beliefs, errors);
            }
            (Answer::Granted(grant), Operation::Adopt { fence, .. }) => {
                marks.hit(Mark::Adopted);
                self.on_adopted(*fence, grant, beliefs, errors);
            }
            (
                Answer::Queued { ticket, .. } | Answer::BookingQueued { ticket, .. },
                Operation::Acquire(acquire),
            ) => {
                self.on_queued(command, acquire, *ticket, errors, marks);
            }
            (
                Answer::Converted { .. } | Answer::Granted(_) | Answer::Queued { .. },
                Operation::Convert(convert),
            ) => self.on_converted(convert, case, beliefs, errors, marks),
            (
                Answer::Cancelled { .. } | Answer::Released { .. },
                Operation::CancelBooking { .. },
            ) => {
                self.check_cancelled_booking(command, case.answer, errors, marks);
            }
            (Answer::Cancelled { ticket }, _) => self.queue_order.on_ticket_ended(*ticket),
            (Answer::KeptAlive { .. }, Operation::Detach { .. }) => marks.hit(Mark::Detached),
            (Answer::Transferred { fence, .. }, _) => {
                self.check_release_proof(case, *fence, beliefs, errors);
            }
            (Answer::Released { fence, entered, .. }, _) => {
                marks.hit_if(*entered > 0, Mark::LeftOnce);
                self.check_release_proof(case, *fence, beliefs, errors);
            }
            (Answer::Refused(refusal @ Refusal::Quota { .. }), _) => {
                self.on_refused(command, refusal, errors, marks);
            }
            (_, Operation::Configure(configure)) => {
                self.on_configure_answered(configure, case, errors, marks);
            }
            (Answer::Refused(refusal), _) => self.on_refused(command, refusal, errors, marks),
            (
                Answer::Granted(_)
                | Answer::Queued { .. }
                | Answer::Offered { .. }
                | Answer::Renewed { .. }
                | Answer::SessionOpened { .. }
                | Answer::KeptAlive { .. }
                | Answer::Converted { .. }
                | Answer::Configured { .. }
                | Answer::SessionClosed { .. },
                _,
            ) => {}
            _ if self.on_limit_or_item_answered(case, beliefs, errors, marks) => {}
            _ => self.on_lock_update_answered(case, errors, marks),
        }
    }

    fn on_grant_replayed(&mut self, grant: &Grant, errors: &mut Violations) {
        self.locks.on_grant_replayed(grant);
        let stands = self.locks.live_grant(grant.zone, grant.fence);
        let stands = stands.is_some_and(|live| live.entered == grant.entered);
        errors.check(stands, "a replayed grant still stands", || {
            format!("fence {}", grant.fence)
        });
    }

    /// Checks a release: the client had the proof, or the server released a grant that no client was told of.
    fn check_release_proof(
        &self,
        case: &AnsweredCommand<'_>,
        fence: Fence,
        beliefs: &LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        if matches!(case.answer, Answer::Released { already: true, .. }) {
            return;
        }
        let grant_id = (case.command.zone, fence);
        // A server releases grants that no client was told of.
        let undelivered = self.returnable.contains_key(&grant_id)
            && !beliefs.is_relied_on(errors.now, case.command.zone, fence);
        let proved = self.released.contains_key(&grant_id);
        if !proved {
            self.check_undone_grant_has_no_owner(case.command.zone, fence, errors);
        }
        errors.check(
            proved || undelivered,
            "only a client with the proof releases",
            || format!("fence {fence} was released, and its holder never asked"),
        );
    }

    /// A claim or a waiting conversion got a new grant.
    fn on_request_granted(
        &mut self,
        command: &Command,
        queued_candidates: &[Part],
        grant: &Grant,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        if let Operation::Acquire(acquire) = &command.operation {
            // With a selector, the permission counts for the devices of the grant. A claim for any that
            // has waited no longer names the locks that its owner held at its arrival.
            let mut remaining = acquire.clone();
            if acquire.pool.is_some() {
                remaining = narrow_to_grant(acquire, grant);
            } else if let Ok(parts) = LockSet::new(queued_candidates.to_vec()) {
                remaining.parts = parts;
            }
            let remaining = Command {
                operation: Operation::Acquire(remaining),
                ..command.clone()
            };
            self.rights
                .check_claim_still_allowed(self.stamp, &remaining, errors);
            self.on_devices_granted(acquire, grant, marks);
            self.bookings.on_granted(command, grant, errors);
            self.check_grant_tolerates_taints(acquire, grant, errors);
            self.record_pool_coverage(command, acquire, marks);
            self.past.on_granted(grant.fence, &command.principal);
        }
        record_mode_coverage(&grant.parts, marks);
        self.owners.on_granted(command, grant);
        self.track_returnable_grant(command, grant);
    }

    fn on_granted(
        &mut self,
        grant: &Grant,
        at_once: bool,
        beliefs: &LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        self.locks.on_grant(grant, self.stamp, at_once, errors);
        if let Some(ms) = replies::grants_match_claims::grant_ttl_ms(grant) {
            self.lease_ends
                .on_lease_set(grant.zone, grant.fence, ms, errors);
        }
        beliefs.on_granted(errors.now, grant, errors);
    }

    /// A holder that has the proof asks to release its grant.
    pub fn on_release_requested(&mut self, now: Nanos, zone: ZoneId, fence: Fence) {
        self.released.entry((zone, fence)).or_insert(now);
    }
}
