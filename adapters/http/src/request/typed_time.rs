//! Reads the times that people type, or paste from dashboards, logs and databases. The HTTP API, and
//! through it the dashboard, and the command line all use this. `docs/use/history.md` lists the forms.

use civil_text::CivilText;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use std::time::Duration;
use tenure_core::base::value_parsers::{DurationError, ParsedDuration, trim_pasted_value};

mod civil_text;
#[cfg(test)]
mod tests;

const EXPECTED: &str = "expected a time, such as 14:03, 'yesterday 14:03', '2026-12-25 14:03' or \
                        2026-12-25T13:03:00Z; or an age, such as 24h";
const MILLISECOND: SignedDuration = SignedDuration::from_millis(1);

/// What a text says about a time.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum TypedTime {
    /// So long before the server's time. Zero for `now`.
    Ago(Duration),
    /// The day, hour, minute, second or millisecond that was typed.
    Unit(TimeSpan),
    /// From one time of a day to another, such as `13:50-14:10`.
    Range(TimeSpan),
}

/// The times from the first millisecond to the last.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct TimeSpan {
    /// The first millisecond.
    pub first: Timestamp,
    /// The last millisecond.
    pub last: Timestamp,
}

/// Reads times at one moment, in one time zone.
#[derive(Clone, Debug)]
pub struct TimeReader {
    now: Timestamp,
    zone: Option<TimeZone>,
}

impl TimeReader {
    /// Without a `zone`, a time must have an offset.
    pub const fn new(now: Timestamp, zone: Option<TimeZone>) -> Self {
        Self { now, zone }
    }

    /// Reads a time or a range.
    ///
    /// # Errors
    ///
    /// The text is no time, or may mean several. The error says what to write.
    pub fn read(&self, text: &str) -> Result<TypedTime, String> {
        self.read_after(text, None)
    }

    /// Reads the start of a period, or its end if its `start` is given. Then a time of day without a
    /// date is the first such time from the start on.
    ///
    /// # Errors
    ///
    /// As for [`Self::read`], and for a range.
    pub fn read_bound(&self, text: &str, start: Option<TypedTime>) -> Result<TypedTime, String> {
        let start = match start {
            Some(TypedTime::Unit(start)) => Some(start.first),
            Some(TypedTime::Ago(_) | TypedTime::Range(_)) | None => None,
        };
        match self.read_after(text, start)? {
            TypedTime::Range(_) => Err(
                "this is a range: give it as `at`, or give its ends as `from` and `to`".to_owned(),
            ),
            time => Ok(time),
        }
    }

    fn read_after(&self, text: &str, start: Option<Timestamp>) -> Result<TypedTime, String> {
        let text = trim_pasted_value(text);
        if let Some(age) = read_age(text)? {
            return Ok(TypedTime::Ago(age));
        }
        if let Some(span) = read_unix_time(text)? {
            return Ok(TypedTime::Unit(span));
        }
        // Java writes the name of the zone after the offset (RFC 9557).
        let named = text.strip_suffix(']').and_then(|rest| rest.split_once('['));
        let with_offset = named.and_then(|(time, _)| CivilText::parse(time).ok());
        let with_offset = with_offset.filter(|stamp| stamp.offset().is_some());
        match with_offset.map_or_else(|| CivilText::parse(text), Ok) {
            Ok(civil) => self.resolve(&civil, start),
            // The rarer forms of ISO 8601, such as 20261225T130300Z, or an offset that no place has.
            Err(error) => match text.parse::<Timestamp>() {
                Ok(time) if !may_be_range(text) => {
                    Ok(TypedTime::Unit(TimeSpan::of(time, MILLISECOND)))
                }
                _ => Err(error),
            },
        }
    }

