//! The events of a zone's locks, in the order of the log, as far back as there is room.
//!
//! Each server records them by itself from the entries that it applies, and they are not part of
//! snapshots. Two servers may remember a different number of events, but never different ones. The
//! only exception, below the fourth level, is the name of an operator who ended a session before the
//! snapshot that one of them began with. A [`EventId`] means the same on all servers.

use crate::base::collections::record_table::Ref;
use crate::base::collections::record_visit_counter::VisitCounter;
use crate::base::ids::{Slot, ZoneId};
use crate::base::limits::{
    CLAIM_KEYS_MAX, HISTORY_BYTES_MAX, HISTORY_PAGE_BYTES, PACE_GRANTS, REASON_BYTES_MAX,
};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Lock, Ticket};
use crate::machine::view::history::explanation::Explanation;
use crate::machine::view::history::recorder::HistoryRecorder;
use crate::protocol::claim_outcome::{EventDetails, Outcome};
use crate::protocol::command::{Cause, Command, Mode, Write};
use crate::protocol::history_record::{Claim, HistoryRecord};
use crate::protocol::key::{Key, is_limit_counter};
use crate::protocol::lock_event::{EventId, LockEventKind};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;
pub(crate) use search::EventSearch;

mod search;

const _: () = assert!(HISTORY_PAGE_BYTES < 1 << 16, "an offset has 16 bits");

/// An event of one lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockEvent {
    /// The position of the event in the log.
    pub moment: EventId,
    /// The agreed time of the event.
    pub stamp: ClusterTime,
    /// The lock.
    pub key: Key,
    /// The kind of the event.
    pub what: LockEventKind,
    /// The claim that the event is about. For written data it is the grant that wrote, or fence
    /// zero.
    pub claim: Claim,
    /// The claim's mode.
    pub mode: Mode,
    /// After a loss, the lock delay in milliseconds.
    pub delay_ms: u64,
    /// The name of the holder or waiter.
    pub holder: Bytes,
    /// The operator's name and reason, if an operator caused the event. If a worker released an item
    /// whose attempt failed, only the reason.
    pub cause: Option<Cause>,
}

/// The events that a server remembers of some locks.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct EventPage {
    /// The events, in the order of the log.
    pub transitions: Vec<LockEvent>,
    /// The position to continue from. A client that asks for later events misses none.
    pub upto: EventId,
    /// Whether events may be missing between the requested position, or the beginning, and the
    /// first event. The server may have forgotten them. Or they are of a kind that the client's
    /// version does not know.
    pub is_cut: bool,
}

/// The user and the owner of an event's claim. Each is empty if there is none, or if the server is older
/// than version 0.4.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Claimant {
    /// The authenticated user. For written data, the one who wrote.
    pub user: Bytes,
    /// The owner that the claim named.
    pub owner: Bytes,
}

/// An [`EventPage`] with the [`Claimant`] of each event.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct DetailedEventPage {
    page: EventPage,
    claimants: Vec<Claimant>,
}

impl DetailedEventPage {
    /// `claimants` are in the order of the events. Missing ones are empty.
    pub fn new(page: EventPage, mut claimants: Vec<Claimant>) -> Self {
        claimants.resize_with(page.transitions.len(), Claimant::default);
        Self { page, claimants }
    }

    /// The events, in the order of the log.
    pub fn events(&self) -> impl Iterator<Item = (&LockEvent, &Claimant)> {
        self.page.transitions.iter().zip(&self.claimants)
    }

    /// The page without its claimants.
    pub fn into_page(self) -> EventPage {
        self.page
    }
}

impl core::ops::Deref for DetailedEventPage {
    type Target = EventPage;

    fn deref(&self) -> &EventPage {
        &self.page
    }
}

/// An event without its texts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventHeader {
    pub(crate) id: EventId,
    stamp: ClusterTime,
    kind: LockEventKind,
    claim: Claim,
    mode: Mode,
    delay_ms: u16,
    /// The position of its texts: the page, and the offset in it.
    page: usize,
    offset: u16,
    /// The lengths of the key, the holder, the operator's name, the reason, the user and the owner.
    lens: [u16; 6],
}

/// The events of one zone. Adding one allocates memory only when it starts a new page.
#[derive(Debug, Default)]
pub(crate) struct ZoneEventLog {
    headers: VecDeque<EventHeader>,
    /// The texts, in the same order.
    pages: VecDeque<Vec<u8>>,
    first_page: usize,
    last_evicted: EventId,
    /// The number of recorded events, including forgotten ones.
    recorded: u64,
    visits: VisitCounter,
}

