//! Announces API keys that expire soon, by a metric and in the log. Once a key has expired, its clients are refused.

use crate::metrics::as_gauge;
use prometheus::IntGauge;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::base::values::shell_quote;
use tenure_core::config::{ConfigVersion, KeyHash};
use tenure_core::node::NodeView;
use tenure_rt::clock;

/// How often the keys are checked if no user changes.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);

/// Which API keys were announced, and when.
#[derive(Debug, Default)]
pub(super) struct KeyExpiryWarnings {
    look_at: HostTime,
    seen: Option<ConfigVersion>,
    told: BTreeMap<KeyHash, HostTime>,
}

impl KeyExpiryWarnings {
    /// Sets the metric `ends` to the end of the first key. The leader also logs each key that expires soon, once a day.
    pub(super) fn check_expiry(&mut self, view: &NodeView<'_>, now: HostTime, ends: &IntGauge) {
        let shared = view.machine.shared_config();
        let mark = Some(shared.version());
        if now < self.look_at && mark == self.seen {
            return;
        }
        (self.look_at, self.seen) = (now.plus(CHECK_EVERY), mark);
        let keys = shared.rights().keys_in_use(view.time);
        let first = keys.iter().map(|key| key.until).min();
        let first = first.map(|until| clock::since_1970() + until.since(view.time));
        ends.set(as_gauge(first.unwrap_or_default().as_secs()));
        if view.role != "leader" {
            return;
        }
        let mut warned_at = BTreeMap::new();
        for key in keys
            .into_iter()
            .filter(|key| key.is_expiring_soon(view.time))
        {
            let last = self.told.get(&key.hash).copied();
            let last = last.filter(|last| now.since(*last) < DAY);
            warned_at.insert(key.hash, last.unwrap_or(now));
            if last.is_none() {
                let (user, days) = (&key.user, key.until.since(view.time).as_secs() / 86_400);
                let act = format!("tenure user key {}", shell_quote(user));
                tracing::warn!(
                    user,
                    days,
                    "an API key expires soon; to create another one, run {act}"
                );
            }
        }
        self.told = warned_at;
    }
}
