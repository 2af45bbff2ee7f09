//! The commands `acquire`, `release`, `explain`, `show` and `ls`.

use crate::args::{
    AcquireArgs, ClaimArgs, ExplainArgs, GrantProofArgs, LsArgs, ReleaseArgs, ServiceArgs,
    ShowArgs, ShowReservedArgs, Ttl, holder_name,
};
use crate::commands::admin::user;
use crate::commands::limit::{ApplicableLimits, warn_if_no_limit_applies};
use crate::connect::lock_loss_reason;
use crate::connect::native_client::{
    NOTICE_DELAY, await_with_slow_notice, client_options, connect_client,
};
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use crate::output::table::TablePrinter;
use crate::output::{lock_view, suggested_commands};
use bytes::Bytes;
use std::time::Duration;
use tenure_client::{
    Client, ClientRequest, Error, Explained, Failed, Guard, Listing, LockRequest, Mode, Proof,
    Selector, TicketId, codes,
};
use tenure_core::base::limits::{PAGE_MAX, WAIT_MS_MAX};
use tenure_core::protocol::key::encode_path_prefix;
use tenure_core::query::selector_including_reserved;
use tenure_rt::clock;

/// The request of `lock` and `acquire`. `holder` is the default name.
pub(crate) fn build_lock_request(
    client: &Client,
    claim: &ClaimArgs,
    holder: String,
) -> LockRequest {
    let holder = claim.holder.clone().unwrap_or(holder);
    let mode = claim.share.mode().unwrap_or(Mode::Exclusive);
    let mut names = claim.names.iter().cloned();
    let request = match (names.next(), &claim.limits) {
        (Some(first), None) => client.lock_key(first),
        (Some(first), Some(pairs)) => client.lock_key(first).limits(pairs, claim.limit_permits),
        (None, Some(pairs)) => client.limits(pairs, claim.limit_permits),
        (None, None) => unreachable!("the parser requires a name or limits"),
    };
    let mut request = request.mode(mode).holder(&holder);
    for key in names {
        request = request.and_key(key, mode);
    }
    for part in &claim.and {
        request = request.and_key(part.key.clone(), part.mode);
    }
    request = claim.or.iter().cloned().fold(request, LockRequest::or_key);
    if claim.overlap {
        request = request.overlapping();
    }
    if let Some(value) = &claim.value {
        request = request.value(value.clone());
    }
    let request = request.lock_delay(claim.lock_delay);
    let request = request.priority(claim.priority);
    let request = match (claim.ttl, claim.expires) {
        (_, Some(after)) => request.expires(after),
        (Ttl::Lease(ttl), None) => request.ttl(ttl),
        (Ttl::None, None) => request.forever(),
    };
    request.tolerates(claim.tolerates.clone().unwrap_or_default())
}

/// Prints the warnings about a grant, or describes why there is none.
pub(crate) async fn report_acquire_result(
    client: &Client,
    outcome: Result<Guard, Error>,
    claim: &ClaimArgs,
) -> Result<Guard, Exit> {
    match outcome {
        Ok(guard) => {
            for warning in guard.grant().warnings() {
                eprintln!("tenure: warning: {warning}");
            }
            let written_on = guard.grant().key();
            if claim.value.is_some() && !claim.names.contains(written_on) && !claim.and.is_empty() {
                let name = print::format_lock_name(written_on);
                eprintln!(
                    "tenure: warning: --value was written on {name}, because it sorts first among the locks"
                );
            }
            warn_if_no_limit_applies(client, claim).await;
            Ok(guard)
        }
        Err(error) => {
            let mut exit = not_acquired_error(&error);
            let ahead =
                clock::timeout(NOTICE_DELAY, find_waiting_writer(client, claim, &error)).await;
            if let Some(writer) = ahead.flatten() {
                exit.message +=
                    &format!("; {writer} waits to write, and later readers wait behind it");
            }
            Err(exit)
        }
    }
}

/// The waiting client that kept a reader from a lock which only readers hold.
async fn find_waiting_writer(client: &Client, claim: &ClaimArgs, error: &Error) -> Option<String> {
    let by = &error.rejection()?.by;
    let only_readers = !by.is_empty() && by.iter().all(|by| by.mode == Mode::Shared);
    let is_reader = claim.share.mode() == Some(Mode::Shared);
    let name = claim.names.first().filter(|_| is_reader && only_readers)?;
    let waiters = client.inspect(name.clone()).await.ok()?.value.waiters;
    let writer = waiters.iter().find(|waiter| waiter.mode != Mode::Shared)?;
    Some(print::terminal_safe_text(&writer.holder))
}

