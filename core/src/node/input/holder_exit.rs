//! What becomes of a grant whose holder is known to have died.

use super::{ClientRequest, Proof};
use crate::protocol::command::{Cause, Force};
use crate::protocol::key::KeyKind;

/// What may keep a lock closed after its holder's death.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExitTerms {
    /// How long the grant has lasted.
    pub held_ms: u64,
    /// The minimum time, which counts from the grant.
    pub at_least_ms: u64,
    /// The grant's lock delay.
    pub lock_delay_ms: u64,
}

impl ClientRequest {
    /// The request that ends such a grant. `None` if only the end of its lease keeps both of its terms.
    pub fn for_holder_exit(proof: Proof, terms: ExitTerms) -> Option<Self> {
        let ExitTerms { at_least_ms, .. } = terms;
        if proof.key.kind() == KeyKind::Channel {
            // The item may be what killed its worker.
            return Some(Self::fail_attempt(
                proof,
                None,
                "the worker's connection ended".into(),
            ));
        }
        match (terms.held_ms < at_least_ms, terms.lock_delay_ms > 0) {
            (false, false) => Some(Self::Release { proof, all: true }),
            (true, false) => Some(Self::ReleaseAtLeast { proof, at_least_ms }),
            // A release would skip the delay, although the holder's writes may be on their way.
            (false, true) => Some(Self::Force(Force {
                key: proof.key,
                fence: proof.fence,
                after_ms: None,
                cause: Cause {
                    by: "server".into(),
                    reason: "the holder's process has ended".into(),
                },
            })),
            (true, true) => None,
        }
    }
}