/// The events of all zones. The zones have equal shares of the room, so none makes another one
/// forget.
#[derive(Debug, Default)]
pub(in crate::machine) struct ZoneEventLogs {
    by_zone: BTreeMap<ZoneId, ZoneEventLog>,
    /// Events up to here are unknown.
    since: EventId,
    /// The number of recorded events in all zones.
    recorded: u64,
}

impl EventHeader {
    pub(crate) fn text_len(&self) -> usize {
        self.lens.iter().map(|len| usize::from(*len)).sum()
    }
}

impl ZoneEventLogs {
    /// An empty record for a machine that was restored at this slot.
    pub(in crate::machine) const fn starting_at(slot: Slot) -> Self {
        Self {
            by_zone: BTreeMap::new(),
            since: EventId::end_of(slot),
            recorded: 0,
        }
    }

    pub(in crate::machine) fn event_visit_count(&self) -> u64 {
        let read = self.by_zone.values().map(|history| history.visits.get());
        self.recorded + read.sum::<u64>()
    }

    pub(in crate::machine) fn remove_zone(&mut self, zone: ZoneId) {
        // The count of visits must not fall.
        self.recorded += self.by_zone.remove(&zone).map_or(0, |log| log.visits.get());
    }

    /// Limits a zone to its share of the room. That is at least two pages, so that not everything
    /// is forgotten at once.
    fn trim(&mut self, zone: ZoneId, most: usize) {
        let parts = self.by_zone.len().max(1);
        let pages = HISTORY_BYTES_MAX / HISTORY_PAGE_BYTES / parts;
        if let Some(history) = self.by_zone.get_mut(&zone) {
            history.trim((most / parts).max(1), pages.max(2));
        }
    }
}

impl ZoneEventLog {
    pub(crate) const fn last_evicted_event(&self) -> EventId {
        self.last_evicted
    }

    pub(crate) fn events_after(
        &self,
        moment: EventId,
    ) -> impl DoubleEndedIterator<Item = &EventHeader> {
        let first = self.headers.partition_point(|head| head.id <= moment);
        self.headers.range(first..)
    }

    /// The average time between the last grants of a lock, and the time of the latest one. It
    /// checks at most `scan_max` events.
    pub(crate) fn average_grant_interval(
        &self,
        key: &[u8],
        scan_max: usize,
    ) -> Option<(Duration, ClusterTime)> {
        let last = self.headers.iter().rev().take(scan_max);
        let last = last.inspect(|_| self.visits.add(1));
        let granted = last
            .filter(|head| head.kind == LockEventKind::Granted && self.event_lock_key(head) == key);
        let mut granted = granted.map(|head| head.stamp).take(PACE_GRANTS);
        let newest = granted.next()?;
        let mut count = 0;
        let mut oldest = newest;
        for stamp in granted {
            (count, oldest) = (count + 1, stamp);
        }
        // Readers that got the lock together give no information.
        (newest > oldest).then(|| (newest.since(oldest) / count, newest))
    }

    /// The key of an event's lock, in canonical bytes.
    pub(crate) fn event_lock_key(&self, head: &EventHeader) -> &[u8] {
        let [key, ..] = self.event_texts(head);
        key
    }

    fn event_texts(&self, head: &EventHeader) -> [&[u8]; 6] {
        self.visits.add(1);
        let page = self.pages.get(head.page.wrapping_sub(self.first_page));
        let offset = usize::from(head.offset);
        let mut rest = page.and_then(|page| page.get(offset..)).unwrap_or(&[]);
        head.lens.map(|len| {
            let (text, behind) = rest.split_at_checked(len.into()).unwrap_or((&[], &[]));
            rest = behind;
            text
        })
    }

    /// An event with its texts.
    fn to_event(&self, head: &EventHeader) -> (LockEvent, Claimant) {
        let [key, holder, by, reason, user, owner] = self.event_texts(head);
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let event = LockEvent {
            moment: head.id,
            stamp: head.stamp,
            key: Key::copied(key),
            what: head.kind,
            claim: head.claim,
            mode: head.mode,
            delay_ms: head.delay_ms.into(),
            holder: Bytes::copy_from_slice(holder),
            cause: (!reason.is_empty()).then(|| Cause {
                by: text(by),
                reason: text(reason),
            }),
        };
        let user = Bytes::copy_from_slice(user);
        let owner = Bytes::copy_from_slice(owner);
        (event, Claimant { user, owner })
    }

