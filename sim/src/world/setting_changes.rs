//! An admin who removes users and keys, and changes settings. `rights_changes.rs` restores what clients need.

use super::{Phase, World};
use crate::scenario::MS;
use crate::workload::{ZONE, user_name};
use std::num::NonZeroU32;
use tenure_core::base::ids::Fence;
use tenure_core::config::{
    Access, Change, Enforcement, KeyHash, Member, Quota, Retention, Role, SharedConfig,
};

/// A zone without clients.
const SPARE_ZONE: &str = "spare";

impl World {
    /// Sometimes asks for a random change. Returns whether a recent one is to stay in effect.
    pub(super) fn change_random_setting(&mut self, shared: &SharedConfig) -> bool {
        if !self.plan.changes_settings || self.phase != Phase::Safety {
            return false;
        }
        if self.nemesis.chance(80_000)
            && let Some(change) = self.draw_setting_change(shared)
        {
            let server = self.server_for_operator(shared);
            self.request_config_change(server, shared, change);
            self.restores_settings_at = self.now + self.nemesis.exponential(120 * MS);
        }
        self.now <= self.restores_settings_at
    }

    fn draw_setting_change(&mut self, shared: &SharedConfig) -> Option<Change> {
        let user = user_name(self.nemesis.index(self.plan.users));
        let mut keys = shared.rights().keys().iter();
        let hash = keys.find(|key| key.user == user).map(|key| key.hash);
        let choice = self.nemesis.below(4);
        let ttl_ms = 3_600_000 * (1 + choice);
        match self.nemesis.below(14) {
            0 => return Some(Change::RemoveUser(user)),
            1 => return hash.map(|hash| Change::RemoveApiKey { user, hash }),
            2 => return hash.map(|hash| Change::SetApiKey { user, hash, ttl_ms }),
            3 => {
                return hash.map(|_| Change::ApiKey {
                    hash: self.new_key_hash(&user, shared),
                    user,
                    ttl_ms,
                    is_only: true,
                    right: None,
                });
            }
            4 => self.close_zone(),
            5 | 6 => self.change_intended_rights(),
            _ => return Some(self.draw_cluster_setting(shared, choice)),
        }
        None
    }

    fn draw_cluster_setting(&mut self, shared: &SharedConfig, choice: u64) -> Change {
        match self.nemesis.below(9) {
            0 if choice < 2 => Change::Enforce(Enforcement::Warn),
            0 => Change::Enforce(Enforcement::Off),
            1 => Change::Rate {
                name: "default".into(),
                rate: NonZeroU32::new(1 + choice as u32),
            },
            2 => Change::Tunnel(choice < 2),
            3 => Change::Retention(Retention {
                age_ms: choice * 3_600_000,
                ..Retention::default()
            }),
            4 => Change::Member(Member {
                client: format!("10.0.0.1:{}", 7_000 + choice),
                ..shared.members()[self.nemesis.index(shared.members().len())].clone()
            }),
            5 => next_invitation_change(shared),
            _ => next_spare_zone_change(shared),
        }
    }

    /// A key that was removed cannot be added again.
    pub(super) fn new_key_hash(&self, user: &str, shared: &SharedConfig) -> KeyHash {
        match self.plan.changes_settings {
            true => KeyHash::of(format!("{user}/{}", shared.version().change)),
            false => KeyHash::of(user),
        }
    }
}

/// Invites a server that never comes, and withdraws the invitation.
fn next_invitation_change(shared: &SharedConfig) -> Change {
    let secret_hash = [0xee; 32];
    let mut invitations = shared.invites().iter();
    match invitations.any(|invitation| invitation.secret_hash == secret_hash) {
        true => Change::Uninvite { secret_hash },
        false => Change::Invite {
            secret_hash,
            role: Role::Observer,
            approve: true,
            ttl_ms: 60_000,
        },
    }
}

/// Creates the spare zone, closes it, and removes it.
fn next_spare_zone_change(shared: &SharedConfig) -> Change {
    let name = SPARE_ZONE.to_owned();
    match shared
        .zone_named(SPARE_ZONE)
        .map(|zone| shared.access(zone))
    {
        None => Change::Zone {
            name,
            quota: Quota::default(),
        },
        Some(Access::Open) => Change::Access {
            name,
            access: Access::Draining,
        },
        Some(_) => Change::RemoveZone(name, Fence::new(1 << 20)),
    }
}

/// Removes the rate of the clients' zone, if it has one.
pub(super) fn rate_removal(shared: &SharedConfig) -> Option<Change> {
    shared.zone_rate_limit(ZONE).map(|_| Change::Rate {
        name: "default".into(),
        rate: None,
    })
}
