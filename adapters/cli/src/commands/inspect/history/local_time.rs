//! Formats the times of answers in the time zone of this machine, in forms that `--at` reads.

use crate::output::response_reader::str_or_empty;
use crate::output::time_zone::local_time_zone;
use jiff::{Timestamp, ZonedDateTime};
use serde_json::Value;

/// `None` if the answer has no such time.
pub(super) fn to_local_time(time: &Value) -> Option<ZonedDateTime> {
    let time: Timestamp = str_or_empty(time).parse().ok()?;
    Some(time.to_zoned_datetime(local_time_zone()))
}

/// The date and the time, or `-`.
pub(super) fn format_local_time(time: &Value) -> String {
    let format = |time: ZonedDateTime| time.strftime("%Y-%m-%d %H:%M:%S%.3f").to_string();
    to_local_time(time).map_or_else(|| "-".to_owned(), format)
}

/// The name of the time zone at a time, such as `CET`.
pub(super) fn format_zone(time: &ZonedDateTime) -> String {
    time.strftime("%Z").to_string()
}

/// A period of an answer, with its time zone. `None` if it has neither a start nor an end.
pub(super) fn format_period(from: &Value, to: &Value) -> Option<String> {
    let with_zone = |time: &Value| {
        Some(format!(
            "{} {}",
            format_local_time(time),
            format_zone(&to_local_time(time)?)
        ))
    };
    match (with_zone(from), with_zone(to)) {
        (Some(from), Some(to)) if from == to => Some(from),
        (Some(from), Some(to)) => Some(format!("{from} to {to}")),
        (Some(from), None) => Some(format!("{from} to now")),
        (None, Some(to)) => Some(format!("up to {to}")),
        (None, None) => None,
    }
}
