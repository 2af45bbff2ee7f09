//! Announces API keys that expire soon, by a metric and in the log. Once a key has expired, its clients are refused.

use crate::metrics::to_gauge_value;
use prometheus::IntGauge;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::base::value_parsers::shell_quote;
use tenure_core::config::{ConfigVersion, KeyHash, KeyUsage};
use tenure_core::node::NodeView;
use tenure_rt::clock;

/// How often the keys are checked if no user changes.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);

/// Which API keys were announced, and when.
#[derive(Debug, Default)]
pub(super) struct KeyExpiryWarnings {
    check_at: HostTime,
    config_version: Option<ConfigVersion>,
    warned_at: BTreeMap<KeyHash, HostTime>,
}

impl KeyExpiryWarnings {
    /// Sets the metric `ends` to the end of the first key, and `soon` to the number of keys that expire soon.
    /// The leader also logs each of those, once a day.
    pub(super) fn report_expiring_keys(
        &mut self,
        view: &NodeView<'_>,
        now: HostTime,
        usage: impl FnOnce() -> KeyUsage,
        ends: &IntGauge,
        soon: &IntGauge,
    ) {
        let shared = view.machine.shared_config();
        let config_version = Some(shared.version());
        if now < self.check_at && config_version == self.config_version {
            return;
        }
        self.check_at = now.plus(CHECK_EVERY);
        self.config_version = config_version;
        let usage = usage();
        let time_of_day = clock::time_of_day();
        let mut keys = shared.rights().keys_in_use(view.time, time_of_day, |key| {
            usage.is_in_use(key, time_of_day)
        });
        let first = keys
            .iter()
            .map(|key| key.time_left(view.time, time_of_day))
            .min();
        let first = first.map(|left| clock::since_1970() + left);
        ends.set(to_gauge_value(first.unwrap_or_default().as_secs()));
        keys.retain(|key| key.is_expiring_soon(view.time, time_of_day));
        soon.set(to_gauge_value(keys.len()));
        if view.role != "leader" {
            return;
        }
        let mut warned_at = BTreeMap::new();
        for key in keys {
            let last = self.warned_at.get(&key.hash).copied();
            let last = last.filter(|last| now.since(*last) < DAY);
            warned_at.insert(key.hash, last.unwrap_or(now));
            if last.is_none() {
                let user = &key.user;
                let days = key.time_left(view.time, time_of_day).as_secs() / 86_400;
                let act = format!("tenure user key {}", shell_quote(user));
                tracing::warn!(
                    user,
                    days,
                    "an API key expires soon; to create another one, run {act}"
                );
            }
        }
        self.warned_at = warned_at;
    }
}