    /// Adds the event of a claim for one of its locks, and returns its position.
    fn push(
        &mut self,
        event: &ClaimEvent<'_>,
        key: &[u8],
        mode: Mode,
        machine: &Machine,
    ) -> EventId {
        let by = event.cause.map_or("", |cause| &cause.by).as_bytes();
        let reason = event.cause.map_or("", |cause| &cause.reason).as_bytes();
        let texts = [key, event.holder, by, reason, event.user, event.owner];
        self.recorded += 1;
        let last = self
            .headers
            .back()
            .map_or(self.last_evicted, |head| head.id);
        let slot = machine.applied.next();
        let number = if last.slot == slot {
            last.number + 1
        } else {
            1
        };
        let len: usize = texts.iter().map(|text| text.len()).sum();
        let fits = |page: &Vec<u8>| page.len() + len <= HISTORY_PAGE_BYTES;
        if !self.pages.back().is_some_and(fits) {
            // Only the first page grows, since most zones have few events.
            let capacity = self.pages.back().map_or(0, |_| HISTORY_PAGE_BYTES);
            self.pages.push_back(Vec::with_capacity(capacity));
        }
        let page = self.first_page + self.pages.len() - 1;
        let mut at = 0;
        if let Some(text) = self.pages.back_mut() {
            at = text.len();
            texts.iter().for_each(|bytes| text.extend_from_slice(bytes));
        }
        self.headers.push_back(EventHeader {
            id: EventId { slot, number },
            stamp: machine.stamp,
            kind: event.kind,
            claim: event.claim,
            mode,
            delay_ms: event.delay_ms,
            page,
            offset: u16::try_from(at).unwrap_or(u16::MAX),
            lens: texts.map(|text| u16::try_from(text.len()).unwrap_or_default()),
        });
        EventId { slot, number }
    }

    /// Forgets the oldest events beyond `most`, and those whose texts exceed `pages`.
    fn trim(&mut self, most: usize, pages: usize) {
        while self.headers.len() > most || self.pages.len() > pages {
            let Some(head) = self.headers.pop_front() else {
                return;
            };
            self.last_evicted = head.id;
            let first = self.headers.front().map_or(head.page, |head| head.page);
            self.pages.drain(..first - self.first_page);
            self.first_page = first;
        }
    }
}

/// An event of a claim, which is the same for each of its locks.
pub(in crate::machine) struct ClaimEvent<'a> {
    pub(in crate::machine) kind: LockEventKind,
    pub(in crate::machine) claim: Claim,
    pub(in crate::machine) delay_ms: u16,
    /// When the claim began to wait, or the grant to be held.
    pub(in crate::machine) since: ClusterTime,
    pub(in crate::machine) holder: &'a [u8],
    pub(in crate::machine) user: &'a [u8],
    pub(in crate::machine) owner: &'a [u8],
    pub(in crate::machine) cause: Option<&'a Cause>,
    pub(in crate::machine) details: EventDetails,
}

/// Adds events of one zone to those in memory, and to the records for the disk.
struct EventWriter<'a> {
    zone: ZoneId,
    log: &'a mut ZoneEventLog,
    recorder: &'a mut HistoryRecorder,
}

impl EventWriter<'_> {
    fn push(&mut self, event: &ClaimEvent<'_>, key: &[u8], mode: Mode, machine: &Machine) {
        let id = self.log.push(event, key, mode, machine);
        let record = || machine.lock_event_record(id, event, key, mode);
        self.recorder.push(self.zone, machine, record);
    }
}

impl Machine {
    /// Records an event for all locks of a grant.
    pub(in crate::machine) fn record_grant_event(&mut self, at: Ref<Grant>, kind: LockEventKind) {
        let explanation = match kind == LockEventKind::Released {
            true => Self::explain_release(self.grants.at(at)),
            false => Explanation::NONE,
        };
        self.record_explained_grant_event(at, kind, &explanation);
    }

