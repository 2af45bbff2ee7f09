//! The answer to a dry run.

use super::LockSet;
use crate::{Blocker, Rejection};
use tenure_core::wire::client::Explained as Core;

/// What would become of a request that is only explained.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Explained {
    /// A claim would get these locks at once, or a conversion would change them to these modes.
    Get(LockSet),
    /// The claim would wait.
    Wait {
        /// Its position in the queue.
        position: u64,
        /// The holders that it would wait for, a few at most.
        by: Vec<Blocker>,
    },
    /// The request would be done.
    Do {
        /// The holders that would lose a lock by it, a few at most.
        ends: Vec<Blocker>,
    },
    /// The request would be refused.
    Fail(Rejection),
}

impl Explained {
    pub(crate) fn from_core(from: Core) -> Self {
        match from {
            Core::Get(locks) => Self::Get(LockSet::from_core(locks)),
            Core::Wait { position, by } => Self::Wait { position, by },
            Core::Do { ends } => Self::Do { ends },
            Core::Fail(rejection) => Self::Fail(rejection),
        }
    }
}
