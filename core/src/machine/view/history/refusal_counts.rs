//! Sums up the requests that a taint, a limit or a gate refuses at once, so that a flood of them cannot
//! fill the history.
//!
//! A zone has the rows of one minute. They are part of the agreed state, so all servers count alike. They
//! become records with the first refusal of another minute. Until then queries read them from the state,
//! so no timer is needed.

use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::REASON_BYTES_MAX;
use crate::base::time::TimeOfDay;
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::protocol::answer::Refusal;
use crate::protocol::closure::{RecordedRefusals, RefusalKind};
use crate::protocol::command::{Acquire, Command};
use crate::protocol::history_record::{HistoryEvent, HistoryRecord};
use crate::protocol::key::Key;
use alloc::boxed::Box;
use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::fmt::Display;

/// The most rows with a lock. One more has all other refusals.
pub(in crate::machine) const REFUSAL_ROWS_MAX: usize = 64;
/// The most rows with the name of a client, which may differ for each request of one user.
const NAMED_ROWS_MAX: usize = 32;
/// The most bytes of the texts of all rows.
const TEXT_BYTES_MAX: usize = 16 << 10;
const MINUTE_MS: u64 = 60_000;

/// Refusals with the same lock, user, client and cause.
#[derive(Clone, Debug)]
pub(in crate::machine) struct RefusalRow {
    pub(in crate::machine) counts: RecordedRefusals,
    pub(in crate::machine) lock: Box<[u8]>,
    pub(in crate::machine) user: Box<[u8]>,
    pub(in crate::machine) holder: Box<[u8]>,
    /// That of the first one.
    pub(in crate::machine) reason: Box<[u8]>,
}

impl RefusalRow {
    fn text_bytes(&self) -> usize {
        self.lock.len() + self.user.len() + self.holder.len() + self.reason.len()
    }

    fn is_like(&self, other: &Self) -> bool {
        let kind = self.counts.kind;
        (kind == other.counts.kind || self.lock.is_empty())
            && kind.distinct_reason(&self.reason) == kind.distinct_reason(&other.reason)
            && self.lock == other.lock
            && self.user == other.user
            && self.holder == other.holder
    }

    /// Adds one refusal, with as many of its texts as there is room for.
    fn add_to(mut self, rows: &mut Vec<Self>) {
        loop {
            if let Some(known) = rows.iter_mut().find(|row| row.is_like(&self)) {
                known.counts.count += 1;
                known.counts.last = self.counts.last;
                return;
            }
            let bytes: usize = rows.iter().chain([&self]).map(Self::text_bytes).sum();
            let rows_max = if self.holder.is_empty() {
                REFUSAL_ROWS_MAX
            } else {
                NAMED_ROWS_MAX
            };
            if self.lock.is_empty() || rows.len() < rows_max && bytes <= TEXT_BYTES_MAX {
                return rows.push(self);
            }
            if self.holder.is_empty() {
                self.lock = Box::default();
                self.user = Box::default();
                self.reason = Box::default();
            }
            self.holder = Box::default();
        }
    }
}

impl Machine {
    /// Counts a new claim under its first tainted lock, or under its pairs for limits.
    pub(in crate::machine) fn count_refused_claim(
        &mut self,
        command: &Command,
        claim: &Acquire,
        from: RequestSource,
        refusal: &Refusal,
    ) {
        let holder = || {
            self.holder_or_session_name(&claim.holder, from.session())
                .into()
        };
        if let Refusal::Limited { limit, .. } = refusal {
            let pairs = &claim.parts.last().key;
            self.count_refusal(
                command,
                RefusalKind::Limited,
                pairs,
                holder(),
                &limit.limit(),
            );
        } else if let Refusal::Tainted { taints } = refusal
            && let Some(part) = (claim.parts.iter())
                .find(|part| self.is_part_tainted(command.zone, part, &claim.tolerates))
        {
            self.count_refusal(command, RefusalKind::Tainted, &part.key, holder(), taints);
        }
    }

    pub(in crate::machine) fn count_refused_pass(
        &mut self,
        command: &Command,
        key: &Key,
        refusal: &Refusal,
    ) {
        if let Refusal::FenceBehind { gate } = refusal {
            self.count_refusal(command, RefusalKind::FenceBehind, key, Box::default(), gate);
        }
    }

    fn count_refusal(
        &mut self,
        command: &Command,
        kind: RefusalKind,
        key: &Key,
        holder: Box<[u8]>,
        reason: &dyn Display,
    ) {
        let is_counted =
            self.level >= Level::VERSION_0_4 && self.shared.retention().keeps_history();
        let Some(now) = self.time_of_day(self.stamp).filter(|_| is_counted) else {
            return;
        };
        self.record_refusals_of_other_minute(command.zone, now);
        let mut reason = reason.to_string();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        let row = RefusalRow {
            counts: RecordedRefusals {
                kind,
                count: 1,
                first: now,
                last: now,
            },
            lock: key.as_bytes().into(),
            user: (*command.principal).into(),
            holder,
            reason: reason.into_bytes().into(),
        };
        if let Some(zone) = self.zones.get_mut(&command.zone) {
            row.add_to(&mut zone.refusals);
        }
    }

    fn record_refusals_of_other_minute(&mut self, zone: ZoneId, now: TimeOfDay) {
        let first = self
            .zones
            .get(&zone)
            .and_then(|state| state.refusals.first());
        if first.is_none_or(|row| {
            row.counts.first.as_millis() / MINUTE_MS == now.as_millis() / MINUTE_MS
        }) {
            return;
        }
        self.with_history_recorder(|machine, recorder| {
            for record in machine.unrecorded_refusals(zone) {
                recorder.push(zone, machine, || Some(record));
            }
        });
        self.zones
            .entry(zone)
            .and_modify(|state| state.refusals.clear());
    }

    /// The rows of a zone as records of the next entry, unless the history is off.
    pub(crate) fn unrecorded_refusals(
        &self,
        zone: ZoneId,
    ) -> impl Iterator<Item = HistoryRecord<'_>> {
        let state = (self.zones.get(&zone)).filter(|_| self.shared.retention().keeps_history());
        state
            .into_iter()
            .flat_map(|state| &state.refusals)
            .filter_map(|row| {
                Some(HistoryRecord {
                    lock: &row.lock,
                    holder: &row.holder,
                    user: &row.user,
                    reason: &row.reason,
                    ..self.new_history_record(HistoryEvent::Refused(row.counts))?
                })
            })
    }
}