/// The name of the user, for the history of the configuration.
pub(crate) fn operator_name() -> String {
    holder_name::for_process(rustix::process::getpid(), "".as_ref())
}

pub(crate) async fn acquire(acquire: &AcquireArgs) -> Result<(), Exit> {
    let client = Client::connect(client_options(
        &acquire.view.service,
        acquire.claim.key.as_ref(),
    ))?;
    let request =
        build_lock_request(&client, &acquire.claim, holder_name::for_parent_process()).no_renewal();
    let outcome = request.wait(acquire.wait).acquire().await;
    let guard = report_acquire_result(&client, outcome, &acquire.claim).await?;
    let grant = guard.grant().clone();
    print::print_grant(&grant, &guard.leave().text(), acquire.view.output)
}

pub(crate) async fn explain_acquire(words: &ExplainArgs) -> Result<(), Exit> {
    let args = &words.acquire;
    if let Some(name) = &words.user {
        return user::explain(name, args).await;
    }
    let client = connect_client(&args.view.service)?;
    let request =
        build_lock_request(&client, &args.claim, holder_name::for_parent_process()).wait(args.wait);
    let explained = request.clone().explain().await?.value;
    let lacks_wait = args.wait.is_zero() && matches!(explained, Explained::Fail(_)) && {
        let waiting = request.wait(Duration::from_millis(WAIT_MS_MAX));
        matches!(waiting.explain().await?.value, Explained::Wait { .. })
    };
    let limits = match &args.claim.limits {
        Some(pairs) => Some(ApplicableLimits::fetch(&client, pairs).await?),
        None => None,
    };
    if let (Some(limits), OutputFormat::Table) = (&limits, args.view.output) {
        limits.print()?;
    }
    let limits = limits.as_ref().map(ApplicableLimits::to_json);
    print::print_dry_run_result(&explained, limits, args.view.output).map_err(|mut exit| {
        if lacks_wait && exit.code == Code::Refused {
            exit.message += "; with --wait, or in `tenure lock`, it would wait";
        }
        exit
    })
}

/// Prints what a request would result in.
pub(crate) async fn print_dry_run(
    client: &Client,
    request: ClientRequest,
    output: OutputFormat,
) -> Result<(), Exit> {
    print::print_dry_run_result(&client.explain(request).await?.value, None, output)
}

/// A client, and the proof of a grant for it.
pub(crate) fn connect_with_proof(
    grant: &GrantProofArgs,
    service: &ServiceArgs,
) -> Result<(Client, Proof), Exit> {
    if grant.token.key.is_some() && grant.key.is_none() {
        let message = "the token is bound to a key: add --key FILE";
        return Err(Exit::usage(message));
    }
    let client = Client::connect(client_options(service, grant.key.as_ref()))?;
    let proof = Proof::by_text(grant.name.clone(), grant.token);
    Ok((client, proof))
}

pub(crate) async fn release(release: &ReleaseArgs) -> Result<(), Exit> {
    let (client, proof) = connect_with_proof(&release.grant, &release.service)?;
    let to = release.to.map(TicketId::new);
    if release.trial.explain {
        let request = match to {
            Some(to) => ClientRequest::Transfer { proof, to },
            None => ClientRequest::release(proof),
        };
        return print_dry_run(&client, request, OutputFormat::Table).await;
    }
    if let Some(to) = to {
        let handed = client.transfer(proof, to).await;
        handed.map_err(|error| token_request_error(&error, error_with_holders))?;
        return print::print_line("Transferred.");
    }
    let (key, fence) = (proof.key.clone(), proof.fence);
    if !client.release(proof).await? {
        return print::print_line("Released.");
    }
    match lock_loss_reason::find_loss_reason(&client, key, fence).await {
        None => print::print_line("The lock had already ended."),
        Some(how) => {
            let message = format!("the lock was lost before it was released: {how}");
            Err(Exit::new(Code::Lost, message))
        }
    }
}

pub(crate) async fn show_lock(show: &ShowArgs) -> Result<(), Exit> {
    let client = connect_client(&show.view.service)?;
    let key = show.name.clone();
    let seen = match show.freshness.stale {
        true => await_with_slow_notice(client.inspect_stale(key)).await?,
        false => await_with_slow_notice(client.inspect(key)).await?,
    };
    print::warn_if_stale(&seen);
    match show.view.output {
        OutputFormat::Json => print::print_line(lock_view::to_json(&seen.value)),
        OutputFormat::Table => print::print_lines(lock_view::format_lines(&seen.value)),
    }
}

