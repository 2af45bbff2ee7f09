//! Tells the program that its API key expires soon, or that the servers refuse its renewals.

use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::config::{SignedKey, key_expiry_warning};
use tenure_rt::clock;

const EXPIRY_INTERVAL: Duration = Duration::from_hours(24);
const REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

/// When each warning may be repeated.
#[derive(Default)]
pub(super) struct AccessWarnings {
    expiry_at: HostTime,
    refusal_at: HostTime,
    signed_key: Option<SignedKey>,
}

/// The warning that an API key has only the time `left`. No admin can extend a signed one.
pub fn expiry_warning(is_signed: bool, left: Duration) -> String {
    let minutes = left.as_secs() / 60 + 1;
    match is_signed {
        true => format!("this sign-in expires within {minutes} min: sign in again"),
        false => key_expiry_warning(left),
    }
}

impl AccessWarnings {
    pub(super) fn for_key(api_key: &str) -> Self {
        Self {
            signed_key: SignedKey::parse(api_key),
            ..Self::default()
        }
    }

    /// Each signed key gets its own warning, since several expire in a day.
    pub(super) fn on_key_used(&mut self, api_key: &str) {
        if SignedKey::parse(api_key) != self.signed_key {
            *self = Self::for_key(api_key);
        }
    }

    pub(super) fn report(
        &mut self,
        key_expiry: Option<Duration>,
        refusal: Option<&str>,
        warn: impl Fn(&str),
    ) {
        if let Some(left) = key_expiry
            && clock::now() >= self.expiry_at
        {
            self.expiry_at = clock::now().plus(EXPIRY_INTERVAL);
            warn(&expiry_warning(self.signed_key.is_some(), left));
        }
        if let Some(reason) = refusal
            && clock::now() >= self.refusal_at
        {
            self.refusal_at = clock::now().plus(REFUSAL_INTERVAL);
            warn(&format!(
                "the servers refuse renewals, so locks will expire: {reason}"
            ));
        }
    }
}
