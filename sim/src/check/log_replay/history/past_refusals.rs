//! The requests that a taint, a limit or a gate refused at once, and whether servers count the same.

use super::{AskedPeriod, LogReplay, Selection};
use crate::check::Violations;
use crate::check::dedup::{RequestIdentity, request_identity};
use crate::run::coverage::{Mark, Marks};
use crate::workload::ZONE;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use tenure_core::base::ids::Slot;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::closure::RefusalKind;
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_history::{Period, Refusals};

/// A minute has room for this many groups, whatever names the clients have.
const GROUPS_KEPT: usize = 32;

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Group {
    lock: Key,
    user: Bytes,
    kind: RefusalKind,
    /// Empty for a gate.
    reason: Bytes,
}

#[derive(Debug, Default)]
pub(super) struct PastRefusals {
    all: Vec<(Slot, Group)>,
    /// The requests that were counted or have waited. A further refusal of them comes from memory.
    decided: BTreeSet<RequestIdentity>,
}

impl LogReplay {
    pub(in crate::check::log_replay) fn record_past_refusal(
        &mut self,
        command: &Command,
        answer: &Answer,
        marks: &mut Marks,
    ) {
        if !self.entry_times.is_enabled || command.zone != ZONE {
            return;
        }
        let request = request_identity(command);
        if matches!(answer, Answer::Queued { .. } | Answer::Offered { .. }) {
            self.past.refusals.decided.insert(request);
        } else if let Answer::Refused(refusal) = answer
            && let Some(group) = self.refusal_group(command, refusal)
        {
            let is_first = self.past.refusals.decided.insert(request);
            marks.hit_if(!is_first, Mark::HistoryRefusalRepeated);
            let slot = self.applied_slot().next();
            self.past
                .refusals
                .all
                .extend(is_first.then_some((slot, group)));
        }
    }

    fn refusal_group(&self, command: &Command, refusal: &Refusal) -> Option<Group> {
        let group = |lock: &Key, kind, reason: String| Group {
            reason: reason.into(),
            lock: lock.clone(),
            user: command.principal.clone(),
            kind,
        };
        match (refusal, &command.operation) {
            (Refusal::Tainted { taints }, Operation::Acquire(claim)) => {
                let mut locks = claim.parts.iter().map(|it| &it.key);
                let first = locks.find(|it| !self.taints.admit(ZONE, it, &claim.tolerates))?;
                Some(group(first, RefusalKind::Tainted, taints.to_string()))
            }
            (Refusal::Limited { limit, .. }, Operation::Acquire(claim)) => Some(group(
                &claim.parts.indirect()?.key,
                RefusalKind::Limited,
                limit.limit().into(),
            )),
            (Refusal::FenceBehind { .. }, Operation::Pass { key, .. }) => {
                Some(group(key, RefusalKind::FenceBehind, String::new()))
            }
            _ => None,
        }
    }

    fn count_refusals(
        &self,
        selection: &Selection,
        period: Period,
        through: Slot,
    ) -> BTreeMap<Group, u64> {
        let mut counts = BTreeMap::new();
        for (slot, group) in &self.past.refusals.all {
            let is_within = (period.from..=period.to).contains(&self.entry_times.time_of(*slot));
            if *slot <= through && is_within && selection.contains(&group.lock) {
                *counts.entry(group.clone()).or_default() += 1;
            }
        }
        counts
    }

    /// A server has counted the refusals of a whole minute, up to one of these `slots`.
    pub fn check_past_refusals(
        &self,
        asked: &AskedPeriod,
        slots: RangeInclusive<Slot>,
        told: &Refusals,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let least = self.count_refusals(&asked.selection, asked.period, *slots.start());
        let most = self.count_refusals(&asked.selection, asked.period, *slots.end());
        let mut counts = BTreeMap::new();
        for row in &told.groups {
            let kind = row.counts.kind;
            marks.hit(match kind {
                RefusalKind::Tainted => Mark::HistoryTaintRefusal,
                RefusalKind::Limited => Mark::HistoryLimitRefusal,
                RefusalKind::FenceBehind => Mark::HistoryGateRefusal,
            });
            let group = Group {
                lock: row.lock.clone(),
                user: row.user.clone(),
                reason: if kind == RefusalKind::FenceBehind {
                    Bytes::new()
                } else {
                    row.reason.clone()
                },
                kind,
            };
            counts.insert(group, row.counts.count);
        }
        let describe = || {
            format!(
                "{asked:?}, {slots:?}: told {} in {counts:?}, the log has {least:?}",
                told.count
            )
        };
        let adds_none = is_part_of(&counts, &most) && told.count <= most.values().sum::<u64>();
        errors.check(
            adds_none,
            "the history counts only the log's refusals",
            describe,
        );

        let has_total = told.count >= least.values().sum::<u64>();
        let lacks_none = if told.is_partial {
            marks.hit(Mark::HistoryRefusalFlood);
            let of_zone = self.count_refusals(&Selection::Zone, asked.period, *slots.end());
            of_zone.len() > GROUPS_KEPT
                && (has_total || !matches!(asked.selection, Selection::Zone))
        } else {
            has_total && is_part_of(&least, &counts)
        };
        errors.check(
            lacks_none || !asked.is_complete,
            "a complete history counts all refusals",
            describe,
        );
    }
}

fn is_part_of(part: &BTreeMap<Group, u64>, whole: &BTreeMap<Group, u64>) -> bool {
    part.iter()
        .all(|(group, count)| whole.get(group) >= Some(count))
}
