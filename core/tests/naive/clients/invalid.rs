//! Invalid requests, each with a single error.

use super::{Clients, cause, zone_of};
use crate::strategy::{INVALID_KINDS, INVALID_SHARING_KINDS, Sender};
use bytes::Bytes;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::base::limits::{
    FIXED_MS_MAX, GRACE_MS_MIN, LEASE_MS_MAX, LOCK_DELAY_MS_MAX, NOTICE_MS_MAX, PERMITS_MAX,
    PRIORITY_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX, WAIT_MS_MAX,
};
use tenure_core::protocol::command::{
    Acquire, Command, Convert, Force, Lifetime, Mode, Operation, Write,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

/// The number of invalid claims, which come first.
const CLAIMS: u8 = 15;

/// An invalid claim that needs a session.
const OF_NO_SESSION: u8 = 8;

impl Clients {
    pub(super) fn invalid_command(&mut self, sender: &Sender, kind: u8) -> Command {
        let key = self.known.keys[0].clone();
        let operation = if kind < CLAIMS {
            Operation::Acquire(invalid_claim(key, kind))
        } else if kind < INVALID_KINDS {
            invalid_operation(key, kind)
        } else {
            invalid_sharing(key, kind - INVALID_KINDS)
        };
        let sender = if kind == OF_NO_SESSION {
            &Sender::Anonymous
        } else {
            sender
        };
        self.command_from(sender, zone_of(0), operation)
    }
}

fn invalid_claim(key: Key, kind: u8) -> Acquire {
    let mut claim = Acquire::of(LockSet::one(key.clone(), Mode::Exclusive), Lifetime::Static);
    let lease = |ttl_ms| Lifetime::Lease { ttl_ms };
    let fixed = |ms| Lifetime::Fixed { ms };
    match kind {
        0 => claim.life = lease(TTL_MS_MIN - 1),
        1 => claim.life = lease(LEASE_MS_MAX + 1),
        2 => claim.wait_ms = WAIT_MS_MAX + 1,
        3 => claim.parts = permits(key, 0, 3),
        4 => claim.parts = permits(key, 4, 3),
        5 => claim.parts = permits(key, 1, PERMITS_MAX + 1),
        6 => claim.reentrant = true,
        7 => claim.holder = Bytes::from(vec![b'h'; 129]),
        OF_NO_SESSION => claim.life = Lifetime::Session,
        9 => claim.delay_ms = LOCK_DELAY_MS_MAX + 1,
        10 => claim.priority = PRIORITY_MAX + 1,
        11 => claim.life = fixed(TTL_MS_MIN - 1),
        12 => claim.life = fixed(FIXED_MS_MAX + 1),
        13 => {
            claim.parts = permits(key, 1, 3);
            claim.any = Some(0);
        }
        _ => {
            claim.life = Lifetime::Session;
            claim.reentrant = true;
            claim.any = Some(0);
        }
    }
    claim
}

fn invalid_operation(key: Key, kind: u8) -> Operation {
    let fence = Fence::new(1);
    let force = |key, reason, after_ms| {
        Operation::Force(Force {
            key,
            fence,
            after_ms,
            cause: cause(reason),
        })
    };
    let write = |key, value| {
        Operation::Write(Write {
            key,
            fence: None,
            expect: None,
            value,
            labels: None,
            taints: None,
        })
    };
    match kind - CLAIMS {
        0 => force(key, "", None),
        1 => force(key, "it hangs", Some(NOTICE_MS_MAX + 1)),
        2 => Operation::Convert(Convert {
            fence,
            parts: permits(key, 4, 3),
            wait_ms: 0,
        }),
        3 => Operation::Resize { key, capacity: 0 },
        4 => write(key, None),
        5 => Operation::OpenSession {
            ttl_ms: TTL_MS_MAX,
            identifier: Bytes::new(),
            threads: true,
            grace_ms: Some(GRACE_MS_MIN - 1),
        },
        // Invalid only if a client sends it. Servers send it without one.
        6 => Operation::Detach {
            session: SessionId::new(1),
        },
        _ => write(key, Some(Bytes::from(vec![b'v'; VALUE_BYTES_MAX + 1]))),
    }
}

const _: () = assert!(INVALID_KINDS == CLAIMS + 8);

/// Only a lease may last longer than a day, and only a claim for any has a search.
fn invalid_sharing(key: Key, kind: u8) -> Operation {
    let fence = Fence::new(1);
    match kind {
        0 => Operation::OpenSession {
            ttl_ms: TTL_MS_MAX + 1,
            identifier: Bytes::new(),
            threads: true,
            grace_ms: None,
        },
        1 => Operation::ReleaseAtLeast {
            key,
            fence,
            at_least_ms: TTL_MS_MAX + 1,
        },
        2 => Operation::Renew {
            key,
            fence,
            ttl_ms: Some(LEASE_MS_MAX + 1),
        },
        _ => {
            let parts = LockSet::one(key, Mode::Exclusive);
            Operation::Acquire(Acquire {
                search_hash: Some(1),
                ..Acquire::of(parts, Lifetime::Static)
            })
        }
    }
}

const _: () = assert!(INVALID_SHARING_KINDS == 4);

fn permits(key: Key, n: u32, capacity: u32) -> LockSet {
    LockSet::one(key, Mode::Permits { n, capacity })
}
