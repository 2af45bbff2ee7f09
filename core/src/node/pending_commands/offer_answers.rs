//! Answers the offers to claims that wait at this server (rule 32).
//!
//! An open connection does not prove that a client is alive: HAProxy by default keeps it open after the
//! client has died. So a client that can repeat its claim is told to do so, and only that request
//! confirms the offer. A claim that has just begun needs no proof, which saves the round trip on a
//! lock that changes hands quickly.

use crate::base::feature_level::Level;
use crate::base::ids::{Slot, TicketId};
use crate::base::limits::REQUEST_FRESHNESS;
use crate::node::Node;
use crate::node::output::Reply;
use crate::protocol::answer::Answer;
use crate::protocol::command::Operation;

impl Node {
    /// Turns an offered ticket into a grant, or returns one that was passed over to its position. The
    /// latter needs the same proof, since the ticket may have another offer by then.
    pub(in crate::node) fn confirm_caller_is_alive(&mut self, slot: Slot, ticket: TicketId) {
        let Some(waiters) = self.pending.tickets.get(&ticket) else {
            return;
        };
        let zone = waiters.zone;
        let fresh_until = waiters
            .queued_at
            .map(|queued_at| queued_at.plus(REQUEST_FRESHNESS));
        let needs_proof = waiters.all_ask_again && fresh_until < Some(self.now);
        if !needs_proof || self.machine.level() < Level::VERSION_0_4 {
            return self.propose_internal(zone, Operation::Confirm { ticket });
        }
        self.propose_internal(zone, Operation::ExtendOffer { ticket });
        for tag in self.pending.remaining_waiters(ticket) {
            let reply = Reply::Decided {
                answer: Answer::Offered { ticket },
                token: None,
                item: None,
                slot,
                unheard: None,
            };
            self.reply(tag, reply);
        }
    }
}