    fn resolve(&self, civil: &CivilText, start: Option<Timestamp>) -> Result<TypedTime, String> {
        let zone = civil
            .offset()
            .map(TimeZone::fixed)
            .or_else(|| self.zone.clone());
        let zone = zone.ok_or(
            "the time has no offset: write one, as in 2026-12-25T14:03:00Z, or give `time_zone`",
        )?;
        let date_of = |time: Timestamp| time.to_zoned_datetime(zone.clone()).date();
        let Some(start) = start.filter(|_| !civil.has_date()) else {
            return civil.resolve(date_of(self.now), &zone);
        };
        let start = start.to_zoned_datetime(zone.clone());
        let is_next_day = civil.clock_time().is_some_and(|end| end < start.time());
        let date = if is_next_day {
            start.date().tomorrow().map_err(|_| EXPECTED)?
        } else {
            start.date()
        };
        civil.resolve(date, &zone)
    }
}

impl TimeSpan {
    fn of(first: Timestamp, length: SignedDuration) -> Self {
        let last = first.checked_add(length - MILLISECOND).unwrap_or(first);
        Self { first, last }
    }
}

/// Whether a valid timestamp may be meant as a range through midnight, as in `2026-12-25 23:30-00:30`.
/// Both ends of that have the same precision.
fn may_be_range(timestamp: &str) -> bool {
    !timestamp.contains(['T', 't', ']']) && matches!(timestamp.matches(':').count(), 2 | 4)
}

/// Reads `now`, `24h`, `-24h`, `1 day ago`, and Grafana's `now-1h`.
fn read_age(text: &str) -> Result<Option<Duration>, String> {
    let starts_with_now = text
        .get(..3)
        .is_some_and(|start| start.eq_ignore_ascii_case("now"));
    let age = if starts_with_now {
        text[3..].trim_start()
    } else {
        text
    };
    if starts_with_now && !age.starts_with('-') {
        return age
            .is_empty()
            .then_some(Some(Duration::ZERO))
            .ok_or_else(|| EXPECTED.to_owned());
    }
    let age = age.trim_start_matches('-').trim_start();
    let age = match age.rsplit_once(' ') {
        Some((age, word)) if word.eq_ignore_ascii_case("ago") => age,
        _ => age,
    };
    match ParsedDuration::parse(age) {
        Ok(age) if age.has_unit() || age.as_ms() == 0 => {
            Ok(Some(Duration::from_millis(age.as_ms())))
        }
        Err(error @ DurationError::MonthUnit) => Err(error.to_string()),
        Ok(_) | Err(_) => Ok(None),
    }
}

/// Reads `@1798203780`, `@1798203780.250`, and the milliseconds in Grafana's addresses.
fn read_unix_time(text: &str) -> Result<Option<TimeSpan>, String> {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && text.len() == "1798203780".len() {
        return Err(format!("for seconds since 1970 write @{text}"));
    }
    let (millis, length) = match text
        .strip_prefix('@')
        .map(|rest| rest.split_once('.').ok_or(rest))
    {
        Some(Ok((seconds, fraction))) => (format!("{seconds}{fraction:0<3.3}"), MILLISECOND),
        Some(Err(seconds)) => (format!("{seconds}000"), SignedDuration::from_secs(1)),
        None if is_number && text.len() == "1798203780000".len() => (text.to_owned(), MILLISECOND),
        None => return Ok(None),
    };
    let has_digits = text
        .trim_start_matches('@')
        .starts_with(|character: char| character.is_ascii_digit());
    let time = millis
        .parse()
        .ok()
        .filter(|_| has_digits)
        .and_then(|number| Timestamp::from_millisecond(number).ok());
    let time = time.ok_or("expected seconds since 1970 after @")?;
    Ok(Some(TimeSpan::of(time, length)))
}

/// Reads the name of a time zone, such as `Europe/Berlin`, or an offset.
pub(crate) fn parse_time_zone(text: &str) -> Result<TimeZone, String> {
    let text = trim_pasted_value(text);
    // In an address, a `+` that was not escaped arrives as a space.
    let offset =
        civil_text::parse_offset(text).or_else(|| civil_text::parse_offset(&format!("+{text}")));
    let named = || TimeZoneDatabase::bundled().get(text).ok();
    let zone = offset.map(TimeZone::fixed).or_else(named);
    zone.ok_or_else(|| "expected a time zone, such as Europe/Berlin, UTC or +01:00".to_owned())
}