pub(crate) async fn list_locks(ls: &LsArgs) -> Result<(), Exit> {
    let client = connect_client(&ls.view.service)?;
    let mut table = TablePrinter::new(["LOCK", "MODE", "LEFT", "WAITING", "HOLDER"]);
    let mut listing = Listing {
        prefix: ls
            .prefix
            .as_deref()
            .map_or_else(Bytes::new, encode_path_prefix),
        labels: ls.labels.clone(),
        tolerates: ls.tolerates.clone(),
        selector: ls.selector.clone(),
        order: ls.sort.clone().unwrap_or_default(),
        after: None,
        limit: PAGE_MAX,
    };
    loop {
        let read = async |selector| {
            let listing = Listing {
                selector,
                ..listing.clone()
            };
            match ls.freshness.stale {
                true => client.list_stale(listing).await,
                false => client.list(listing).await,
            }
        };
        let seen = await_with_slow_notice(read_with_reserved_locks(
            ls.selector.as_ref(),
            ls.kinds,
            ls.view.output,
            read,
        ))
        .await?;
        if listing.after.is_none() {
            print::warn_if_stale(&seen);
        }
        let page = seen.value;
        match ls.view.output {
            OutputFormat::Table => table.print_page(page.locks.iter().map(lock_view::to_row))?,
            OutputFormat::Json => print::print_lines(page.locks.iter().map(lock_view::to_json))?,
        }
        match page.locks.last() {
            Some(last) if page.more => listing.go_on_behind(last.key.clone(), last.waiting),
            Some(_) | None => return Ok(()),
        }
    }
}

/// Reads with a selector that also selects the locks of limits and work queues. JSON has them only
/// with `--reserved`, because released scripts do not expect them.
pub(crate) async fn read_with_reserved_locks<T>(
    selector: Option<&Selector>,
    kinds: ShowReservedArgs,
    output: OutputFormat,
    read: impl AsyncFn(Option<Selector>) -> Result<T, Error>,
) -> Result<T, Error> {
    if output == OutputFormat::Json && !kinds.reserved {
        return read(selector.cloned()).await;
    }
    match read(selector_including_reserved(selector)).await {
        // Servers of the first release have no such locks, and do not know their names.
        Err(error) if error.is(codes::BAD_VALUE) => read(selector.cloned()).await,
        result => result,
    }
}

/// The error for a lock that was not acquired, with its holders.
pub(crate) fn not_acquired_error(error: &Error) -> Exit {
    let mut exit = error_with_holders(error);
    if error.is(codes::WAIT_TIMEOUT) {
        exit.code = Code::WaitTimeout;
    } else if UNAVAILABLE.iter().any(|code| error.is(*code)) {
        exit.code = Code::NotAcquired;
    }
    exit
}

/// The error for a request with a token. `other` describes all refusals but that of a grant which has
/// ended.
pub(crate) fn token_request_error(error: &Error, other: fn(&Error) -> Exit) -> Exit {
    match error.is(codes::NOT_HELD) {
        true => Exit::new(Code::Lost, error_with_holders(error)),
        false => other(error),
    }
}

/// The error for a refused request, with the holders of the lock.
pub(crate) fn error_with_holders(error: &Error) -> Exit {
    let by = error.rejection().map(|no| no.by.as_slice());
    let mut exit = refusal_error(error);
    exit.message += &print::format_holders(by.unwrap_or_default());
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
    let message = match error {
        _ if error.is(codes::BAD_PROOF) => format!("{error}: {NOT_OF_THIS_LOCK}"),
        _ if error.is(codes::UNKNOWN_ZONE) => {
            format!("{error}: {}", suggested_commands::unknown_zone_advice())
        }
        _ => error.to_string(),
    };
    Exit {
        code,
        message,
        has_reason: error.rejection().is_some(),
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

const NOT_OF_THIS_LOCK: &str = "the token belongs to another lock or to another --key";

/// Refusals of a claim that mean "not available now", as a closed zone and a full quota do for any
/// request: it can succeed once other clients or an operator have acted. Scripts take them for a
/// normal outcome, so no lasting error may be here.
const UNAVAILABLE: [codes::Code; 10] = [
    codes::HELD,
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
const USAGE: [codes::Code; 5] = [
    codes::INVALID,
    codes::INVALID_COMMAND_BODY,
    codes::BAD_VALUE,
    codes::TOO_LONG,
    codes::UNKNOWN_ZONE,
];
