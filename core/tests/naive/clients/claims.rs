//! The claims and conversions that drawn numbers mean.

use super::metadata::tags_of;
use super::{Clients, command, zone_of};
use crate::strategy::{Claim, LONGEST_LEASE, PoolChange};
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::limits::{GRACE_MS_MIN, LEASE_MS_MAX, PRIORITY_MAX};
use tenure_core::protocol::command::{
    Acquire, Command, Convert, Lifetime, Mode, Operation, RetryIdentity,
};
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Clients {
    pub(super) fn claim(&mut self, claim: &Claim) -> Command {
        let mut parts: Vec<Part> = Vec::new();
        // A re-entrant claim has one lock of few, since two such claims seldom meet otherwise.
        let enters = claim.reentrant && (3..6).contains(&claim.life);
        let any = Some(claim.any).filter(|nth| *nth < ANY && !enters);
        let (few, keys, shares) = if enters { (1, 2, 8) } else { (4, 4, u8::MAX) };
        for (key, share) in claim.parts.iter().take(few) {
            let (key, share) = (&(key % keys), &(share % shares));
            let mode = match mode_of(*key, *share) {
                // A claim for any lock can't use permits.
                Mode::Permits { .. } if any.is_some() => Mode::Exclusive,
                mode => mode,
            };
            let key = self.known.keys[usize::from(*key)].clone();
            if parts.iter().all(|part| part.key != key) {
                parts.push(Part { key, mode });
            }
        }
        let zone = zone_of(claim.zone);
        let client = self.client(&claim.sender, zone);
        let in_session = matches!(client, RetryIdentity::Session { .. });
        // Static grants with a key may have no client that knows of them.
        let named = matches!(client, RetryIdentity::Key(_));
        let life = match claim.life {
            0 => Lifetime::Static,
            1..=3 if named => Lifetime::Static,
            1 | 2 => Lifetime::Lease {
                ttl_ms: ttl_of(claim.life),
            },
            LONGEST_LEASE => Lifetime::Lease {
                ttl_ms: LEASE_MS_MAX,
            },
            6.. => Lifetime::Fixed {
                ms: ttl_of(claim.life),
            },
            _ if in_session => Lifetime::Session,
            _ => Lifetime::Lease {
                ttl_ms: ttl_of(claim.life),
            },
        };
        let by_number = parts
            .iter()
            .any(|part| matches!(part.mode, Mode::Permits { .. }));
        let may_have_owner = self.level >= Level::VERSION_0_3 && life != Lifetime::Session;
        let owner = OWNERS
            .get(usize::from(claim.owner))
            .filter(|_| may_have_owner);
        let claim = Acquire {
            parts: LockSet::new(parts).expect("a claim"),
            owner: owner.map(|it| Bytes::from(*it)),
            count: claim.count.filter(|_| any.is_some()),
            search_hash: claim.search.filter(|_| any.is_some()),
            pool: None,
            detached: false,
            trust_rule: None,
            required_limits: None,
            value: None,
            life,
            wait_ms: wait_of(claim.wait),
            holder: Bytes::from(format!("holder {}", self.command_ids + 1)),
            reentrant: enters && life == Lifetime::Session && !by_number,
            delay_ms: delay_of(claim.delay),
            priority: priority_of(claim.priority),
            tolerates: tags_of(claim.tolerates),
            any,
        };
        command(zone, client, Operation::Acquire(claim))
    }

    /// Changes a claim for any before its retry.
    pub(super) fn change_pool(&self, claim: &mut Acquire, change: PoolChange) {
        match change {
            PoolChange::Search(hash) => claim.search_hash = hash,
            PoolChange::Count(count) => claim.count = Some(count),
            PoolChange::Candidates => {
                let all = LockSet::alike(self.known.keys.clone(), claim.parts.first().mode);
                claim.parts = all.expect("different locks");
            }
        }
    }

    /// Keys of a grant, and rarely one that it does not have.
    pub(super) fn convert(
        &self,
        grant: u8,
        parts: &[(u8, u8)],
        wait: u8,
    ) -> Option<(ZoneId, Convert)> {
        let (zone, fence, _) = self.pick_grant(grant, 0)?;
        let mut changed: Vec<Part> = Vec::new();
        for (nth, share) in parts {
            let (.., key) = self.pick_grant(grant, if *nth > 3 { 7 } else { *nth })?;
            let at = self.known.keys.iter().position(|known| *known == key)?;
            let mode = mode_of(u8::try_from(at).ok()?, *share);
            if changed.iter().all(|part| part.key != key) {
                changed.push(Part { key, mode });
            }
        }
        let convert = Convert {
            fence,
            parts: LockSet::new(changed).ok()?,
            wait_ms: wait_of(wait),
        };
        Some((zone, convert))
    }
}

const OWNERS: [&str; 4] = ["ci", "ci", "ci", "ann"];

/// Numbers below this mean a claim for any of the locks, and the first one to try.
const ANY: u8 = 4;

const fn wait_of(choice: u8) -> u64 {
    [0, 0, 700, 3000, 9000, 60_000, 300_000, 900_000][choice as usize % 8]
}

/// Half of the claims have no priority.
const fn priority_of(choice: u8) -> u8 {
    match choice {
        0..=2 => 1,
        3 => 2,
        4 => 3,
        5 => PRIORITY_MAX,
        _ => 0,
    }
}

/// Mostly none. While a lock delay lasts, little else happens.
const fn delay_of(choice: u8) -> u64 {
    match choice {
        0 | 1 => 400,
        2 => 3000,
        3 => 20_000,
        _ => 0,
    }
}

pub(super) const fn ttl_of(choice: u8) -> u64 {
    [500, 1200, 3000, 10_000, 30_000, 600_000][choice as usize % 6]
}

pub(super) const fn lease_of(choice: u8) -> u64 {
    match choice {
        LONGEST_LEASE => LEASE_MS_MAX,
        _ => ttl_of(choice),
    }
}

/// Some are longer than the ttl of a session.
pub(super) const fn grace_of(choice: u8) -> u64 {
    [GRACE_MS_MIN, 6000, 20_000][choice as usize % 3]
}

/// How long a holder may keep a revoked lock: from less than it may believe to more than any ttl.
pub(super) const fn revoke_delay_of(choice: u8) -> u64 {
    [0, 300, 2000, 6000, 20_000, 150_000][choice as usize % 6]
}

/// Mostly exclusive and shared, with permits for one key, and sometimes any mode.
const fn mode_of(key: u8, choice: u8) -> Mode {
    match (key, choice) {
        (_, 15) => Mode::Permits { n: 1, capacity: 3 },
        (_, 14) => Mode::ProtectedWrite,
        (2, 13) => Mode::Shared,
        (2, 12) => Mode::Permits { n: 1, capacity: 4 },
        (2, 0..=11) => Mode::Permits {
            n: 1 + choice as u32 % 3,
            capacity: 3,
        },
        (3, 13) => Mode::Null,
        (3, 12) => Mode::ConcurrentRead,
        (3, 11) => Mode::ConcurrentWrite,
        (3, 9 | 10) => Mode::ProtectedWrite,
        (_, 0..=5) => Mode::Exclusive,
        _ => Mode::Shared,
    }
}
