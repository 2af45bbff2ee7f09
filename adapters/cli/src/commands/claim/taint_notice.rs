//! Tells the user when a waiting claim is held up by a taint.

use crate::connect::native_client::NOTICE_DELAY;
use crate::output::escape::terminal_safe_text;
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::{Explained, LockRequest, codes};
use tenure_rt::clock;

/// The checks become rarer up to this interval, because thousands of clients may wait for hours.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Prints a line for each new taint that stops this request, for as long as it is polled.
pub(crate) async fn print_taints_while_waiting(request: LockRequest) -> Infallible {
    let mut interval = NOTICE_DELAY;
    let mut printed = None;
    loop {
        clock::sleep(interval).await;
        interval = INTERVAL_MAX.min(interval + NOTICE_DELAY);
        let reason = match request.clone().explain().await.map(|seen| seen.value) {
            Ok(Explained::Fail(no)) if no.code == codes::TAINTED.number => Some(no.text),
            Ok(_) => None,
            Err(_) => continue, // the claim itself reports an outage
        };
        if let Some(reason) = reason.as_ref().filter(|_| reason != printed) {
            let reason = terminal_safe_text(reason);
            eprintln!("tenure: waiting until a taint is removed: {reason}");
        }
        printed = reason;
    }
}
