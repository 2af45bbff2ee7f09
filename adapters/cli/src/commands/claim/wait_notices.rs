//! Tells the user what a claim waits for.

use crate::args::ClaimArgs;
use crate::connect::native_client::NOTICE_DELAY;
use crate::output::blockers::{
    describe_blocker, describe_blockers, describe_kept_for, split_kept_for,
};
use crate::output::escape::terminal_safe_text;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use tenure_client::{Client, Explained, LockRequest, codes};
use tenure_rt::clock;

/// The checks become rarer up to this interval, because thousands of clients may wait for hours.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Prints a line for each new taint or full disk that stops this request, for as long as it is polled.
pub(crate) async fn print_refusals_while_waiting(request: LockRequest) -> Infallible {
    let mut interval = NOTICE_DELAY;
    let mut printed = None;
    loop {
        clock::sleep(interval).await;
        interval = INTERVAL_MAX.min(interval + NOTICE_DELAY);
        let reason = match request.clone().explain().await.map(|seen| seen.value) {
            Ok(Explained::Fail(no)) if no.code == codes::TAINTED.number => {
                Some(format!("a taint is removed: {}", no.text))
            }
            Ok(_) => None,
            Err(error) if error.is(codes::DISK_FULL) => {
                Some(format!("the servers have disk space: {error}"))
            }
            Err(_) => continue, // the claim itself reports an outage
        };
        if let Some(reason) = reason.as_ref().filter(|_| reason != printed) {
            let reason = terminal_safe_text(reason);
            eprintln!("tenure: waiting until {reason}");
        }
        printed = reason;
    }
}

/// Prints which client holds the lock, if it is not granted soon.
pub(crate) async fn print_holder_while_waiting(
    client: &Client,
    request: LockRequest,
    claim: &ClaimArgs,
) -> Infallible {
    clock::sleep(NOTICE_DELAY).await;
    print_holder(client, request, claim).await;
    pending().await
}

async fn print_holder(client: &Client, request: LockRequest, claim: &ClaimArgs) {
    let explain = async |request: LockRequest| request.explain().await.map(|seen| seen.value);
    let Ok(Explained::Wait { by, .. }) = explain(request.clone()).await else {
        return;
    };
    // Only the refusal of a claim that does not wait names the full limit.
    if claim.limits.is_some()
        && let Ok(Explained::Fail(no)) = explain(request.wait(Duration::ZERO)).await
        && no.code == codes::LIMITED.number
    {
        let holders = describe_blockers(client, &no.by, None).await;
        eprintln!("tenure: waiting for a permit: {}{holders}", no.text);
    } else if let ([], Some(earlier)) = split_kept_for(&by) {
        // Beside a holder, that claim may be this one.
        eprintln!("tenure: waiting, because {}", describe_kept_for(earlier));
    } else if let Some(by) = by.first() {
        let subject = match (&*claim.names, &*claim.and, &claim.limits) {
            _ if claim.count > 1 => format!("{} locks of the pool", claim.count),
            ([one], [], None) if claim.or.is_empty() => one.to_string(),
            ([], _, None) => "a lock of the pool".to_owned(),
            (_, _, None) => "one of its locks".to_owned(),
            ([], [], Some(_)) => "a permit of a limit".to_owned(),
            (_, _, Some(_)) => "one of its locks or limits".to_owned(),
        };
        let holder = describe_blocker(client, by, Some(&claim.claimed_locks())).await;
        eprintln!("tenure: waiting for {subject}, held by {holder}");
    }
}
