//! Notes when servers stopped answering. Other claims go before those of a server that does not
//! confirm an offer in time, so the order of a queue is only promised between such pauses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tenure_core::base::limits::ANSWER_MS;

/// How long a server has to confirm an offer.
pub(super) const OFFER: Duration = Duration::from_millis(ANSWER_MS);

/// A time in which a server answered without a pause.
#[derive(Clone, Copy, Debug)]
struct Span {
    first: Instant,
    last: Instant,
}

/// The newest time without a pause of each server, as all clients together saw it.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Mutex<BTreeMap<SocketAddr, Span>>);

impl Pauses {
    /// Notes an answer that this server got from the log.
    pub(super) fn record_answer(&self, server: SocketAddr, at: Instant) {
        let new = Span {
            first: at,
            last: at,
        };
        let mut spans = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let span = spans.entry(server).or_insert(new);
        if at.saturating_duration_since(span.last) > OFFER / 2 {
            *span = new;
        }
        span.last = span.last.max(at);
    }

    /// Whether this server could confirm every offer that was open at `sent` or later. A missed
    /// offer to another claim counts too: it puts all claims of the server behind the others.
    pub(super) fn has_no_pause_since(&self, server: SocketAddr, sent: Instant) -> bool {
        let spans = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let span = spans.get(&server);
        span.is_some_and(|span| span.first + OFFER <= sent)
    }
}

#[test]
fn a_claim_counts_from_a_second_after_the_last_pause_of_its_server() {
    let (pauses, zero) = (Pauses::default(), Instant::now());
    let at = |ms| zero + Duration::from_millis(ms);
    let server = |port| SocketAddr::from(([127, 0, 0, 1], port));
    for ms in (0..=2_000).step_by(400) {
        pauses.record_answer(server(1), at(ms));
    }
    assert!(pauses.has_no_pause_since(server(1), at(1_000)));
    assert!(!pauses.has_no_pause_since(server(1), at(999)));
    assert!(!pauses.has_no_pause_since(server(2), at(1_000)));

    pauses.record_answer(server(1), at(2_600));
    assert!(
        !pauses.has_no_pause_since(server(1), at(1_900)),
        "sent before it"
    );
    assert!(
        !pauses.has_no_pause_since(server(1), at(2_700)),
        "sent just after"
    );
    assert!(pauses.has_no_pause_since(server(1), at(3_600)));
}
