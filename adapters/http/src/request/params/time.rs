//! Times in requests: RFC 3339, or an age.

use jiff::Timestamp;
use std::time::Duration;
use tenure_core::base::time::TimeOfDay;
use tenure_core::base::value_parsers::{
    DurationError, ParsedDuration, normalize_keyword, trim_pasted_value,
};

const EXPECTED: &str =
    "expected a time with its offset, such as 2026-12-25T14:03:00Z; an age, such as 24h; or now";

/// A time that a client has given.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum TimeParam {
    Now,
    Ago(Duration),
    At(TimeOfDay),
}

impl TimeParam {
    pub(crate) fn resolve(self, now: TimeOfDay) -> TimeOfDay {
        match self {
            Self::Now => now,
            Self::Ago(age) => now.minus(age),
            Self::At(time) => time,
        }
    }
}

pub(super) fn parse_time(text: &str) -> Result<TimeParam, String> {
    let text = trim_pasted_value(text);
    if normalize_keyword(text) == "now" {
        return Ok(TimeParam::Now);
    }
    match ParsedDuration::parse(text) {
        Ok(age) if age.as_ms() == 0 => return Ok(TimeParam::Now),
        Ok(age) if age.has_unit() => return Ok(TimeParam::Ago(Duration::from_millis(age.as_ms()))),
        Err(error @ DurationError::MonthUnit) => return Err(error.to_string()),
        Ok(_) | Err(_) => {}
    }
    // In an address, a `+` that was not escaped arrives as a space.
    let with_plus = |(time, offset)| format!("{time}+{offset}").parse().ok();
    let parsed = text
        .parse()
        .ok()
        .or_else(|| text.rsplit_once(' ').and_then(with_plus));
    let time: Timestamp = parsed.ok_or(EXPECTED)?;
    let millis = time.as_millisecond().try_into().unwrap_or(0);
    Ok(TimeParam::At(TimeOfDay::from_millis(millis)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_an_offset_and_an_age_needs_a_unit() {
        let noon = Ok(TimeParam::At(TimeOfDay::from_millis(43_200_000)));
        for text in [
            "1970-01-01T12:00:00Z",
            "1970-01-01 13:00+01:00",
            "1970-01-01t13:00:00 01:00",
        ] {
            assert_eq!(parse_time(text), noon, "{text}");
        }
        assert_eq!(
            parse_time(" 2 h"),
            Ok(TimeParam::Ago(Duration::from_secs(7200)))
        );
        assert_eq!(parse_time("NOW"), Ok(TimeParam::Now));
        for text in [
            "1798285864",
            "2026-12-25",
            "2026-12-25T14:03",
            "2026-12-25 14:03",
            "",
        ] {
            assert_eq!(parse_time(text), Err(EXPECTED.to_owned()), "{text}");
        }
    }
}