    pub(in crate::machine) fn record_explained_grant_event(
        &mut self,
        at: Ref<Grant>,
        kind: LockEventKind,
        explanation: &Explanation,
    ) {
        self.record_grant_event_filtered(at, kind, explanation, |_| true);
        self.record_hold_time(at, kind);
        if kind == LockEventKind::Freed {
            self.record_closure_by_grant(at);
        }
    }

    /// Records an event for some locks of a grant.
    pub(in crate::machine) fn record_grant_event_filtered(
        &mut self,
        at: Ref<Grant>,
        kind: LockEventKind,
        explanation: &Explanation,
        which: impl Fn(Ref<Lock>) -> bool,
    ) {
        let zone = self.grants.at(at).zone;
        self.append_to_zone_event_log(zone, |machine, history| {
            let grant = machine.grants.at(at);
            let is_lost = matches!(
                kind,
                LockEventKind::Expired | LockEventKind::Forced | LockEventKind::Killed
            );
            let event = ClaimEvent {
                kind,
                claim: Claim::Grant(grant.fence),
                delay_ms: if is_lost { grant.delay_ms } else { 0 },
                since: match kind == LockEventKind::Granted {
                    true => history.recorder.served_claim_start().unwrap_or(grant.since),
                    false => grant.since,
                },
                holder: machine.holder_name(grant),
                user: machine.user_name(grant.user),
                owner: grant.owner_name(),
                cause: explanation.cause.as_ref(),
                details: EventDetails {
                    attempt: (explanation.details.attempt)
                        .or_else(|| machine.attempt_of_grant(grant)),
                    ..explanation.details
                },
            };
            let holds = machine.grants.holds_of(grant).map(|(_, hold)| hold);
            for hold in holds.filter(|hold| which(hold.lock)) {
                let lock = machine.locks.at(hold.lock);
                // An event for each limit would take most of a claim's time, and of the history.
                if !is_limit_counter(&lock.key) {
                    let mode = machine.locks.mode_of(lock, hold.packed_mode);
                    history.push(&event, &lock.key, mode, machine);
                }
            }
        });
    }

    pub(in crate::machine) fn record_metadata_write_event(
        &mut self,
        command: &Command,
        write: &Write,
    ) {
        self.append_to_zone_event_log(command.zone, |machine, history| {
            let grant = write
                .fence
                .and_then(|fence| machine.grant_by_fence(command.zone, fence));
            let holder = grant.map(|at| machine.holder_name(machine.grants.at(at)));
            let cause = write.taints.as_ref().map(|taints| {
                let mut reason = alloc::format!("taints {taints}");
                reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
                let by = String::from_utf8_lossy(&command.principal).into_owned();
                Cause { by, reason }
            });
            let event = ClaimEvent {
                kind: LockEventKind::Written,
                claim: Claim::Grant(write.fence.unwrap_or_default()),
                delay_ms: 0,
                since: machine.stamp,
                holder: holder.unwrap_or(&command.principal),
                user: &command.principal,
                owner: &[],
                cause: cause.as_ref(),
                details: EventDetails::NONE,
            };
            history.push(&event, write.key.as_bytes(), Mode::Null, machine);
        });
    }

    /// Records the start or the end of a wait, for all its locks. On disk, a wait for a pool has it only
    /// for the devices that it gets, or else for one candidate, whose readers can then see the wait.
    pub(in crate::machine) fn record_ticket_event(
        &mut self,
        at: Ref<Ticket>,
        kind: LockEventKind,
        explanation: &Explanation,
    ) {
        let is_granted = explanation.details.outcome == Some(Outcome::Granted);
        let stored_devices = if is_granted { CLAIM_KEYS_MAX } else { 1 };
        self.append_ticket_events(at, kind, explanation, |_| true, stored_devices);
    }

    /// Records an event for some locks of a waiting claim.
    pub(in crate::machine) fn record_ticket_event_filtered(
        &mut self,
        at: Ref<Ticket>,
        kind: LockEventKind,
        explanation: &Explanation,
        which: impl Fn(Ref<Lock>) -> bool,
    ) {
        self.append_ticket_events(at, kind, explanation, which, 0);
    }

