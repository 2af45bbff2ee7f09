//! Turns the errors of the Rust client into messages and exit codes.

use crate::output::blockers::{ClaimedLocks, describe_blockers};
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::exit::{Code, Exit};
use crate::output::suggested_commands;
use tenure_client::{Client, Error, Failed, codes};

/// The error for a lock that was not acquired, with its holders.
pub(crate) async fn not_acquired_error(
    client: &Client,
    error: &Error,
    claim: Option<&ClaimedLocks>,
) -> Exit {
    let mut exit = error_with_holders(client, error, claim).await;
    if error
        .rejection()
        .is_some_and(|no| no.text.contains("the wait is too long"))
    {
        exit.message += ": the maximum is 30d, or 24h until all servers run version 0.5";
    }
    if error.is(codes::WAIT_TIMEOUT) {
        exit.code = Code::WaitTimeout;
    } else if UNAVAILABLE.iter().any(|code| error.is(*code)) {
        exit.code = Code::NotAcquired;
    }
    exit
}

/// The result of a request with a token, whose grant may have ended.
pub(crate) async fn token_request_result<T>(
    client: &Client,
    result: Result<T, Error>,
) -> Result<T, Exit> {
    match result {
        Ok(value) => Ok(value),
        Err(error) => Err(match error_with_holders(client, &error, None).await {
            exit if error.is(codes::NOT_HELD) => Exit::new(Code::Lost, exit),
            exit => exit,
        }),
    }
}

/// The error for a refused request, with the holders of the lock.
pub(crate) async fn error_with_holders(
    client: &Client,
    error: &Error,
    claim: Option<&ClaimedLocks>,
) -> Exit {
    let by = error.rejection().map(|no| no.by.as_slice());
    let mut exit = refusal_error(error);
    exit.message += &match error.retry_after() {
        Some(time) => format!("; retry in {}", format_duration_rounded_up(to_millis(time))),
        None if error.is(codes::NOT_FOUND) && matches!(claim, Some(ClaimedLocks::Pool)) => {
            ": add one with `tenure label NAME PAIRS`".to_owned()
        }
        None => describe_blockers(client, by.unwrap_or_default(), claim).await,
    };
    exit
}

/// The error for any other request.
fn refusal_error(error: &Error) -> Exit {
    let code = match error {
        _ if error.is_no_service() => Code::NoService,
        Error::Key(_) | Error::Options(_) | Error::Failed(Failed::Invalid(_)) => Code::Usage,
        _ if USAGE.iter().any(|code| error.is(*code)) => Code::Usage,
        _ if error.is(codes::UNAUTHENTICATED) || error.is(codes::FORBIDDEN) => Code::NotPermitted,
        _ if error.is(codes::ZONE_CLOSED) || error.is(codes::QUOTA) => Code::NotAcquired,
        _ => Code::Refused,
    };
    let says = |text: &str| error.rejection().is_some_and(|no| no.text.contains(text));
    let message = match error {
        _ if error.is(codes::BAD_PROOF) => format!("{error}: {NOT_OF_THIS_LOCK}"),
        _ if error.is(codes::CANCELLED) => CANCELLED.to_owned(),
        _ if error.is(codes::INVALID_COMMAND) => SERVER_TOO_OLD.to_owned(),
        // An older server refuses the locks of a claim with a count before it looks at the command.
        _ if says("only a claim can name several locks") => SERVER_TOO_OLD.to_owned(),
        // This version has parsed the selector.
        _ if error.is(codes::BAD_VALUE) && says("SELECTOR") => format!(
            "{error}: `not` and comparisons of versions need version 0.5, so upgrade the servers"
        ),
        // The parser has checked the ttl against the maximum of this version.
        _ if says("the ttl is too long") => {
            "some servers allow a ttl of at most 24h: upgrade them first (invalid)".to_owned()
        }
        _ if error.is(codes::UNKNOWN_ZONE) => {
            format!("{error}: {}", suggested_commands::unknown_zone_advice())
        }
        _ => error.to_string(),
    };
    Exit {
        code,
        message,
        has_reason: error.rejection().is_some(),
        refusal: error
            .rejection()
            .and_then(|rejection| codes::by_number(rejection.code)),
    }
}

impl From<Error> for Exit {
    fn from(error: Error) -> Self {
        refusal_error(&error)
    }
}

/// Handles an error of a command that follows events. An outage may be just what the user watches
/// for, so the command reports it, and continues when a server answers again.
pub(crate) fn tolerate_outage(error: &Error) -> Result<(), Exit> {
    if !error.is_no_service() || matches!(error, Error::Closed) {
        return Err(refusal_error(error));
    }
    eprintln!("tenure: {error}");
    Ok(())
}

/// The server's text also describes how HTTP clients lose a ticket.
const CANCELLED: &str = "the wait was cancelled by a user, or because this client was cut off; run the command again to queue anew (cancelled)";

/// An old server's own text has only the number of the command.
const SERVER_TOO_OLD: &str =
    "some servers run a version without this feature: upgrade them first (invalid-command)";

const NOT_OF_THIS_LOCK: &str = "the token belongs to another lock or to another --key. If several locks were taken together and have ended, name the first that `tenure acquire` printed";

/// Refusals of a claim that mean "not available now", as a closed zone and a full quota do for any
/// request: it can succeed once other clients or an operator have acted. Scripts take them for a
/// normal outcome, so no lasting error may be here.
const UNAVAILABLE: [codes::Code; 11] = [
    codes::HELD,
    codes::OWNED,
    codes::HAS_CAPACITY,
    codes::NO_PERMITS,
    codes::LIMITED,
    codes::TAINTED,
    codes::NO_ITEM,
    codes::TOO_FAST,
    codes::CANCELLED,
    codes::CONVERTING,
    codes::UPGRADE_DEADLOCK,
];

/// Refusals of arguments that only a server can recognize as invalid.
const USAGE: [codes::Code; 6] = [
    codes::INVALID,
    codes::INVALID_COMMAND,
    codes::INVALID_COMMAND_BODY,
    codes::BAD_VALUE,
    codes::TOO_LONG,
    codes::UNKNOWN_ZONE,
];

#[cfg(test)]
mod tests {
    use super::{Code, Error, Failed, codes, refusal_error};
    use tenure_client::Rejection;

    #[test]
    fn a_server_that_does_not_know_a_command_must_be_upgraded() {
        let exit = refusal_error(&Error::Failed(Failed::Rejected(Rejection {
            code: codes::INVALID_COMMAND.number,
            retryable: false,
            outcome: codes::INVALID_COMMAND.outcome,
            hard: false,
            text: "0x7048: this server does not know the command".to_owned(),
            by: Vec::new(),
            slot: None,
        })));
        assert_eq!(exit.code, Code::Usage);
        assert!(exit.message.contains("upgrade them first"), "{exit}");
    }
}
