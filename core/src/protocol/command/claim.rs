//! A claim, and the table of its options. A row spells an option once. Its field of [`Acquire`], its
//! level and its bytes in each format follow from that row.
//!
//! | column | |
//! |---|---|
//! | `since` | the `Level` from which all servers know the option. It is refused before that |
//! | `log` | its number in the log: see `protocol/log_codec/lock_claim.rs` |
//! | `native` | its register, if it has one: see `wire/client/lock_claim.rs` |
//! | `hash` | its number and value in the hash by which a retry is recognized. `machine/delivery/request_dedup.rs` has other forms for `reentrant`, `any` and `search_hash` |
//!
//! An option with the default value of its type is absent from all formats, so a new one changes no
//! other claim. The order of the rows is part of the formats: add new ones at the end.

use super::Lifetime;
use crate::base::feature_level::Level;
use crate::base::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::config::TrustRuleId;
use crate::protocol::is_default;
use crate::protocol::lock_set::LockSet;
use crate::protocol::pool::Pool;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use bytes::Bytes;

/// Calls a macro with all rows.
macro_rules! claim_options {
    ($apply:ident) => {
        $apply! {
            /// Whether the claim is re-entrant. If its session already holds all of the locks by a
            /// re-entrant claim with modes at least as strong, it enters that grant again instead of
            /// waiting for its own session.
            reentrant: bool, since: FIRST, log: 0, native: [REENTRANT], hash: [];
            /// The lock delay in milliseconds of agreed time. If the grant is lost, by time or to an
            /// operator, its locks stay closed for this long. After a release they are free at once.
            delay_ms: u64, since: FIRST, log: 1, native: [LOCK_DELAY_MS], hash: [number 17 (delay_ms)];
            /// The priority. Each level counts as an arrival `PRIORITY_STEP` earlier (rule 35).
            priority: u8, since: FIRST, log: 2, native: [PRIORITY], hash: [number 19 (priority)];
            /// The taints that the claim tolerates. It is refused for a lock with other taints.
            tolerates: Tags, since: FIRST, log: 3, native: [TOLERATES], hash: [text 21 (tolerates.as_bytes())];
            /// If set, one of the locks is enough (rule 44). The claim gets the first free one in the order
            /// of keys, starting at this index and wrapping around. If none is free, it gets the first that
            /// becomes free. `None` claims all locks.
            any: Option<u8>, since: FIRST, log: 4, native: [ANY], hash: [];
            /// The value that the grant writes on the first lock. A retry may lack it, since servers of
            /// earlier versions drop it.
            value: Option<Bytes>, since: SENDER_TIME, log: 5, native: [VALUE], hash: [];
            /// The name by which the claim's user finds the grant without its token.
            owner: Option<Bytes>, since: VERSION_0_3, log: 6, native: [OWNER],
                hash: [text 28 (owner.as_deref().unwrap_or_default())];
            /// How many locks a claim for any takes at once. `None` stands for one.
            count: Option<u8>, since: VERSION_0_4, log: 7, native: [LOCK_COUNT],
                hash: [number 29 (count.filter(|count| *count > 1).unwrap_or(0))];
            /// The hash of the search that has found the locks of a claim for any. A retry may name other
            /// locks, but must have the same search.
            search_hash: Option<u64>, since: VERSION_0_4, log: 8, native: [], hash: [];
            /// The pool in which a search has found the locks of a claim for any. The claim gets devices
            /// that are in it at the grant, named or not. A retry may lack it, since earlier levels drop it.
            pool: Option<Box<Pool>>, since: VERSION_0_5, log: 9, native: [POOL_LABELS], hash: [];
            /// Whether the claim waits without a client, as a booking of its owner.
            detached: bool, since: VERSION_0_5, log: 10, native: [], hash: [number 30 (detached)];
            /// The rule by which the user of a detached claim has signed in. The server sets it.
            trust_rule: Option<TrustRuleId>, since: VERSION_0_5, log: 11, native: [], hash: [];
            /// The limits that must apply to the claim when it arrives, separated by commas.
            required_limits: Option<Bytes>, since: VERSION_0_5, log: 12, native: [REQUIRED_LIMITS],
                hash: [text 31 (required_limits.as_deref().unwrap_or_default())];
        }
    };
}

pub(crate) use claim_options;

macro_rules! define_claim {
    ($($(#[$doc:meta])* $name:ident: $type:ty, since: $since:ident, log: $log:tt, native: $native:tt, hash: $hash:tt;)*) => {
        /// A claim: takes all of its locks at once, or waits for them in their queues.
        #[derive(Clone, Debug, Eq, PartialEq)]
        pub struct Acquire {
            /// The keys of the locks, each with its mode. The claim gets all or none.
            pub parts: LockSet,
            /// What ends the grant.
            pub life: Lifetime,
            /// How long the claim may wait, in milliseconds of agreed time. With 0 it does not wait.
            pub wait_ms: u64,
            /// The holder's name, for people.
            pub holder: Bytes,
            $($(#[$doc])* pub $name: $type,)*
        }

        impl Acquire {
            /// A claim with these locks and this life that does not wait, and has no options.
            pub fn of(parts: LockSet, life: Lifetime) -> Self {
                Self { parts, life, wait_ms: 0, holder: Bytes::new(), $($name: Default::default()),* }
            }

            /// The level from which all servers know the claim's options.
            pub(super) fn level_of_options(&self) -> Level {
                Level::FIRST$(.max(if is_default(&self.$name) { Level::FIRST } else { Level::$since }))*
            }
        }
    };
}

claim_options!(define_claim);

impl Acquire {
    /// How many locks the claim takes, if it is one for any.
    pub fn wanted_count(&self) -> usize {
        self.count.map_or(1, usize::from)
    }

    /// The names of the required limits. One that is no text is empty, and so invalid.
    pub fn required_limit_names(&self) -> impl Iterator<Item = &str> {
        let lists = self.required_limits.iter();
        lists.flat_map(|list| str::from_utf8(list).unwrap_or_default().split(','))
    }

    pub(crate) const fn has_pool_options(&self) -> bool {
        self.count.is_some() || self.search_hash.is_some() || self.pool.is_some()
    }

    /// Leaves out what a cluster at `level` does not know, and what the claim can do without.
    pub(crate) fn adapt_to_level(&mut self, level: Level) {
        if level < Level::VERSION_0_4 {
            self.search_hash = None;
        }
        self.wait_ms = super::wait_at_level(self.wait_ms, level);
        if level < Level::VERSION_0_5 || !self.has_room_for_pool() {
            self.pool = None;
        }
    }

    /// In a command, the pool takes the room of the value, which such a claim cannot have.
    pub(crate) fn has_room_for_pool(&self) -> bool {
        self.pool.as_ref().is_none_or(|pool| {
            let texts = self
                .parts
                .iter()
                .map(|part| part.key.as_bytes())
                .chain(pool.texts());
            texts.map(<[u8]>::len).sum::<usize>() <= KEY_BYTES_MAX + VALUE_BYTES_MAX
        })
    }
}
