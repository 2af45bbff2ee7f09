//! Checks values by the rules of the servers, and gives each its one spelling.

use super::state::NONE;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use std::num::NonZeroU32;
use std::str::FromStr;
use tenure_core::base::limits::RATE_PERIOD_MS_MAX;
use tenure_core::base::value_parsers::{
    ParsedDuration, is_unbounded_keyword, parse_bool, parse_byte_size, parse_integer,
    trim_pasted_value,
};
use tenure_core::config::{Change, ElectionTimeout, Enforcement, Policy, Retention, Right, Verb};
use tenure_core::protocol::key::{Key, parse_pattern};

pub(super) const SETTINGS: [&str; 7] = [
    "election_timeout",
    "history_age",
    "history_size",
    "leader_location",
    "members_min",
    "rights",
    "tunnel",
];

/// The one spelling of a field's value.
pub(super) fn normalize(name: &str, text: &str) -> Result<String, String> {
    let text = trim_pasted_value(text);
    Ok(match name {
        "election_timeout" => format_ms(ElectionTimeout::from_ms(parse_ms(text)?)?.as_ms()),
        "history_age" => {
            let age_ms = parse_ms(text)?;
            Retention { age_ms, bytes: 0 }.check()?;
            format_ms(age_ms)
        }
        "history_size" => {
            let bytes = parse_byte_size(text).ok_or("expected a size, such as \"1GiB\"")?;
            Retention { age_ms: 0, bytes }.check()?;
            in_largest_unit(bytes, &[(1 << 30, "GiB"), (1 << 20, "MiB")]).unwrap_or(bytes.to_string())
        }
        "leader_location" => {
            Change::Policy(Policy { members_min: 0, leader_location: text.into() }).check()?;
            text.into()
        }
        "members_min" => parse_integer::<u8>(text).ok_or("expected a number of servers")?.to_string(),
        "rights" => Enforcement::named(text).ok_or("expected on, warn or off")?.name().into(),
        "tunnel" => match parse_bool(text).ok_or("expected on or off")? {
            true => "on".into(),
            false => "off".into(),
        },
        "locks" | "tickets" | "sessions" => bound::<u64>(text).ok_or("expected a number, or \"none\"")?,
        "max" => bound::<u32>(text).ok_or("expected 0 to 2^30, or \"none\"")?,
        "max_locks" | "rate" => bound::<NonZeroU32>(text).ok_or("expected a number from 1, or \"none\"")?,
        "per" => match parse_ms(text)? {
            ms @ 1..=RATE_PERIOD_MS_MAX => format_ms(ms),
            _ => return Err("the period must be from 1ms to 24h".into()),
        },
        "expires" => parse_time(text)
            .ok_or("expected a date, such as 2030-01-31, or a time with its offset, such as 2030-01-31T12:00:00Z")?
            .to_string(),
        "id" if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) => text.to_lowercase(),
        "id" => return Err("expected the 64 digits that `tenure api-key` prints, not the key itself".into()),
        "group" | "zone" => text.into(),
        _ => unreachable!("the callers know their fields"),
    })
}

fn bound<T: FromStr + ToString>(text: &str) -> Option<String> {
    let number = parse_integer::<T>(text).map(|number| number.to_string());
    number.or_else(|| is_unbounded_keyword(text).then(|| NONE.into()))
}

pub(super) fn parse_ms(text: &str) -> Result<u64, String> {
    match ParsedDuration::parse(text).map_err(|error| error.to_string())? {
        time if time.has_unit() => Ok(time.as_ms()),
        _ => Err("the time needs a unit, such as \"500ms\" or \"30d\"".into()),
    }
}

pub(super) fn format_ms(ms: u64) -> String {
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1000, "s"),
    ];
    in_largest_unit(ms, &units).unwrap_or(format!("{ms}ms"))
}

fn in_largest_unit(count: u64, units: &[(u64, &str)]) -> Option<String> {
    let (size, name) = units.iter().find(|unit| count.is_multiple_of(unit.0))?;
    Some(format!("{}{name}", count / size))
}

/// No form depends on the reader's time zone, so a file means the same on every machine.
fn parse_time(text: &str) -> Option<Timestamp> {
    match Date::strptime("%Y-%m-%d", text) {
        Ok(date) if date.year() >= 1970 => {
            Some(date.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
        }
        _ => text.parse().ok(),
    }
}

/// Parses a permission without its zone and quotas.
pub(super) fn parse_permission(text: &str) -> Result<Right, String> {
    let text = text.trim();
    let (verb, locks) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    let verb = Verb::named(verb).filter(|verb| verb.is_cluster_wide() == locks.is_empty());
    let expected = "expected read, lock or force with the locks, such as \"lock deploy/*\"; or backup, or admin";
    let mut right = Right::unrestricted(verb.ok_or(expected)?);
    if !locks.is_empty() {
        right.locks = parse_pattern(locks.trim()).map_err(|error| error.to_string())?;
    }
    Ok(right)
}

/// A name that looks like a mistake or a prefix is accepted only in quotes.
pub(super) fn format_lock(key: &Key) -> String {
    match key.doubt() {
        Some(lint) if lint.is_slip() => key.in_quotes(),
        _ if key.path().is_some_and(|path| path.ends_with('*')) => key.in_quotes(),
        _ => key.to_string(),
    }
}
