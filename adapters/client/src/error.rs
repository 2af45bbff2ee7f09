//! The errors of the client.

use std::time::Duration;
use tenure_core::client::Failed;
use tenure_core::config::Unauthenticated;
use tenure_core::protocol::answer::Blocker;
use tenure_core::protocol::key::KeyError;
use tenure_core::wire::client::Rejection;
use tenure_core::wire::codes::{self, Code, Outcome};

const ID_TOKEN_ADVICE: &str = "not authenticated: this library does not exchange TENURE_ID_TOKEN; run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE";

/// What to tell a program without an API key, if it has an ID token.
pub(crate) fn id_token_advice() -> Option<&'static str> {
    let token = std::env::var_os("TENURE_ID_TOKEN")?;
    (!token.is_empty()).then_some(ID_TOKEN_ADVICE)
}

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The service refused the request, or no server answered.
    #[error(transparent)]
    Failed(Failed),
    /// The name is not valid for a lock.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The options are invalid.
    #[error("{0}")]
    Options(&'static str),
    /// The system gave no random number for the client's identifiers.
    #[error("the system has no random numbers: {0}")]
    Random(getrandom_v03::Error),
    /// The server's answer does not match the request.
    #[error("the server's answer does not match the request")]
    Confused,
    /// The client's task has ended, with its runtime.
    #[error("the client is closed")]
    Closed,
}

impl From<Failed> for Error {
    fn from(mut failed: Failed) -> Self {
        if let Failed::Rejected(rejection) = &mut failed
            && rejection.code == codes::UNAUTHENTICATED.number
            && rejection.text == Unauthenticated::Nothing.to_string()
            && let Some(advice) = id_token_advice()
        {
            rejection.text = advice.into();
        }
        Self::Failed(failed)
    }
}

impl Error {
    /// For a claim that a rate limit has refused: the earliest time for a retry.
    pub fn retry_after(&self) -> Option<Duration> {
        let rejection = self.rejection().filter(|_| self.is(codes::LIMITED))?;
        Blocker::first_return_ms(&rejection.by).map(Duration::from_millis)
    }

    /// The refusal of the service, if this is one. A blocker with the fence 0 is a waiting claim, such
    /// as the one for which a free lock of a pool is kept.
    pub const fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::Failed(Failed::Rejected(rejection)) => Some(rejection),
            _ => None,
        }
    }

    /// Whether the service refused with this code.
    pub fn is(&self, code: Code) -> bool {
        self.rejection().is_some_and(|no| no.code == code.number)
    }

    /// Whether another client has the lock, or a limit has no room, at once or until the wait ended.
    pub fn is_held(&self) -> bool {
        self.is(codes::HELD) || self.is(codes::LIMITED) || self.is(codes::WAIT_TIMEOUT)
    }

    /// Whether the request certainly has no effect: it was refused or never sent.
    pub const fn is_without_effect(&self) -> bool {
        match self {
            Self::Failed(failed) => match failed {
                Failed::Rejected(no) => matches!(no.outcome, Outcome::NotApplied),
                Failed::TimedOut { sent } => !*sent,
                Failed::Busy | Failed::NotMine(_) | Failed::Invalid(_) => true,
                Failed::SessionLost | Failed::TooLate => false,
            },
            Self::Key(_) | Self::Options(_) | Self::Random(_) => true,
            Self::Confused | Self::Closed => false,
        }
    }

    /// Whether no server could serve the request in time. If the last one answered with a temporary
    /// refusal, [`Self::rejection`] has it.
    pub const fn is_no_service(&self) -> bool {
        match self {
            Self::Failed(Failed::TimedOut { .. }) | Self::Closed => true,
            Self::Failed(Failed::Rejected(no)) => codes::is_no_service(no.code),
            _ => false,
        }
    }
}
