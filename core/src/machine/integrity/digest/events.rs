//! The bytes to hash for the effects of an entry.

use super::DigestInput;
use crate::config::ChangeConflict;
use crate::machine::snapshot::answer_codec::SnapshotField;
use crate::protocol::answer::{Event, Grant as Granted, Loss};
use crate::protocol::key::Key;

impl DigestInput<'_> {
    pub(super) fn event(&mut self, event: &Event) {
        match event {
            Event::Answered { command_id, answer } => {
                self.kind(1);
                self.command_id(*command_id);
                answer.hash(self);
            }
            Event::Offered { ticket } => {
                self.kind(2);
                self.number(ticket.get());
            }
            Event::PassedOver { ticket } => {
                self.kind(10);
                self.number(ticket.get());
            }
            Event::Ended { ticket, answer } => {
                self.kind(3);
                self.number(ticket.get());
                answer.hash(self);
            }
            Event::Lost {
                zone,
                keys,
                fence,
                session,
                loss,
            } => {
                self.kind(match loss {
                    Loss::Expired => 4,
                    Loss::Forced(_) => 6,
                    Loss::Killed => 7,
                });
                self.number(u64::from(zone.get()));
                self.keys(keys);
                self.number(fence.get());
                self.session(*session);
            }
            Event::Revoked {
                zone,
                keys,
                fence,
                until,
                cause: _,
            } => {
                self.kind(9);
                self.number(u64::from(zone.get()));
                self.keys(keys);
                self.number(fence.get());
                self.number(until.as_nanos());
            }
            Event::SessionExpired { session } => {
                self.kind(5);
                self.session(Some(*session));
            }
            Event::SessionKilled { session, .. } => {
                self.kind(8);
                self.session(Some(*session));
            }
        }
    }

    fn keys(&mut self, keys: &[Key]) {
        self.count(keys.len());
        keys.iter().for_each(|key| self.bytes(key.as_bytes()));
    }

    pub(in crate::machine) fn granted(&mut self, grant: &Granted) {
        self.kind(1);
        self.number(u64::from(grant.zone.get()));
        self.count(grant.parts.count());
        for part in grant.parts.iter() {
            self.mode(part.mode);
            self.bytes(part.key.as_bytes());
        }
        self.number(grant.fence.get());
        self.number(grant.life.number());
        self.session(grant.session);
        self.bytes(&grant.holder);
        self.option(grant.remaining_ms);
        self.kind(u8::from(grant.replayed));
        self.number(u64::from(grant.entered));
        self.later(9, (grant.delay_ms > 0).then_some(grant.delay_ms));
    }
}

/// The number of a reason in digests.
pub(in crate::machine) const fn unfit(why: ChangeConflict) -> u8 {
    match why {
        ChangeConflict::Malformed => 1,
        ChangeConflict::NoSuchMember => 2,
        ChangeConflict::MembersMin => 3,
        ChangeConflict::Zones => 4,
        ChangeConflict::Members => 5,
        ChangeConflict::Voters => 6,
        ChangeConflict::NodeUsed => 7,
        ChangeConflict::NotAsked => 8,
        ChangeConflict::NotInvited => 9,
        ChangeConflict::Invites => 10,
        ChangeConflict::Leaders => 11,
        ChangeConflict::NoSuchZone => 12,
        ChangeConflict::Rules => 13,
        ChangeConflict::ApiKeys => 14,
        ChangeConflict::NoSuchRule => 15,
        ChangeConflict::NoSuchUser => 16,
        ChangeConflict::Full => 17,
        ChangeConflict::AwaitsApproval => 18,
    }
}
