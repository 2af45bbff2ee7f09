//! The bytes to hash for the effects of an entry.

use super::DigestInput;
use crate::config::ChangeConflict;
use crate::machine::snapshot::answer_codec::SnapshotField;
use crate::protocol::answer::{Event, Grant as Granted, Loss};
use crate::protocol::key::Key;

impl DigestInput<'_> {
    pub(super) fn write_event(&mut self, event: &Event) {
        match event {
            Event::Answered { command_id, answer } => {
                self.write_kind_tag(1);
                self.write_command_id(*command_id);
                answer.add_to_digest(self);
            }
            Event::Offered { ticket } => {
                self.write_kind_tag(2);
                self.write_number(ticket.get());
            }
            Event::PassedOver { ticket } => {
                self.write_kind_tag(10);
                self.write_number(ticket.get());
            }
            Event::Ended { ticket, answer } => {
                self.write_kind_tag(3);
                self.write_number(ticket.get());
                answer.add_to_digest(self);
            }
            Event::Lost {
                zone,
                keys,
                fence,
                session,
                loss,
            } => {
                self.write_kind_tag(match loss {
                    Loss::Expired => 4,
                    Loss::Forced(_) => 6,
                    Loss::Killed => 7,
                });
                self.write_number(u64::from(zone.get()));
                self.write_lock_keys(keys);
                self.write_number(fence.get());
                self.write_session(*session);
            }
            Event::Revoked {
                zone,
                keys,
                fence,
                until,
                cause: _,
            } => {
                self.write_kind_tag(9);
                self.write_number(u64::from(zone.get()));
                self.write_lock_keys(keys);
                self.write_number(fence.get());
                self.write_number(until.as_nanos());
            }
            Event::SessionExpired { session } => {
                self.write_kind_tag(5);
                self.write_session(Some(*session));
            }
            Event::SessionKilled { session, .. } => {
                self.write_kind_tag(8);
                self.write_session(Some(*session));
            }
        }
    }

    fn write_lock_keys(&mut self, keys: &[Key]) {
        self.write_count(keys.len());
        keys.iter().for_each(|key| self.write_bytes(key.as_bytes()));
    }

    pub(in crate::machine) fn write_grant(&mut self, grant: &Granted) {
        self.write_kind_tag(1);
        self.write_number(u64::from(grant.zone.get()));
        self.write_count(grant.parts.count());
        for part in grant.parts.iter() {
            self.write_mode(part.mode);
            self.write_bytes(part.key.as_bytes());
        }
        self.write_number(grant.fence.get());
        self.write_number(grant.life.to_hash_field());
        self.write_session(grant.session);
        self.write_bytes(&grant.holder);
        self.write_option(grant.remaining_ms);
        self.write_kind_tag(u8::from(grant.replayed));
        self.write_number(u64::from(grant.entered));
        self.write_tagged_if_present(9, (grant.delay_ms > 0).then_some(grant.delay_ms));
    }
}

/// The number of a reason in digests.
pub(in crate::machine) const fn conflict_code(conflict: ChangeConflict) -> u8 {
    match conflict {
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
        ChangeConflict::NotHome => 19,
        ChangeConflict::NoSuchGroup => 20,
        ChangeConflict::GroupExists => 21,
        ChangeConflict::Groups => 22,
        ChangeConflict::GroupIncomplete => 23,
        ChangeConflict::ZoneExists => 24,
        ChangeConflict::OutdatedCopy => 25,
        ChangeConflict::MoveRunning => 26,
        ChangeConflict::GroupNotNew => 27,
        ChangeConflict::NoCommonOwner => 28,
        ChangeConflict::OutdatedMoveStep => 29,
        ChangeConflict::MoveUndecided => 30,
        ChangeConflict::OldGroups => 31,
        ChangeConflict::WithdrawnApiKey => 32,
        ChangeConflict::ForeignApiKey => 33,
        ChangeConflict::TrustRules => 34,
        ChangeConflict::OtherIssuer => 35,
    }
}
