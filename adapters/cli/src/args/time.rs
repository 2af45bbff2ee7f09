//! Times on the command line. Without an offset they are in the time zone of this machine.

use crate::output::time_zone::local_time_zone;
use jiff::civil::{DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};
use std::fmt::{self, Display, Formatter};
use tenure_core::base::value_parsers::{DurationError, ParsedDuration, trim_pasted_value};

const EXPECTED: &str = "expected a time, such as 14:03, 'yesterday 14:03', '2026-12-25 14:03' or \
                        2026-12-25T13:03:00Z; or an age, such as 24h";

/// A time that a user has given. `Display` writes it for the HTTP API.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum TimeArg {
    /// So many milliseconds before the server's time.
    Ago(u64),
    At(Timestamp),
}

impl Display for TimeArg {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ago(ms) => write!(f, "{ms}ms"),
            Self::At(time) => time.fmt(f),
        }
    }
}

pub(crate) fn parse_time(text: &str) -> Result<TimeArg, String> {
    parse_time_at(text, &Timestamp::now().to_zoned_datetime(local_time_zone()))
}

fn parse_time_at(text: &str, now: &ZonedDateTime) -> Result<TimeArg, String> {
    if let Err(error @ DurationError::MonthUnit) =
        ParsedDuration::parse(trim_pasted_value(text).trim_start_matches('-'))
    {
        return Err(error.to_string());
    }
    let text = trim_pasted_value(text).to_lowercase();
    let words: Vec<&str> = text
        .split_whitespace()
        .filter(|word| *word != "at")
        .collect();
    let text = words.join(" ");
    if text == "now" {
        return Ok(TimeArg::Ago(0));
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let time = seconds
            .parse()
            .ok()
            .and_then(|it| Timestamp::from_second(it).ok());
        return time
            .map(TimeArg::At)
            .ok_or_else(|| "expected seconds since 1970 after @".to_owned());
    }
    match ParsedDuration::parse(text.trim_start_matches('-').trim_end_matches(" ago")) {
        Ok(age) if age.has_unit() => return Ok(TimeArg::Ago(age.as_ms())),
        Ok(_) if text.len() == "1798285864".len() => {
            return Err(format!("for seconds since 1970 write @{text}"));
        }
        Ok(_) => return Err(EXPECTED.to_owned()),
        Err(_) => {}
    }
    let parse = |(civil, offset): (&str, TimeZone)| {
        let words: Vec<&str> = civil.split_whitespace().collect();
        parse_civil_time(&words, &now.with_time_zone(offset))
    };
    // Python's logs have a comma before the milliseconds.
    let text = text.replace(',', ".");
    let in_zone = split_offset(&text).unwrap_or((&text, now.time_zone().clone()));
    parse(in_zone).map(TimeArg::At)
}

/// Splits off the end that states an offset: `z`, `utc`, `+01:00` or `-0500`. Go writes a name after it.
fn split_offset(text: &str) -> Option<(&str, TimeZone)> {
    let clock = text.find(':')?;
    let Some(sign) = text[clock..].find(['+', '-']) else {
        let civil = ["z", "utc", "gmt"]
            .iter()
            .find_map(|name| text.strip_suffix(name))?;
        return Some((civil, TimeZone::UTC));
    };
    let (civil, offset) = text.split_at(clock + sign);
    let offset = offset.split(' ').next()?;
    let start: Timestamp = format!("1970-01-01T00:00{offset}").parse().ok()?;
    let offset = Offset::from_seconds((-start.as_second()).try_into().ok()?).ok()?;
    Some((civil, TimeZone::fixed(offset)))
}

/// Reads a date, a time of today, or both, in the time zone of `now`.
fn parse_civil_time(words: &[&str], now: &ZonedDateTime) -> Result<Timestamp, String> {
    let date = |word: &str| match word {
        "today" => Some(now.date()),
        "yesterday" => now.date().yesterday().ok(),
        _ => word
            .parse()
            .ok()
            .filter(|_| word.len() == "2026-12-25".len()),
    };
    let civil = match words {
        [word] => (date(word).map(DateTime::from))
            .or_else(|| Some(now.date().to_datetime(parse_clock_time(word)?)))
            .or_else(|| {
                let (day, time) = word.split_once('t')?;
                Some(date(day)?.to_datetime(parse_clock_time(time)?))
            }),
        [day, time] => date(day)
            .zip(parse_clock_time(time))
            .map(|(day, time)| day.to_datetime(time)),
        _ => None,
    };
    let civil = civil.ok_or(EXPECTED)?;
    let found = now.time_zone().to_ambiguous_timestamp(civil);
    // Some places change their clocks at midnight. A date alone is still the start of that day.
    let exact = match civil.time() == Time::midnight() {
        true => found.compatible(),
        false => found.unambiguous(),
    };
    exact.map_err(|_| {
        "the clocks changed then, so this time occurs twice or never: write it with its date and offset, \
         such as '2026-10-25 02:30+02:00'"
            .to_owned()
    })
}

/// Reads `14:03`, `9:05:30` or `14:03:07.250`. Jiff alone would accept an offset, and ignore it.
fn parse_clock_time(word: &str) -> Option<Time> {
    let (hour, rest) = word.split_once(':')?;
    let is_plain = word
        .bytes()
        .all(|byte| byte.is_ascii_digit() || b":.".contains(&byte));
    format!("{hour:0>2}:{rest}")
        .parse()
        .ok()
        .filter(|_| is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, String> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2026-12-26T09:00:00Z"
            .parse::<Timestamp>()
            .unwrap()
            .to_zoned_datetime(zone);
        parse_time_at(text, &now).map(|time| time.to_string())
    }

    #[test]
    fn one_time_is_read_in_all_its_forms() {
        for text in [
            "yesterday 14:03",
            " 'Yesterday  at 14:03:00' ",
            "2026-12-25 14:03",
            "2026-12-25T14:03",
            "2026-12-25 14:03:00.000",
            "2026-12-25T13:03:00Z",
            "2026-12-25 13:03 UTC",
            "2026-12-25 08:03-05:00",
            "2026-12-25 14:03:00 +0100",
            "@1798203780",
            "yesterday 15:03 +02:00",
            "yesterday 13:03Z",
            "2026-12-25 14:03:00,000",
            "2026-12-25 13:03:00 +0000 UTC",
        ] {
            assert_eq!(parse(text).as_deref(), Ok("2026-12-25T13:03:00Z"), "{text}");
        }
        assert_eq!(parse("9:05").as_deref(), Ok("2026-12-26T08:05:00Z"));
        assert_eq!(parse("2026-07-01").as_deref(), Ok("2026-06-30T22:00:00Z"));
        for text in ["24h", "1 day ago", "-24h"] {
            assert_eq!(parse(text).as_deref(), Ok("86400000ms"), "{text}");
        }
    }

    #[test]
    fn an_unclear_time_is_refused_with_its_cause() {
        for (text, cause) in [
            ("1798285864", "write @1798285864"),
            ("2026-10-25 02:30", "twice or never"),
            ("2026-03-29 02:30", "twice or never"),
            ("1M", "minutes or months"),
            ("14:03+5x", "expected a time"),
            ("14.03", "expected a time"),
            ("12/25/2026", "expected a time"),
            ("2026-12-25 14:03 PST", "expected a time"),
            ("25:00", "expected a time"),
        ] {
            assert!(
                parse(text).is_err_and(|error| error.contains(cause)),
                "{text}"
            );
        }
    }
}
