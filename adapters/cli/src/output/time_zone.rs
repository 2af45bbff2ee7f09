//! The time zone in which times are read and printed.

use crate::output::escape::terminal_safe_text;
use jiff::tz::TimeZone;
use std::sync::LazyLock;

/// The time zone of this machine, or UTC if it has none. If `TZ` names one that is not installed, as in
/// many containers, that is said once: every time would be wrong by hours.
pub(crate) fn local_time_zone() -> TimeZone {
    static ZONE: LazyLock<TimeZone> = LazyLock::new(|| {
        TimeZone::try_system().unwrap_or_else(|_| {
            if let Ok(name) = std::env::var("TZ") {
                let name = terminal_safe_text(name);
                eprintln!("tenure: the time zone TZ={name} is not installed, so times are in UTC");
            }
            TimeZone::UTC
        })
    });
    ZONE.clone()
}
