//! Limits the invalid authorization codes that reach a provider.
//!
//! Only the provider can tell that a code is invalid. With one limit for all clients, a stranger could keep
//! all people from signing in, so each sender has its own.

use http::HeaderMap;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tenure_core::base::time::HostTime;

const INTERVAL: Duration = Duration::from_mins(1);
/// How many codes of a sender may be refused or under way before it must wait.
const BURST: u32 = 10;
/// Further senders share one limit.
const SENDERS_MAX: usize = 64;
/// Further clients behind one address share its limit. Any client can claim to be a proxy.
const PROXIED_MAX: usize = 16;

/// Who has sent a code.
#[derive(Clone, Copy, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct CodeSender {
    address: Option<IpAddr>,
    /// The client for which a proxy at that address speaks.
    proxied: Option<IpAddr>,
}

impl CodeSender {
    /// A proxy appends its client to `X-Forwarded-For`, so only the last entry counts.
    pub(crate) fn new(address: Option<IpAddr>, headers: &HeaderMap) -> Self {
        let last = headers.get_all("x-forwarded-for").iter().next_back();
        let proxied =
            last.and_then(|value| value.to_str().ok()?.rsplit(',').next()?.trim().parse().ok());
        Self { address, proxied }
    }
}

/// For each sender, the time at which its failures no longer count.
#[derive(Default)]
pub(super) struct CodeLimit(BTreeMap<CodeSender, HostTime>);

/// The sender to which an attempt was charged.
pub(super) struct Charge(CodeSender);

impl CodeLimit {
    /// Counts an attempt as a failure. `None` if the sender must wait.
    pub(super) fn charge(&mut self, mut from: CodeSender, now: HostTime) -> Option<Charge> {
        self.0.retain(|_, until| *until > now);
        let neighbors = self
            .0
            .keys()
            .filter(|client| client.address == from.address)
            .count();
        if neighbors >= PROXIED_MAX && !self.0.contains_key(&from) {
            from.proxied = None;
        }
        if self.0.len() >= SENDERS_MAX && !self.0.contains_key(&from) {
            from = CodeSender::default();
        }
        let until = self.0.entry(from).or_insert(now);
        (until.since(now) <= INTERVAL * (BURST - 1)).then(|| {
            *until = until.plus(INTERVAL);
            Charge(from)
        })
    }

    /// The provider has not refused the code.
    pub(super) fn refund(&mut self, charge: &Charge) {
        if let Some(until) = self.0.get_mut(&charge.0) {
            *until = until.minus(INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn direct(last: u8) -> CodeSender {
        CodeSender::new(Some([127, 0, 0, last].into()), &HeaderMap::new())
    }

    fn proxied(last: u8) -> CodeSender {
        let mut headers = HeaderMap::new();
        headers.insert(
            "x-forwarded-for",
            format!("127.9.9.9, 127.0.1.{last}")
                .parse()
                .expect("it is text"),
        );
        CodeSender::new(direct(1).address, &headers)
    }

    #[test]
    fn a_flood_gets_one_attempt_a_minute_and_delays_no_other_sender() {
        for (sender, senders_max) in [
            (direct as fn(u8) -> CodeSender, SENDERS_MAX),
            (proxied, PROXIED_MAX),
        ] {
            let mut limit = CodeLimit::default();
            let mut passed = 0;
            for second in 0..=600 {
                let now = HostTime::ZERO.plus(Duration::from_secs(second));
                passed += usize::from(limit.charge(sender(1), now).is_some());
                let valid = limit.charge(sender(2), now).expect("it has had no failure");
                limit.refund(&valid);
            }
            assert_eq!(passed, 10 + 10);
            let mut limit = CodeLimit::default();
            let of_many = (0..=255).filter_map(|it| limit.charge(sender(it), HostTime::ZERO));
            assert_eq!(of_many.count(), senders_max + 10);
        }
    }
}