    /// Watches learn of every change of a queue. Of a pool's candidates, only the first `stored_devices` get a
    /// record on disk.
    fn append_ticket_events(
        &mut self,
        at: Ref<Ticket>,
        kind: LockEventKind,
        explanation: &Explanation,
        which: impl Fn(Ref<Lock>) -> bool,
        stored_devices: usize,
    ) {
        let zone = self.tickets.at(at).zone;
        self.append_to_zone_event_log(zone, |machine, history| {
            let ticket = machine.tickets.at(at);
            let event = ClaimEvent {
                kind,
                claim: Claim::Ticket(ticket.id),
                delay_ms: 0,
                since: ticket.since,
                holder: machine.waiter_name(ticket),
                user: machine.waiter_user_name(ticket),
                owner: ticket.owner_name(),
                cause: (explanation.cause.as_ref()).filter(|_| machine.records_outcomes()),
                details: explanation.details,
            };
            let pool = ticket.recorded_pool();
            for (index, (key, mode)) in machine.recorded_locks_of_ticket(ticket, which).enumerate()
            {
                let id = history.log.push(&event, key, mode, machine);
                if pool.is_empty() || index < stored_devices {
                    history.recorder.push(zone, machine, || {
                        let record = machine.lock_event_record(id, &event, key, mode)?;
                        Some(HistoryRecord { pool, ..record })
                    });
                }
            }
        });
    }

    /// The locks for which a waiting claim has events. A claim for a limit or an item has them for the
    /// keys that it named, and another one for those of its queues that `which` selects.
    pub(in crate::machine) fn recorded_locks_of_ticket<'a>(
        &'a self,
        ticket: &'a Ticket,
        which: impl Fn(Ref<Lock>) -> bool,
    ) -> impl Iterator<Item = (&'a [u8], Mode)> {
        let indirect = ticket
            .requested_locks()
            .filter(|requested| requested.indirect().is_some());
        let named = indirect.into_iter().flat_map(|requested| requested.iter());
        let claimed = self.claimed_locks(ticket);
        let claimed = claimed.filter(move |claimed| indirect.is_none() && which(claimed.lock));
        let claimed = claimed.map(|claimed| {
            let lock = self.locks.at(claimed.lock);
            (&*lock.key, self.locks.mode_of(lock, claimed.packed_mode))
        });
        named
            .map(|part| (part.key.as_bytes(), part.mode))
            .chain(claimed)
    }

    fn append_to_zone_event_log(
        &mut self,
        zone: ZoneId,
        append: impl FnOnce(&Self, &mut EventWriter<'_>),
    ) {
        let mut histories = core::mem::take(&mut self.event_logs);
        let forgotten = histories.since;
        let zones = histories.by_zone.len();
        // This is the final size, plus one claim. Growing in the middle of an entry would take
        // milliseconds.
        let capacity = self.limits.history / (zones + 1) + CLAIM_KEYS_MAX;
        let begin = || ZoneEventLog {
            headers: VecDeque::with_capacity(capacity),
            last_evicted: forgotten,
            ..ZoneEventLog::default()
        };
        let history = histories.by_zone.entry(zone).or_insert_with(begin);
        let before = history.recorded;
        let mut recorder = core::mem::take(&mut self.history);
        let mut writer = EventWriter {
            zone,
            log: history,
            recorder: &mut recorder,
        };
        append(self, &mut writer);
        self.history = recorder;
        histories.recorded += history.recorded - before;
        if histories.by_zone.len() > zones {
            // With another zone, each one has a smaller share.
            for zone in histories.by_zone.keys().copied().collect::<Vec<ZoneId>>() {
                histories.trim(zone, self.limits.history);
            }
        } else {
            histories.trim(zone, self.limits.history);
        }
        self.event_logs = histories;
    }

    /// How many events of locks were recorded since this server began to apply the log.
    pub const fn recorded_event_count(&self) -> u64 {
        self.event_logs.recorded
    }

    /// The events of a zone. `None` if there were none, as far as is known.
    pub(crate) fn zone_event_log(&self, zone: ZoneId) -> Option<&ZoneEventLog> {
        self.event_logs.by_zone.get(&zone)
    }

    /// Whether a zone has events after a position, or may have had.
    pub(crate) fn has_lock_events_after(&self, zone: ZoneId, moment: EventId) -> bool {
        let history = self.zone_event_log(zone);
        let last = history.map(|log| log.headers.back().map_or(log.last_evicted, |head| head.id));
        last.unwrap_or(self.event_logs.since) > moment
    }

    pub(crate) fn zone_event_logs(&self) -> impl Iterator<Item = (ZoneId, &ZoneEventLog)> {
        let all = self.event_logs.by_zone.iter();
        all.map(|(zone, history)| (*zone, history))
    }
}
