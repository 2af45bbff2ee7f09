//! Why a wait or a grant ended, and who ended it.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::limits::REASON_BYTES_MAX;
use crate::machine::Machine;
use crate::machine::lock::grant::millis_rounded_down;
use crate::machine::store::records::{
    Grant, GrantState, OperatorCause, Session, SessionEnding, Ticket,
};
use crate::protocol::answer::Refusal;
use crate::protocol::claim_outcome::{Attempt, EventDetails, Outcome};
use crate::protocol::command::Cause;
use alloc::format;
use alloc::string::{String, ToString};

/// What an event tells besides its kind and its claim.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Explanation {
    pub(in crate::machine) cause: Option<Cause>,
    pub(in crate::machine) details: EventDetails,
}

impl Explanation {
    pub(in crate::machine) const NONE: Self = Self {
        cause: None,
        details: EventDetails::NONE,
    };

    pub(in crate::machine) const fn of(outcome: Outcome) -> Self {
        Self {
            cause: None,
            details: EventDetails {
                outcome: Some(outcome),
                ..EventDetails::NONE
            },
        }
    }

    /// Adds the operator who caused the event, if one is known.
    pub(in crate::machine) fn by_operator(mut self, operator: Option<&OperatorCause>) -> Self {
        self.cause = operator.map(|operator| operator.cause.clone());
        self.details.is_operator_unverified =
            operator.is_some_and(|operator| !operator.is_authenticated);
        self
    }

    fn refused(mut reason: String) -> Self {
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        let by = String::new();
        Self {
            cause: Some(Cause { by, reason }),
            ..Self::of(Outcome::Refused)
        }
    }
}

impl Machine {
    /// Whether events have details. Older servers could not read their records.
    pub(in crate::machine) fn records_outcomes(&self) -> bool {
        self.level >= Level::VERSION_0_3
    }

    /// Explains the end of a wait by the refusal that its client gets.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the text of any other refusal is its reason"
    )]
    pub(in crate::machine) fn explain_failed_wait(
        &self,
        ticket: &Ticket,
        refusal: &Refusal,
    ) -> Explanation {
        let is_closed = |at| self.sessions.at(at).ending == Some(SessionEnding::Closed);
        match refusal {
            Refusal::WaitTimeout { .. } if !self.is_ticket_allowed(ticket) => {
                Explanation::refused("the user has lost the permission".into())
            }
            Refusal::WaitTimeout { .. } | Refusal::NoItem => Explanation::of(Outcome::TimedOut),
            Refusal::Cancelled if ticket.session().is_some_and(is_closed) => {
                Explanation::of(Outcome::Cancelled)
            }
            Refusal::Cancelled | Refusal::SessionGone => Explanation::of(Outcome::Abandoned),
            Refusal::SessionKilled => Explanation::of(Outcome::Cancelled)
                .by_operator(self.session_killer(ticket.session())),
            // A user who may read one lock of the claim sees the reason, so it does not name the others.
            Refusal::Limited { limit, .. } => {
                Explanation::refused(format!("the limit {} has no room", limit.limit()))
            }
            Refusal::Tainted { .. } => Explanation::refused("a lock is tainted".into()),
            Refusal::HasCapacity { .. } => {
                Explanation::refused("the capacity of a lock has changed".into())
            }
            refusal => Explanation::refused(refusal.to_string()),
        }
    }

    /// Explains the end of a grant whose time is over.
    pub(in crate::machine) fn explain_expiry(&self, grant: &Grant) -> Explanation {
        if let GrantState::Revoked(revoked) = &grant.state
            && revoked.until <= self.stamp
        {
            return Explanation::of(Outcome::Revoked).by_operator(revoked.operator.as_ref());
        }
        if self.level >= Level::VERSION_0_4 && self.is_only_for_rates(grant) {
            return Explanation::of(Outcome::Used);
        }
        Explanation::NONE
    }

    /// Explains a release. After a revocation, the holder has only given way to the operator.
    pub(in crate::machine) fn explain_release(grant: &Grant) -> Explanation {
        if let GrantState::Revoked(revoked) = &grant.state
            && revoked.operator.is_some()
        {
            return Explanation::of(Outcome::Revoked).by_operator(revoked.operator.as_ref());
        }
        Explanation::NONE
    }

    /// Explains the end of a wait that `user` has cancelled, unless that is the claim's own. A request
    /// without a user for the claim of one comes from an operator with access to a server.
    pub(in crate::machine) fn explain_cancellation(
        &self,
        ticket: &Ticket,
        user: &[u8],
    ) -> Explanation {
        let own = self.waiter_user_name(ticket);
        let cause = Cause {
            by: String::from_utf8_lossy(user).into_owned(),
            reason: if user.is_empty() {
                "by an operator".into()
            } else {
                String::new()
            },
        };
        Explanation {
            cause: (user != own).then_some(cause),
            ..Explanation::of(Outcome::Cancelled)
        }
    }

    /// The operator who ended a session, if one did.
    pub(in crate::machine) fn session_killer(
        &self,
        session: Option<Ref<Session>>,
    ) -> Option<&OperatorCause> {
        let kill = self.sessions.at(session?).kill.as_ref();
        kill.map(|kill| &kill.operator)
    }

    /// The attempt that a grant is, if it has an item.
    pub(in crate::machine) fn attempt_of_grant(&self, grant: &Grant) -> Option<Attempt> {
        let item = self.items.at(self.item_taken_by_grant(grant)?);
        let pushed = self.start_time_of_day(item.since)?;
        let began = self.start_time_of_day(grant.since)?;
        Some(Attempt {
            item: item.id,
            number: item.attempts,
            item_age_ms: millis_rounded_down(began.since(pushed)),
        })
    }
}
