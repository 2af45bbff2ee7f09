//! Formats the times of answers in the time zone of this machine, in forms that `--at` reads.

use crate::output::time_zone::local_time_zone;
use jiff::{Timestamp, ZonedDateTime};

/// `None` if the answer has no such time.
pub(super) fn to_local_time(time: &str) -> Option<ZonedDateTime> {
    let time: Timestamp = time.parse().ok()?;
    Some(time.to_zoned_datetime(local_time_zone()))
}

/// The date and the time, or `-`.
pub(super) fn format_local_time(time: &str) -> String {
    let format = |time: ZonedDateTime| time.strftime("%Y-%m-%d %H:%M:%S%.3f").to_string();
    to_local_time(time).map_or_else(|| "-".to_owned(), format)
}

/// The name of the time zone at a time, such as `CET`.
pub(super) fn format_zone(time: &ZonedDateTime) -> String {
    time.strftime("%Z").to_string()
}

/// A period of an answer, with its time zone. `None` if it has neither a start nor an end.
pub(super) fn format_period(from: Option<&str>, to: Option<&str>) -> Option<String> {
    let with_zone = |time: &str| {
        Some(format!(
            "{} {}",
            format_local_time(time),
            format_zone(&to_local_time(time)?)
        ))
    };
    match (from.and_then(with_zone), to.and_then(with_zone)) {
        (Some(from), Some(to)) if from == to => Some(from),
        (Some(from), Some(to)) => Some(format!("{from} to {to}")),
        (Some(from), None) => Some(format!("{from} to now")),
        (None, Some(to)) => Some(format!("up to {to}")),
        (None, None) => None,
    }
}
