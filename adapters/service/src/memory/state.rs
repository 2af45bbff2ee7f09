//! The machine, its clock, and the waiting claims.

use super::ZONE;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_core::base::ids::{Boot, NodeId, TicketId};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::Machine;
use tenure_core::node::{Secrets, TokenAuthority};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, CommandId, Operation, RetryIdentity, Validity};
use tenure_core::protocol::log_codec;
use tenure_rt::sync::oneshot;

/// Counts the instances, to give each its own tokens.
static MADE: AtomicU64 = AtomicU64::new(0);

/// Takes the result of a claim that waited.
pub(super) type AnswerSender = oneshot::Sender<Answer>;

#[derive(Debug)]
pub(super) struct InProcessState {
    pub(super) machine: Machine,
    pub(super) proofs: TokenAuthority,
    /// The time that a cluster would agree on.
    pub(super) now: ClusterTime,
    /// The number of the last command.
    seq: u64,
    waiting: BTreeMap<TicketId, AnswerSender>,
}

impl InProcessState {
    pub(super) fn new() -> Self {
        let mut token_key = [0; 32];
        let made = MADE.fetch_add(1, Ordering::Relaxed);
        token_key[..8].copy_from_slice(&made.to_be_bytes());
        Self {
            machine: Machine::new(),
            proofs: TokenAuthority::new(&Secrets::new(token_key)),
            now: ClusterTime::ZERO,
            seq: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Applies a command and its consequences. If the claim has to wait, its result goes to
    /// `ended`.
    pub(super) fn execute(
        &mut self,
        operation: Operation,
        ended: Option<AnswerSender>,
    ) -> Result<Answer, &'static str> {
        let command = self.build_command(operation);
        command.check()?;
        let mut answer = None;
        let mut after = Vec::new();
        for event in self.apply_commands(&[log_codec::encode(&command)]) {
            match event {
                Event::Answered {
                    command_id: to,
                    answer: is,
                } if to == command.command_id => answer = Some(is),
                other => after.push(other),
            }
        }
        let answer = answer.expect("a new command is answered in its entry");
        if let (Answer::Queued { ticket, .. }, Some(ended)) = (&answer, ended) {
            self.waiting.insert(*ticket, ended);
        }
        self.on_machine_events(after);
        Ok(answer)
    }

    /// Moves the time forward, with a stop at each deadline.
    pub(super) fn advance_time(&mut self, time: Duration) {
        let then = self.now.plus(time);
        while let Some(due) = self.machine.next_deadline().filter(|due| *due <= then) {
            self.now = self.now.max(due);
            let events = self.apply_commands(&[]);
            self.on_machine_events(events);
        }
        self.now = then;
        let events = self.apply_commands(&[]);
        self.on_machine_events(events);
    }

    fn build_command(&mut self, operation: Operation) -> Command {
        self.seq += 1;
        let command_id = CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: self.seq,
        };
        Command {
            validity: Validity::ALWAYS,
            zone: ZONE,
            principal: Bytes::new(),
            client: RetryIdentity::None,
            command_id,
            operation,
        }
    }

    fn apply_commands(&mut self, commands: &[Bytes]) -> Vec<Event> {
        let kind = if commands.is_empty() {
            EntryKind::Noop
        } else {
            EntryKind::Batch
        };
        let mut events = Vec::new();
        let slot = self.machine.applied().next();
        let entry = Entry::new(kind, self.now, commands);
        self.machine.apply(slot, &entry, &mut events);
        events
    }

    /// Reacts to the machine's events as a server does: it confirms offers to clients that are
    /// still there, and answers waiting claims.
    fn on_machine_events(&mut self, events: Vec<Event>) {
        let mut events = VecDeque::from(events);
        while let Some(event) = events.pop_front() {
            let operation = match event {
                Event::Offered { ticket } | Event::PassedOver { ticket } => {
                    let caller = self.waiting.get(&ticket);
                    if caller.is_some_and(|caller| !caller.is_closed()) {
                        Operation::Confirm { ticket }
                    } else {
                        Operation::Cancel { ticket }
                    }
                }
                Event::Ended { ticket, answer } => {
                    let caller = self.waiting.remove(&ticket);
                    let undelivered = caller.and_then(|caller| caller.send(answer).err());
                    let Some(Answer::Granted(grant)) = undelivered else {
                        continue;
                    };
                    release_operation(&grant)
                }
                Event::Answered { .. }
                | Event::Revoked { .. }
                | Event::Lost { .. }
                | Event::SessionExpired { .. }
                | Event::SessionKilled { .. } => continue,
            };
            let bytes = log_codec::encode(&self.build_command(operation));
            events.extend(self.apply_commands(&[bytes]));
        }
    }
}

/// Releases a grant that its caller did not get.
pub(super) fn release_operation(grant: &Grant) -> Operation {
    let key = grant.key().clone();
    let fence = grant.fence;
    let all = true;
    Operation::Release { key, fence, all }
}
