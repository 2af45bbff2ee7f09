//! Revocation of a grant: it gets an end that no renewal moves, and can't get more meanwhile.

use super::{Grant, MS, Nanos, Zone, ids};
use tenure_core::base::ids::Fence;
use tenure_core::base::time::ClusterTime;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event, Refusal, Table, TakenGrant};
use tenure_core::protocol::command::{Force, Lifetime};

impl Zone {
    /// Revokes a grant. The holder keeps it for the time that the operator gives, or longer if it
    /// may believe in it for longer.
    pub(super) fn revoke(
        &mut self,
        grant: &Grant,
        force: &Force,
        after_ms: u64,
        now: Nanos,
        limits: &Limits,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let fence = grant.fence;
        // The holder of a static lock sends no renewals, so it would not learn of the revocation,
        // even if the lock has an end.
        let valid_until = self
            .end_of(grant)
            .filter(|_| grant.life != Lifetime::Static);
        let Some(valid_until) = valid_until else {
            return Answer::Refused(Refusal::NotLeased);
        };
        if let Some(refusal) = self.record_taken(grant, limits) {
            return Answer::Refused(refusal);
        }
        let end = valid_until.max(now + after_ms * MS);
        // A repeated revocation never extends the time.
        let end = grant.revoked.map_or(end, |before| before.min(end));
        let mut all = self.grants.iter_mut();
        let revoked = all.find(|one| one.fence == fence).expect("it stands");
        revoked.revoked = Some(end);
        // A lease without renewals ends as before. A grant that lives with a session gets an end of
        // its own.
        if revoked.session.is_some() {
            revoked.until = Some(end.max(self.floor));
        }
        let remaining_ms = end.saturating_sub(now) / MS;
        emitted.push(Event::Revoked {
            zone: self.id,
            keys: grant.parts.iter().map(|part| part.key.clone()).collect(),
            fence,
            until: ClusterTime::from_nanos(end),
            cause: force.cause.clone(),
        });
        let converts = self
            .tickets
            .iter()
            .filter(|ticket| ticket.converts == Some(fence));
        for id in ids(converts, |ticket| ticket.id) {
            self.end_ticket(id, Answer::Refused(Refusal::Revoked), now, emitted);
        }
        Answer::Forced {
            fence,
            holder: grant.holder.clone(),
            remaining_ms: Some(remaining_ms),
            hard: false,
        }
    }

    /// Records a taken grant for its session, which learns of it only with a keep-alive. A session
    /// is told of a limited number, and of each once.
    pub(super) fn record_taken(&mut self, grant: &Grant, limits: &Limits) -> Option<Refusal> {
        let mut all = self.sessions.iter_mut();
        let session = all.find(|one| Some(one.id) == grant.session)?;
        if session.taken.contains(&grant.fence) {
            return None;
        }
        if session.taken.len() >= limits.taken {
            let table = Table::Taken;
            return Some(Refusal::Quota { what: table });
        }
        session.taken.push(grant.fence);
        None
    }

    /// Forgets a grant that its holder released.
    pub(super) fn forget_taken(&mut self, fence: Fence) {
        for session in &mut self.sessions {
            session.taken.retain(|taken| *taken != fence);
        }
    }

    /// The taken grants, as reported to their session. Those that have ended have no time left.
    pub(super) fn taken_reports(&self, fences: &[Fence], now: Nanos) -> Vec<TakenGrant> {
        let left = |fence: Fence| {
            let mut all = self.grants.iter();
            all.find(|grant| grant.fence == fence)?.left_ms(now)
        };
        let all = fences.iter().map(|fence| TakenGrant {
            fence: *fence,
            remaining_ms: left(*fence).unwrap_or(0),
        });
        all.collect()
    }
}

impl Grant {
    /// The remaining time until the end that no renewal moves. It may be zero at the time of the
    /// renewing entry.
    pub(super) fn left_ms(&self, now: Nanos) -> Option<u64> {
        Some(self.revoked?.saturating_sub(now) / MS)
    }
}
