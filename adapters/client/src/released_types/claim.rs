//! A claim when it is made, while it waits, and once it is granted. Each has a [`LockSet`].

use super::LockSet;
use crate::{Bytes, Fence, Key, Lifetime, Proof, SessionId, Tags, Token, WaiterView};
use tenure_core::base::ids::ZoneId;
use tenure_core::node::input::ProvableGrant;
use tenure_core::protocol::{answer, command};
use tenure_core::query;

/// A claim, for [`Client::explain`](crate::Client::explain). [`LockRequest`](crate::LockRequest)
/// describes its options.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Acquire {
    /// The keys of the locks, each with its mode.
    pub parts: LockSet,
    /// What ends the grant.
    pub life: Lifetime,
    /// How long the claim may wait, in milliseconds.
    pub wait_ms: u64,
    /// The holder's name, for people.
    pub holder: Bytes,
    /// Whether the claim is re-entrant.
    pub reentrant: bool,
    /// The lock delay in milliseconds.
    pub delay_ms: u64,
    /// The priority, from 0 to 9.
    pub priority: u8,
    /// The taints that the claim tolerates.
    pub tolerates: Tags,
    /// If set, one of the locks is enough, and the one with this index is tried first.
    pub any: Option<u8>,
}

impl Acquire {
    /// A claim with these locks and this life that does not wait, and defaults for the rest.
    pub const fn of(parts: LockSet, life: Lifetime) -> Self {
        Self {
            parts,
            life,
            wait_ms: 0,
            holder: Bytes::new(),
            reentrant: false,
            delay_ms: 0,
            priority: 0,
            tolerates: Tags::NONE,
            any: None,
        }
    }

    /// Whether the grant of this claim can write a value.
    pub fn may_have_value(&self) -> bool {
        self.clone().into_core().may_have_value()
    }

    pub(super) fn into_core(self) -> command::Acquire {
        command::Acquire {
            wait_ms: self.wait_ms,
            holder: self.holder,
            reentrant: self.reentrant,
            delay_ms: self.delay_ms,
            priority: self.priority,
            tolerates: self.tolerates,
            any: self.any,
            value: self.parts.value,
            owner: self.parts.owner,
            count: self.parts.count,
            search_hash: self.parts.search_hash,
            ..command::Acquire::of(self.parts.locks, self.life)
        }
    }
}

/// Defines a struct with a [`LockSet`] and these fields of its counterpart.
macro_rules! released_struct {
    ($(#[$doc:meta])* $module:ident::$name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Eq, PartialEq)]
        pub struct $name {
            /// The locks, each with its mode.
            pub parts: LockSet,
            $($(#[$field_doc])* pub $field: $type,)*
        }

        impl $name {
            pub(crate) fn from_core(from: $module::$name) -> Self {
                Self { parts: LockSet::from_core(from.parts), $($field: from.$field),* }
            }
        }
    };
}

released_struct! {
    /// One waiting claim, as it is at one position of the log.
    query::WaitingView {
        /// The claim, as shown in the queue of its first lock.
        waiter: WaiterView,
        /// Its position, as in [`PositionView`](crate::PositionView).
        position: u64,
    }
}

released_struct! {
    /// A claim that holds all of its locks.
    answer::Grant {
        /// The tenant.
        zone: ZoneId,
        /// Greater than every fence granted before in this zone.
        fence: Fence,
        /// What ends the grant.
        life: Lifetime,
        /// The session that the grant belongs to, if any.
        session: Option<SessionId>,
        /// The holder's name, for people.
        holder: Bytes,
        /// The milliseconds that were left at the answer. `None` if the grant has no end of its own.
        remaining_ms: Option<u64>,
        /// Whether this answers a retry, which extends nothing.
        replayed: bool,
        /// How often the session has entered the grant. Zero if the grant is not re-entrant.
        entered: u32,
        /// The lock delay in milliseconds, for which the locks stay closed if the grant is lost.
        delay_ms: u64,
    }
}

impl Grant {
    /// The lock that stands for the claim: the first in canonical order. The token depends on it.
    pub const fn key(&self) -> &Key {
        &self.parts.first().key
    }

    /// Warnings for the holder, as text. Most grants have none.
    pub fn warnings(&self) -> impl Iterator<Item = &'static str> {
        self.warnings_for(false)
    }

    /// Like [`Self::warnings`], for a caller that knows whether the claim has named an owner.
    pub fn warnings_for(&self, has_owner: bool) -> impl Iterator<Item = &'static str> {
        answer::grant_warnings(&self.parts.locks, self.life, self.remaining_ms, has_owner)
    }
}

impl ProvableGrant for Grant {
    fn proof(&self, token: Token) -> Proof {
        Proof {
            key: self.key().clone(),
            fence: self.fence,
            session: self.session,
            token,
            bound: None,
        }
    }
}
