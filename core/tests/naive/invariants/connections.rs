//! Promises about connection locks: a session lasts as long as a server has its client, and at most
//! for its ttl.

use super::{Checked, Ledger, LiveSession, Step, ensure};
use tenure_core::base::ids::SessionId;
use tenure_core::protocol::answer::TakenGrant;
use tenure_core::protocol::command::{Command, CommandId, Operation};

const MS: u64 = 1_000_000;

/// The last report of a server about a client.
pub(super) struct Report {
    command_id: CommandId,
    /// Until when this report keeps the session alive.
    ends: u64,
}

impl LiveSession {
    /// Extends the session after a change of leader.
    pub(super) fn extend_to(&mut self, floor: u64) {
        self.ttl_ends = self.ttl_ends.max(floor);
        self.ends = self.ends.max(floor);
    }

    pub(super) fn on_keep_alive(&mut self, command_id: CommandId, now: u64, floor: u64) {
        self.ttl_ends = now + self.ttl_ms * MS;
        if self.grace_ms.is_none() {
            self.reports.clear();
        }
        let ends = self.ttl_ends;
        self.record_report(Report { command_id, ends }, floor);
    }

    fn on_detach(&mut self, command_id: CommandId, now: u64, floor: u64) {
        let held_up = self
            .reports
            .iter()
            .find(|report| report.command_id.node == command_id.node);
        let held_up = held_up.map_or(0, |report| report.ends);
        if let Some(grace_ms) = self.grace_ms {
            let ends = held_up.min(now + grace_ms * MS);
            self.record_report(Report { command_id, ends }, floor);
        }
    }

    /// Records a report. A late one changes nothing.
    fn record_report(&mut self, report: Report, floor: u64) {
        let mut reports = self.reports.iter_mut();
        match reports.find(|one| one.command_id.node == report.command_id.node) {
            Some(last) if last.command_id > report.command_id => {}
            Some(last) => *last = report,
            None => self.reports.push(report),
        }
        self.ends = self.alive_until().max(floor);
    }

    /// Until when the client counts as alive, by what the servers know.
    fn alive_until(&self) -> u64 {
        let ends = self.reports.iter().map(|report| report.ends);
        ends.max().unwrap_or(0)
    }
}

impl Ledger {
    /// Records a server's report that it has or lost the client. Checks the remaining time in the
    /// answer.
    pub(super) fn on_connection_report(
        &mut self,
        command: &Command,
        id: SessionId,
        ttl_ms: u64,
        taken: &[TakenGrant],
    ) -> Checked {
        let (now, floor) = (self.now, self.grace_floor());
        let mut all = self.sessions.iter_mut();
        let Some(alive) = all.find(|one| one.id == id) else {
            return ensure(false, "only a living session is kept alive", || {
                format!("{id}")
            });
        };
        let lost = matches!(command.operation, Operation::Detach { .. });
        let reported_end = if lost {
            alive.on_detach(command.command_id, now, floor);
            alive.ends
        } else {
            alive.on_keep_alive(command.command_id, now, floor);
            alive.alive_until()
        };
        let (ends, left) = (alive.ends, reported_end.saturating_sub(now) / MS);
        ensure(
            left == ttl_ms,
            "a session lives as long as a server holds it up",
            || format!("{command:?}: {ttl_ms} ms, and not {left}"),
        )?;
        if !lost {
            return self.check_taken_reported(command.zone, id, taken);
        }
        self.cap_validity(id, ends);
        ensure(
            taken.is_empty(),
            "a disconnected session is told nothing",
            || format!("{command:?}: {taken:?}"),
        )
    }

    /// Checks that no session outlives its ttl after the last keep-alive, or the last server that
    /// has its client.
    pub(super) fn check_session_expiry(&self, step: &Step<'_>) -> Checked {
        let over = |one: &&LiveSession| one.ttl_ends <= self.now || one.ends <= self.now;
        let late = self.sessions.iter().find(over);
        ensure(
            late.is_none() || !step.settled,
            "no session ends late",
            || format!("{:?}", late.map(|one| one.id)),
        )
    }
}
