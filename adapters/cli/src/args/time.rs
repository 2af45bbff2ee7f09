//! Times on the command line. Without an offset they are in the time zone of this machine.

use crate::output::time_zone::local_time_zone;
use jiff::Timestamp;
use tenure_server::typed_time::{TimeReader, TypedTime};

fn local_reader() -> TimeReader {
    TimeReader::new(Timestamp::now(), Some(local_time_zone()))
}

/// Reads a time or a range.
pub(crate) fn parse_time(text: &str) -> Result<TypedTime, String> {
    local_reader().read(text)
}

pub(crate) fn parse_period_start(text: &str) -> Result<TypedTime, String> {
    local_reader().read_bound(text, None)
}

pub(crate) fn parse_period_end(text: &str, start: Option<TypedTime>) -> Result<TypedTime, String> {
    local_reader().read_bound(text, start)
}

/// The first millisecond of a time, as servers of every version read it.
pub(crate) fn format_time_start(time: TypedTime) -> String {
    match time {
        TypedTime::Ago(age) => format!("{}ms", age.as_millis()),
        TypedTime::Unit(span) | TypedTime::Range(span) => format!("{:.3}", span.first),
    }
}
