//! What becomes of a grant whose holder is known to have died.

use super::{ClientRequest, Proof};
use crate::protocol::command::{Cause, Force};
use crate::protocol::key::KeyKind;
use core::time::Duration;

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

impl ExitTerms {
    /// A release would skip the lock delay, although the holder's writes may be on their way. Forcing ignores
    /// a minimum time, so it must wait for the end of that.
    pub const fn needs_forcing(self) -> bool {
        self.lock_delay_ms > 0
    }

    /// Zero if there is none.
    pub const fn minimum_time_left(self) -> Duration {
        Duration::from_millis(self.at_least_ms.saturating_sub(self.held_ms))
    }
}

impl ClientRequest {
    /// The request that ends such a grant.
    pub fn for_holder_exit(proof: Proof, terms: ExitTerms) -> Self {
        if proof.key.kind() == KeyKind::Channel {
            // The item may be what killed its worker.
            Self::fail_attempt(proof, None, "the worker's connection ended".into())
        } else if terms.needs_forcing() {
            Self::Force(Force {
                key: proof.key,
                fence: proof.fence,
                after_ms: None,
                cause: Cause {
                    by: "server".into(),
                    reason: "the holder's process has ended".into(),
                },
            })
        } else if terms.minimum_time_left().is_zero() {
            Self::Release { proof, all: true }
        } else {
            let at_least_ms = terms.at_least_ms;
            Self::ReleaseAtLeast { proof, at_least_ms }
        }
    }
}
