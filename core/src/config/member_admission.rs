//! Who becomes a member: only a server with a valid invitation, and with approval if that is
//! required. A member receives the token key.

use super::{Change, ChangeConflict, Role, SharedConfig};
use crate::base::ids::NodeId;
use crate::base::time::ClusterTime;
use core::time::Duration;
use serde::{Deserialize, Serialize};

// The order of the fields is their order in the encoded configuration: see `config/codec.rs`.
/// An invitation with which a server has joined. Until it expires, the server may ask again: it
/// may wait for approval, or have lost the answer.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct UsedInvite {
    /// SHA-256 of the secret that proves the invitation.
    pub secret_hash: [u8; 32],
    /// The server.
    pub node: NodeId,
    /// The agreed time at which the invitation expires. Zero if that is no longer known.
    pub until: ClusterTime,
}

impl SharedConfig {
    /// Whether this server has asked to become a member, and no operator has approved it yet.
    pub fn awaits_approval(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(|member| !member.is_in())
    }

    /// The use of the invitation with this secret, as far as it is remembered.
    pub fn used_invite(&self, secret_hash: &[u8; 32]) -> Option<UsedInvite> {
        let mut stored = self.used_invites.iter().copied();
        let stored = stored.find(|used| used.secret_hash == *secret_hash);
        stored.or_else(|| {
            let node = self.history().rev().find_map(|past| {
                let Change::Join {
                    secret_hash: used,
                    member,
                } = &past.change
                else {
                    return None;
                };
                (used == secret_hash).then_some(member.node)
            })?;
            Some(UsedInvite {
                secret_hash: *secret_hash,
                node,
                until: self.past_invite_expiry(secret_hash).unwrap_or_default(),
            })
        })
    }

    /// When the invitation with this secret expires, if the history has it.
    pub fn past_invite_expiry(&self, secret_hash: &[u8; 32]) -> Option<ClusterTime> {
        self.history().rev().find_map(|past| {
            let Change::Invite {
                secret_hash: made,
                ttl_ms,
                ..
            } = &past.change
            else {
                return None;
            };
            (made == secret_hash).then(|| past.stamp.plus(Duration::from_millis(*ttl_ms)))
        })
    }

    /// From level 3 on, only an approval admits a server that waits for one, and a used invitation is kept
    /// while it is needed. Applies that to this configuration, which `change` made from `before`.
    pub(super) fn apply_strict_admission(
        &mut self,
        before: &Self,
        change: &Change,
    ) -> Result<(), ChangeConflict> {
        let mut admitted = self.members.iter().filter(|member| member.is_in());
        let is_unapproved =
            |node| before.awaits_approval(node) && *change != Change::Approve { node };
        if admitted.any(|member| is_unapproved(member.node)) {
            return Err(ChangeConflict::AwaitsApproval);
        }
        if let Change::Join {
            secret_hash,
            member,
        } = change
        {
            let mut invites = before.invites.iter();
            let invite = invites.find(|invite| invite.secret_hash == *secret_hash);
            self.used_invites.extend(invite.map(|invite| UsedInvite {
                secret_hash: *secret_hash,
                node: member.node,
                until: invite.until,
            }));
        }
        Ok(())
    }

    /// Forgets the used invitations that have expired, or whose servers vote or have left.
    pub(super) fn forget_used_invites(&mut self, now: ClusterTime) {
        let members = &self.members;
        self.used_invites.retain(|used| {
            let member = members.iter().find(|member| member.node == used.node);
            used.until > now && member.is_some_and(|member| member.role == Role::Observer)
        });
    }
}

#[cfg(test)]
mod tests;
