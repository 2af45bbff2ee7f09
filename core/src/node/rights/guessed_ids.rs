//! Requests that name a claim, session or grant by a number which the user may have guessed.

use super::{RequiredRight, right_for_request};
use crate::base::ids::ZoneId;
use crate::config::Verb;
use crate::machine::ClaimRef;
use crate::node::Node;
use crate::node::input::{ClientRequest, Request};
use crate::node::output::{Failure, QueryResult, Reply};
use crate::protocol::answer::{Answer, Refusal};
use crate::query::DryRun;

impl Node {
    /// Whether a request is about another client's claim, session or grant that this server may not
    /// know yet, so that it cannot tell the locks.
    pub(super) fn may_name_unapplied_id(
        &self,
        user: &str,
        zone: ZoneId,
        request: &ClientRequest,
    ) -> bool {
        let rights = self.machine.shared_config().rights();
        let has_all = |verb| {
            rights
                .permitted_locks(user, verb, Some(zone))
                .contains_all()
        };
        let unknown = self.find_unapplied_id(zone, request);
        unknown.is_some_and(|(verb, _)| !has_all(verb))
    }

    /// What a request names that is beyond the applied log, and the verb that it needs for it. This
    /// excludes requests with a proof, which do not depend on a number that others could guess.
    fn find_unapplied_id(&self, zone: ZoneId, request: &ClientRequest) -> Option<(Verb, ClaimRef)> {
        let RequiredRight::Locks { verb, found, .. } = right_for_request(request) else {
            return None;
        };
        let is_numbered = |found: &ClaimRef| match verb {
            Verb::Read => false, // the answer itself omits hidden locks
            Verb::Lock => matches!(found, ClaimRef::Ticket(_)),
            Verb::Force | Verb::Admin | Verb::Backup => true,
        };
        let mut numbered = found.into_iter().filter(is_numbered);
        let found = numbered.find(|found| self.machine.can_claim_appear_later(zone, *found))?;
        (!matches!(request, ClientRequest::Elsewhere { .. })).then_some((verb, found))
    }

    /// The answer to such a request, once this server has applied all that was decided before it. If
    /// the number has become known meanwhile, the client asks again.
    pub(in crate::node) fn unapplied_id_reply(&self, request: &Request) -> Reply {
        let zone = request.zone;
        let client_request = &request.body;
        if let Err(failure) = self.check_serves(zone) {
            return Reply::Failed(failure);
        }
        let reply = self
            .find_unapplied_id(zone, client_request)
            .and_then(|(_, found)| {
                let ClientRequest::Force(force) = client_request.inner() else {
                    return self.not_found_reply(found, client_request);
                };
                let refusal = self.machine.force_release_refusal(zone, force)?;
                Some(self.local_refusal_reply(refusal, client_request))
            });
        reply.unwrap_or(Reply::Failed(Failure::NoQuorum))
    }

    /// The answer for another client's claim or session on locks that the user may not see. It says
    /// that there is none.
    pub(super) fn not_found_reply(
        &self,
        found: ClaimRef,
        request: &ClientRequest,
    ) -> Option<Reply> {
        let refusal = match (found, request) {
            (ClaimRef::Ticket(_), request)
                if request.is_query() && !matches!(request, ClientRequest::Explain { .. }) =>
            {
                return Some(self.read_reply(QueryResult::Position(None)));
            }
            (ClaimRef::Ticket(_), _) => Refusal::NoSuchTicket,
            (ClaimRef::Session(_), _) => Refusal::NoSuchSession,
            (ClaimRef::HeldBy(_) | ClaimRef::Grant(_), _) => return None,
        };
        Some(self.local_refusal_reply(refusal, request))
    }

    fn local_refusal_reply(&self, refusal: Refusal, request: &ClientRequest) -> Reply {
        if matches!(request, ClientRequest::Explain { .. }) {
            return self.read_reply(QueryResult::DryRun(DryRun::Fail(refusal)));
        }
        Reply::Decided {
            answer: Answer::Refused(refusal),
            token: None,
            item: None,
            slot: self.machine.applied(),
            unheard: None,
        }
    }
}
