//! The records of closed locks. While a closure lasts, queries get the record that its end would have.

use super::taint_origins::{TaintOrigin, filter_pairs};
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ZoneId};
use crate::base::time::TimeOfDay;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, GrantState, LockMetadata};
use crate::protocol::closure::{ClosureKind, RecordedClosure};
use crate::protocol::history_record::{HistoryEvent, HistoryRecord};

impl Machine {
    /// Records the end of a lock delay or a minimum time.
    pub(in crate::machine) fn record_closure_by_grant(&mut self, at: Ref<Grant>) {
        self.with_history_recorder(|machine, recorder| {
            let grant = machine.grants.at(at);
            let keys = machine.visible_grant_lock_keys(grant);
            for record in keys.filter_map(|key| machine.closure_by_grant(grant, key)) {
                recorder.push(grant.zone, machine, || Some(record));
            }
        });
    }

    /// `None` unless the grant keeps its locks closed without a holder.
    pub(super) fn closure_by_grant<'a>(
        &'a self,
        grant: &'a Grant,
        lock: &'a [u8],
    ) -> Option<HistoryRecord<'a>> {
        let GrantState::Lost { closure, .. } = grant.state else {
            return None;
        };
        let event = HistoryEvent::Closed(RecordedClosure {
            kind: closure?,
            fence: grant.fence,
            began: self.start_time_of_day(grant.since)?,
        });
        Some(HistoryRecord {
            lock,
            holder: grant.holder(),
            user: self.user_name(grant.user),
            ..self.new_history_record(event)?
        })
    }

    /// Records the end of the taints that the `new` data of a lock lacks, before it is stored.
    pub(in crate::machine) fn record_removed_taints(&mut self, new: &LockMetadata) {
        if self.level < Level::VERSION_0_4 {
            return;
        }
        self.with_history_recorder(|machine, recorder| {
            machine.visit_taint_closures(new.zone, &new.key, |record| {
                let reason = &filter_pairs(record.reason, |pair| !pair.is_in_key(&new.taints));
                if !reason.is_empty() {
                    recorder.push(new.zone, machine, || {
                        Some(HistoryRecord { reason, ..record })
                    });
                }
            });
        });
    }

    /// Calls `visit` for the taints of each origin on a lock or a prefix.
    pub(crate) fn visit_taint_closures(
        &self,
        zone: ZoneId,
        key: &[u8],
        visit: impl FnMut(HistoryRecord<'_>),
    ) {
        let Some(data) = self.metadata.get(zone, key) else {
            return;
        };
        let older = data.taints_without_origin();
        let origins = data.taint_origins.iter();
        let records =
            origins.filter_map(|origin| self.closure_by_taints(key, &origin.taints, Some(origin)));
        let of_older = self.closure_by_taints(key, &older, None);
        records
            .chain(of_older.filter(|_| !older.is_empty()))
            .for_each(visit);
    }

    /// The keys of the prefixes that have taints.
    pub(crate) fn tainted_prefix_keys(&self, zone: ZoneId) -> impl Iterator<Item = &[u8]> {
        self.metadata
            .tainted_prefixes_in(zone)
            .map(|metadata| &*metadata.key)
    }

    fn closure_by_taints<'a>(
        &self,
        lock: &'a [u8],
        taints: &'a [u8],
        origin: Option<&'a TaintOrigin>,
    ) -> Option<HistoryRecord<'a>> {
        let event = HistoryEvent::Closed(RecordedClosure {
            kind: ClosureKind::Taint,
            fence: Fence::default(),
            began: origin.map_or(Some(TimeOfDay::ZERO), |origin| {
                self.start_time_of_day(origin.since)
            })?,
        });
        Some(HistoryRecord {
            lock,
            user: origin.map_or(&[], |origin| &origin.user),
            reason: taints,
            ..self.new_history_record(event)?
        })
    }
}
