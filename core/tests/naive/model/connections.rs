//! Sessions that end with their client's connections.

use super::{MS, Nanos, Session, Zone};
use tenure_core::base::ids::SessionId;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::CommandId;

/// The last report of a server about a session's client.
#[derive(Clone)]
pub(super) struct Report {
    command_id: CommandId,
    /// Until when this report keeps the session alive.
    until: Nanos,
}

impl Zone {
    pub(super) fn keep_alive(
        &mut self,
        id: SessionId,
        command_id: CommandId,
        now: Nanos,
    ) -> Answer {
        let floor = self.floor;
        let mut all = self.sessions.iter_mut();
        let Some(session) = all.find(|session| session.id == id) else {
            return Answer::Refused(self.session_gone_refusal(id));
        };
        session.on_keep_alive(command_id, now, floor);
        // The answer leaves out the extra time after a change of leader, as with a lease.
        let (until, taken) = (session.alive_until(), session.taken.clone());
        Answer::KeptAlive {
            session: id,
            ttl_ms: until.saturating_sub(now) / MS,
            taken: self.taken_reports(&taken, now),
        }
    }

    /// Records that a server lost the client's last connection. The client then learns neither what
    /// was taken from it, nor which operator ended its session.
    pub(super) fn detach(&mut self, id: SessionId, command_id: CommandId, now: Nanos) -> Answer {
        let floor = self.floor;
        let mut all = self.sessions.iter_mut();
        let Some(session) = all.find(|session| session.id == id) else {
            return Answer::Refused(Refusal::SessionGone);
        };
        session.on_detach(command_id, now, floor);
        Answer::KeptAlive {
            session: id,
            ttl_ms: (session.until - now) / MS,
            taken: Vec::new(),
        }
    }
}

impl Session {
    /// Records that this server opened the session, or kept it alive.
    pub(super) fn on_keep_alive(&mut self, command_id: CommandId, now: Nanos, floor: Nanos) {
        // Without a grace only the last report counts, whichever server sent it.
        if self.grace_ms.is_none() {
            self.reports.clear();
        }
        let until = now + self.ttl_ms * MS;
        self.record_report(Report { command_id, until }, floor);
    }

    /// Records that a server lost the client. A server that did not have the client changes
    /// nothing.
    fn on_detach(&mut self, command_id: CommandId, now: Nanos, floor: Nanos) {
        let mut reports = self.reports.iter();
        let before = reports.find(|report| report.command_id.node == command_id.node);
        let before = before.map_or(0, |report| report.until);
        if let Some(grace_ms) = self.grace_ms {
            let until = before.min(now + grace_ms * MS);
            self.record_report(Report { command_id, until }, floor);
        }
    }

    /// Records a report. The last one of each server counts, even if others come later.
    fn record_report(&mut self, report: Report, floor: Nanos) {
        let same = |one: &Report| one.command_id.node == report.command_id.node;
        if !self
            .reports
            .iter()
            .any(|one| same(one) && one.command_id > report.command_id)
        {
            self.reports.retain(|one| !same(one));
            self.reports.push(report);
        }
        self.until = self.alive_until().max(floor);
    }

    fn alive_until(&self) -> Nanos {
        let ends = self.reports.iter().map(|report| report.until);
        ends.max().expect("its opening keeps it alive")
    }
}
