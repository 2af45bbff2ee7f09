//! Commands by which operators take a grant from its holder.

use super::claims::reported_or_all;
use super::{MS, Nanos, Zone};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event, Loss, Refusal};
use tenure_core::protocol::command::Force;

impl Zone {
    /// Ends the named grant and no other: at once, unless the operator gives the holder time.
    pub(super) fn force(
        &mut self,
        force: &Force,
        now: Nanos,
        limits: &Limits,
        reported: Option<&Answer>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        if let Some(answer) = self.end_min_hold_time(force, now) {
            return answer;
        }
        let fence = force.fence;
        let mut all = self.grants.iter();
        let found = all.find(|grant| grant.fence == fence && grant.parts.of(&force.key).is_some());
        let Some(grant) = found.cloned() else {
            let here = self.blockers(now).into_iter();
            let by = here.filter(|(key, _)| *key == force.key);
            let reported = match reported {
                Some(Answer::Refused(Refusal::FenceChanged { by })) => by.as_slice(),
                _ => &[],
            };
            let by = reported_or_all(by.map(|(_, one)| one).collect(), reported);
            return Answer::Refused(Refusal::FenceChanged { by });
        };
        if let Some(after_ms) = force.after_ms {
            return self.revoke(&grant, force, after_ms, now, limits, emitted);
        }
        let remaining_ms = self.end_of(&grant).map(|until| (until - now) / MS);
        if let Some(refusal) = self.record_taken(&grant, limits) {
            return Answer::Refused(refusal);
        }
        let lost = self.lose_grant(fence, now, Loss::Forced(force.cause.clone()));
        emitted.push(lost);
        Answer::Forced {
            fence,
            holder: grant.holder,
            remaining_ms,
            hard: true,
        }
    }
}
