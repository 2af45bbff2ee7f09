//! Durations in text: `60s`, `250ms`, `9 min`, `2h`, `7 days`, `1w`.

use super::trim_pasted_value;

/// A duration, and whether it was written with a unit.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ParsedDuration {
    ms: u64,
    has_unit: bool,
}

/// Why a text is not a valid duration.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum DurationError {
    /// The text has another form.
    #[error("expected a duration, such as 250ms, 30s, 5m, 2h, 7d or 1w")]
    Malformed,
    /// The unit is `M`.
    #[error("M could mean minutes or months: write min for minutes, or a number of days")]
    MonthUnit,
    /// The duration has more than 64 bits of milliseconds.
    #[error("the duration is too long")]
    TooLong,
}

/// Below this, a number without a unit may be meant as seconds.
const SECONDS_BELOW: u64 = 10_000;

const DAY_MS: u64 = 86_400_000;

/// The spellings of each unit, and its milliseconds. A month has no fixed length, and is no unit.
const UNITS: [(&[&str], u64); 7] = [
    (&["s", "sec", "secs", "second", "seconds"], 1_000),
    (
        &[
            "ms",
            "msec",
            "msecs",
            "millis",
            "millisecond",
            "milliseconds",
        ],
        1,
    ),
    (&["m", "min", "mins", "minute", "minutes"], 60_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000),
    (&["d", "day", "days"], DAY_MS),
    (&["w", "week", "weeks"], 7 * DAY_MS),
    (&["y", "year", "years"], 365 * DAY_MS),
];

impl ParsedDuration {
    /// Reads a number with a unit, or several of them, as in `1m30s`. A number without a unit
    /// counts milliseconds.
    pub fn parse(text: &str) -> Result<Self, DurationError> {
        let mut rest = trim_pasted_value(text);
        let mut ms = 0_u64;
        let mut has_unit = false;
        loop {
            let (number, behind) =
                split_leading(rest, |letter| letter.is_ascii_digit() || letter == '.');
            let (unit, behind) =
                split_leading(behind.trim_start(), |letter| letter.is_ascii_alphabetic());
            let scale = match unit {
                "" if !has_unit => 1,
                // For systemd and others, `M` is a month.
                "M" => return Err(DurationError::MonthUnit),
                _ => unit_ms(unit).ok_or(DurationError::Malformed)?,
            };
            let more = parse_decimal_to_ms(number, scale)?;
            ms = ms.checked_add(more).ok_or(DurationError::TooLong)?;
            has_unit |= !unit.is_empty();
            if behind.is_empty() {
                let is_zero = number.bytes().all(|digit| matches!(digit, b'0' | b'.'));
                let has_unit = has_unit || is_zero;
                return Ok(Self { ms, has_unit });
            }
            if !has_unit {
                return Err(DurationError::Malformed);
            }
            rest = behind.trim_start();
        }
    }

    /// A duration of so many milliseconds.
    pub const fn from_ms(ms: u64) -> Self {
        Self { ms, has_unit: true }
    }

    /// The duration in milliseconds.
    pub const fn as_ms(self) -> u64 {
        self.ms
    }

    /// Whether the duration was written with a unit. Zero needs none, so it counts as having one.
    pub const fn has_unit(self) -> bool {
        self.has_unit
    }

    /// Whether the duration has no unit and is so small that its writer may have meant seconds.
    pub const fn is_likely_meant_as_seconds(self) -> bool {
        !self.has_unit() && self.ms < SECONDS_BELOW
    }
}

fn unit_ms(unit: &str) -> Option<u64> {
    let is_unit = |spelling: &&str| spelling.eq_ignore_ascii_case(unit);
    let found = UNITS
        .iter()
        .find(|(spellings, _)| spellings.iter().any(is_unit));
    found.map(|(_, ms)| *ms)
}

/// Splits `text` after the leading characters that `is_of_it` accepts.
fn split_leading(text: &str, is_of_it: fn(char) -> bool) -> (&str, &str) {
    let end = text.find(|letter| !is_of_it(letter)).unwrap_or(text.len());
    text.split_at_checked(end).unwrap_or_default()
}

/// Returns `number` times `scale`, in whole milliseconds. Drops fractions of a millisecond.
fn parse_decimal_to_ms(number: &str, scale: u64) -> Result<u64, DurationError> {
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    if whole.is_empty() || part.is_empty() || part.contains('.') {
        return Err(DurationError::Malformed);
    }
    let whole: u64 = whole.parse().map_err(|_| DurationError::TooLong)?;
    let mut part_ms = 0;
    let mut weight = scale;
    for digit in part.chars().filter_map(|digit| digit.to_digit(10)) {
        weight /= 10;
        part_ms += weight * u64::from(digit);
    }
    let whole_ms = whole.checked_mul(scale).ok_or(DurationError::TooLong)?;
    whole_ms.checked_add(part_ms).ok_or(DurationError::TooLong)
}
