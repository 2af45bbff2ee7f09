//! Limits the invalid authorization codes that reach a provider.
//!
//! Only the provider can tell that a code is invalid. With one limit for all clients, a stranger could keep
//! all people from signing in, so each address has its own.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tenure_core::base::time::HostTime;

const INTERVAL: Duration = Duration::from_mins(1);
/// How many codes of an address may be refused or under way before it must wait.
const BURST: u32 = 10;
/// Further addresses share one limit.
const ADDRESSES_MAX: usize = 64;

/// For each address, the time at which its failures no longer count.
#[derive(Default)]
pub(super) struct CodeLimit(BTreeMap<Option<IpAddr>, HostTime>);

/// The address to which an attempt was charged.
pub(super) struct Charge(Option<IpAddr>);

impl CodeLimit {
    /// Counts an attempt as a failure. `None` if the address must wait.
    pub(super) fn charge(&mut self, from: Option<IpAddr>, now: HostTime) -> Option<Charge> {
        self.0.retain(|_, until| *until > now);
        let from = from.filter(|_| self.0.len() < ADDRESSES_MAX || self.0.contains_key(&from));
        let until = self.0.entry(from).or_insert(now);
        (until.since(now) <= INTERVAL * (BURST - 1)).then(|| {
            *until = until.plus(INTERVAL);
            Charge(from)
        })
    }

    /// The code was valid.
    pub(super) fn refund(&mut self, charge: &Charge) {
        if let Some(until) = self.0.get_mut(&charge.0) {
            *until = until.minus(INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_gets_one_attempt_a_minute_and_delays_no_other_address() {
        let mut limit = CodeLimit::default();
        let address = |last| Some(IpAddr::from([127, 0, 0, last]));
        let mut passed = 0;
        for second in 0..=600 {
            let now = HostTime::ZERO.plus(Duration::from_secs(second));
            passed += limit.charge(address(1), now).iter().count();
            let valid = limit
                .charge(address(2), now)
                .expect("it has had no failure");
            limit.refund(&valid);
        }
        assert_eq!(passed, 10 + 10);
        let mut limit = CodeLimit::default();
        let of_many = (0..=255).filter_map(|it| limit.charge(address(it), HostTime::ZERO));
        assert_eq!(of_many.count(), ADDRESSES_MAX + 10);
    }
}
