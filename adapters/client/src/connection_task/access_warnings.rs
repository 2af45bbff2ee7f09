//! Tells the program that its API key expires soon, or that the servers refuse its renewals.

use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::client::Client;
use tenure_core::config::key_expiry_warning;
use tenure_rt::clock;

const EXPIRY_INTERVAL: Duration = Duration::from_hours(24);
const REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

/// When each warning may be repeated.
#[derive(Default)]
pub(super) struct AccessWarnings {
    expiry_at: HostTime,
    refusal_at: HostTime,
}

impl AccessWarnings {
    pub(super) fn report(&mut self, client: &mut Client, warn: impl Fn(&str)) {
        if let Some(left) = client.take_key_expiry()
            && clock::now() >= self.expiry_at
        {
            self.expiry_at = clock::now().plus(EXPIRY_INTERVAL);
            warn(&key_expiry_warning(left));
        }
        if let Some(reason) = client.take_renewal_refusal()
            && clock::now() >= self.refusal_at
        {
            self.refusal_at = clock::now().plus(REFUSAL_INTERVAL);
            warn(&format!(
                "the servers refuse renewals, so locks will expire: {reason}"
            ));
        }
    }
}
