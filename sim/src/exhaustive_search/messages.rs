//! The messages of the exhaustive search. Messages that can't change anything any more are
//! forgotten, because states that differ only in them are equivalent, and most states do.

use super::InjectedBug;
use super::model::{Server, World, fingerprint_of};
use std::rc::Rc;
use tenure_core::base::ids::{Ballot, NodeId, Slot};
use tenure_core::entry::EntryKind;
use tenure_core::replica::durable_state::Record;
use tenure_core::replica::message::Message;

/// A message that was sent.
#[derive(Debug)]
pub(super) struct SentMessage {
    pub(super) fingerprint: u64,
    pub(super) from: usize,
    pub(super) to: usize,
    /// The starts of the sender and the receiver.
    pub(super) boots: (u64, u64),
    pub(super) message: Message,
}

/// Whether a message matters for agreement. Pings, votes and refusals only prevent needless
/// elections.
const fn is_consensus_message(message: &Message) -> bool {
    matches!(
        message,
        Message::Prepare { .. }
            | Message::Promise { .. }
            | Message::Accept { .. }
            | Message::Accepted { .. }
    )
}

impl InjectedBug {
    /// Applies the deliberate bug to a message.
    fn corrupt_message(self, message: &mut Message) {
        if let Message::Promise {
            first,
            decided,
            reports,
            ..
        } = message
        {
            match self {
                Self::OmitReports => reports.clear(),
                Self::OmitBases => (*first, *decided) = (Slot::new(1), Slot::new(0)),
                Self::OmitStopSigns => {
                    reports.retain(|report| report.entry.kind() != EntryKind::Stop)
                }
            }
        }
    }
}

impl World {
    /// The receiver's state after a message, and the messages that it sends in answer.
    pub(super) fn try_deliver(
        &self,
        word: &SentMessage,
    ) -> Result<(Server, Vec<(NodeId, Message)>), String> {
        let mut server = Server::clone(&self.servers[word.to]);
        let mut effects = Vec::new();
        let mut sent = Vec::new();
        server.receive(word, &mut effects);
        server.perform_and_store(effects, None, &mut sent)?;
        server.update_fingerprint();
        Ok((server, sent))
    }

    /// Adds sent messages to the state, without those that have no effect.
    pub(super) fn add_messages(&mut self, from: usize, boot: u64, sent: Vec<(NodeId, Message)>) {
        for (to, message) in sent {
            if let Some(word) = self.to_sent_message(from, boot, to, message)
                && (self.keeps_obsolete || !self.is_message_obsolete(&word))
                && let Err(position) = self.message_position(&word)
            {
                Rc::make_mut(&mut self.messages).insert(position, Rc::new(word));
            }
        }
        if !self.keeps_obsolete {
            self.prune_messages(from);
        }
    }

    /// The message as the search stores it; none if it does not matter for agreement.
    pub(super) fn to_sent_message(
        &self,
        from: usize,
        boot: u64,
        to: NodeId,
        mut message: Message,
    ) -> Option<SentMessage> {
        if !is_consensus_message(&message) {
            return None;
        }
        if let Some(lie) = self.bug {
            lie.corrupt_message(&mut message);
        }
        let to = to.get() as usize - 1;
        let boots = (boot, self.servers[to].boot);
        let print = fingerprint_of(&(from, to, boots, &message));
        Some(SentMessage {
            fingerprint: print,
            from,
            to,
            boots,
            message,
        })
    }

    /// The position of a message in the sorted list, or where to insert it.
    pub(super) fn message_position(&self, word: &SentMessage) -> Result<usize, usize> {
        self.messages
            .binary_search_by_key(&word.fingerprint, |word| word.fingerprint)
    }

    /// Forgets the messages to server `index` that have no effect any more. Only events at the
    /// receiver can cause that.
    pub(super) fn prune_messages(&mut self, index: usize) {
        let alive = |word: &&Rc<SentMessage>| word.to != index || !self.is_message_obsolete(word);
        let words: Vec<Rc<SentMessage>> = self.messages.iter().filter(alive).cloned().collect();
        if words.len() < self.messages.len() {
            self.messages = Rc::new(words);
        }
    }

    pub(super) fn is_message_obsolete(&self, word: &SentMessage) -> bool {
        let server = &self.servers[word.to];
        // The start to which it was sent has crashed.
        if server.boot != word.boots.1 {
            return true;
        }
        // After a durable promise of a higher ballot a server accepts nothing under this one (Paxos
        // Made Simple, §2.2).
        let Some(ballot) = ballot_of(&word.message) else {
            return false;
        };
        if ballot < server.promise {
            return true;
        }
        is_redundant_forever(server, ballot, &word.message) && self.is_message_redundant(word)
    }

    /// Whether a message leaves its receiver unchanged, and causes only messages that were already
    /// sent.
    fn is_message_redundant(&self, word: &SentMessage) -> bool {
        let Ok((server, sent)) = self.try_deliver(word) else {
            return false; // it violates a property: let the search find that
        };
        let before = &self.servers[word.to];
        server.fingerprint == before.fingerprint
            && sent.into_iter().all(|(to, message)| {
                let word = self.to_sent_message(word.to, before.boot, to, message);
                word.is_none_or(|word| {
                    self.message_position(&word).is_ok() || self.is_message_obsolete(&word)
                })
            })
    }
}

/// The ballot of a message, if the receiver decides by it.
const fn ballot_of(message: &Message) -> Option<Ballot> {
    match message {
        Message::Prepare { ballot, .. }
        | Message::Promise { ballot, .. }
        | Message::Accept { ballot, .. }
        | Message::Accepted { ballot, .. } => Some(*ballot),
        _ => None,
    }
}

/// Whether a message that has no effect at present will never have one. A promise or
/// acknowledgement is counted once, or comes too late for its ballot. A prepare is answered with
/// what was accepted below its ballot, and that can't grow. An accept may still have an effect
/// while it waits for earlier slots, but not when all its entries are stored and its decided slot
/// is known.
fn is_redundant_forever(server: &Server, ballot: Ballot, message: &Message) -> bool {
    match message {
        Message::Promise { .. } | Message::Accepted { .. } => true,
        Message::Prepare { .. } => ballot == server.promise,
        Message::Accept {
            first,
            entries,
            commit,
            ..
        } => {
            let slots = (first.get()..).take(entries.len()).map(Slot::new);
            let mut held = slots.map(|slot| has_accepted(server, slot, ballot));
            server.replica.decided() >= *commit && held.all(|held| held)
        }
        _ => false,
    }
}

fn has_accepted(server: &Server, slot: Slot, under: Ballot) -> bool {
    let is_it = |record: &Record| matches!(record, Record::Accepted { slot: held, ballot, .. } if *held == slot && *ballot == under);
    server.durable_records().iter().any(is_it)
}
