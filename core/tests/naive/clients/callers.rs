//! The clients that send requests.

use super::{Clients, command};
use crate::observe::Observation;
use crate::strategy::{RequestNumber, Sender};
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId, ZoneId};
use tenure_core::protocol::command::{Command, Operation, RetryIdentity};

/// A client with a session.
pub(super) struct Caller {
    zone: ZoneId,
    id: SessionId,
    lives: bool,
    threads: bool,
    /// Whether one of its claims waits, or may wait after this entry.
    waits: bool,
    next: u64,
    done: u64,
}

impl Caller {
    pub(super) const fn new(zone: ZoneId, id: SessionId, threads: bool) -> Self {
        Self {
            zone,
            id,
            lives: true,
            threads,
            waits: false,
            next: 1,
            done: 0,
        }
    }
}

impl Clients {
    pub(super) fn update_callers(&mut self, at: &Observation) {
        for caller in &mut self.callers {
            let waiting = at.tickets.iter().map(|(.., view)| view.session);
            caller.lives = at.sessions.contains(&(caller.zone, caller.id));
            let mut converts = self.converts.iter();
            caller.waits = waiting.into_iter().any(|id| id == Some(caller.id))
                || converts.any(|(zone, ticket, id)| {
                    *id == caller.id && at.ticket(*zone, *ticket).is_some()
                });
        }
        self.callers.sort_by_key(|caller| caller.lives);
    }

    /// Marks clients with one thread as waiting. Returns whether one of them waited already. Then
    /// it takes nothing more, and no other client converts its grants.
    pub(super) fn is_busy(&mut self, command: &Command) -> bool {
        let converted = match &command.operation {
            Operation::Acquire(_) => None,
            Operation::Convert(convert) => self.session_with(command.zone, convert.fence),
            _ => return false,
        };
        let session = match command.client {
            RetryIdentity::Session { id, .. } => Some(id),
            RetryIdentity::None | RetryIdentity::Key(_) => None,
        };
        let these = self.callers.iter_mut().filter(|one| {
            !one.threads && one.zone == command.zone && [session, converted].contains(&Some(one.id))
        });
        let mut was_busy = false;
        for one in these {
            was_busy |= core::mem::replace(&mut one.waits, true);
        }
        was_busy
    }

    /// A command of this client. Sessions send requests in their own zone.
    pub(super) fn command_from(
        &mut self,
        sender: &Sender,
        zone: ZoneId,
        operation: Operation,
    ) -> Command {
        let client = self.client(sender, zone);
        command(zone, client, operation)
    }

    pub(super) fn client(&mut self, sender: &Sender, zone: ZoneId) -> RetryIdentity {
        match sender {
            Sender::Anonymous => RetryIdentity::None,
            Sender::Named => {
                self.names += 1;
                RetryIdentity::Key(RequestId::new(self.names))
            }
            Sender::Session { nth, number } => self.numbered_client(*nth, number, zone),
        }
    }

    fn numbered_client(&mut self, nth: u8, number: &RequestNumber, zone: ZoneId) -> RetryIdentity {
        let Some(caller) = self.pick_caller(nth, |caller| caller.zone == zone) else {
            return RetryIdentity::None;
        };
        let caller = &mut self.callers[caller];
        let seq = match number {
            RequestNumber::Beyond => caller.done + self.window + 1,
            RequestNumber::Confirmed if caller.done > 0 => caller.done,
            RequestNumber::Confirmed => caller.next,
            RequestNumber::Next { unconfirmed } => {
                let seq = caller.next;
                caller.next += 1;
                let done = (seq - 1).saturating_sub(u64::from(*unconfirmed));
                caller.done = caller.done.max(done);
                seq
            }
        };
        RetryIdentity::Session {
            id: caller.id,
            seq: RequestSeq::new(seq),
            done_through: RequestSeq::new(caller.done),
        }
    }

    /// Mostly one of the living clients, and otherwise the last one that died.
    fn pick_caller(&self, nth: u8, which: impl Fn(&Caller) -> bool) -> Option<usize> {
        let all = self.callers.iter().enumerate().rev();
        let these: Vec<(usize, &Caller)> = all.filter(|(_, caller)| which(caller)).collect();
        let living = these.iter().filter(|(_, caller)| caller.lives).count();
        let at = match nth {
            0..=6 => usize::from(nth).checked_rem(living)?,
            _ => living,
        };
        Some(these.get(at)?.0)
    }

    pub(super) fn pick_session(&self, nth: u8) -> Option<(ZoneId, SessionId)> {
        let caller = &self.callers[self.pick_caller(nth, |_| true)?];
        Some((caller.zone, caller.id))
    }
}
