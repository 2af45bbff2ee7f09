//! A client that stops waiting for an answer.

use super::operation::{Op, OpKind};
use super::{Client, ClientAction, ClientContext, WakeReason};
use crate::Nanos;
use crate::run::coverage::Mark;
use tenure_core::base::ids::{Slot, Tag, TicketId};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;

impl Client {
    /// Disconnects at once, or within `timeout`. The client may send the request again then.
    pub(super) fn schedule_disconnect(
        &mut self,
        request: u64,
        timeout: Nanos,
        scene: &mut ClientContext<'_>,
    ) {
        if self.rand.chance(300_000) {
            return self.disconnect(request, scene);
        }
        let at = scene.now + self.rand.below(timeout);
        let reason = WakeReason::Disconnect { request };
        scene.actions.push(ClientAction::Wake { at, reason });
    }

    /// Disconnects, unless the request was answered. No answer to it arrives afterwards.
    pub(super) fn disconnect(&mut self, request: u64, scene: &mut ClientContext<'_>) {
        let Some(attempt) = self.attempts.remove(&request) else {
            return;
        };
        scene.marks.hit(Mark::ClientHangUp);
        let op = self.ops.get_mut(&attempt.op);
        let is_queued = op.is_some_and(|op| {
            op.disconnected = true;
            op.ticket.is_some()
        });
        scene.marks.hit_if(is_queued, Mark::WaiterHangUp);
        self.abandon_attempt(attempt.server, request, scene);
    }

    /// The single locks that the client waits for without having disconnected, with the tickets and
    /// the slots since when.
    pub fn awaited_locks(&self) -> impl Iterator<Item = (&Key, TicketId, Slot)> {
        let waits = |op: &&Op| op.ticket.is_some() && !op.cancelling && !op.disconnected;
        self.attempts.values().filter_map(move |attempt| {
            let op = self.ops.get(&attempt.op).filter(waits)?;
            match &op.kind {
                OpKind::Acquire(acquire)
                    if acquire.any.is_none() && acquire.parts.indirect().is_none() =>
                {
                    Some((&acquire.parts.first().key, op.ticket?, op.queued))
                }
                _ => None,
            }
        })
    }

    fn abandon_attempt(&self, server: usize, request: u64, scene: &mut ClientContext<'_>) {
        let conn = self.connection_id();
        let tag = Tag { conn, request };
        scene.actions.push(ClientAction::Disconnect { server, tag });
    }

    /// Ends an operation and its other attempts.
    pub(super) fn abandon_operation(
        &mut self,
        id: u64,
        scene: &mut ClientContext<'_>,
    ) -> Option<Op> {
        let others = self.attempts.extract_if(.., |_, attempt| attempt.op == id);
        for (request, attempt) in others.collect::<Vec<_>>() {
            self.abandon_attempt(attempt.server, request, scene);
        }
        let op = self.ops.remove(&id)?;
        op.abandon_converting_grant(scene);
        if let RetryIdentity::Session { seq, .. } = op.request.client {
            self.open_seqs.remove(&seq.get());
        }
        Some(op)
    }
}
