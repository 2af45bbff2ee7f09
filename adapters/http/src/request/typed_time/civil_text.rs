//! Splits a text into a date, a time of day and a time zone, in whatever order it has them.

use super::{EXPECTED, MILLISECOND, TimeSpan, TypedTime};
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];
/// The offsets that places on earth have, in minutes.
const OFFSET_MINUTES: std::ops::RangeInclusive<i32> = -12 * 60..=14 * 60;

/// The parts that a text has.
#[derive(Clone, Debug, Default)]
pub(super) struct CivilText {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    days_ago: Option<u8>,
    /// From zero for Monday. It matters only without a date.
    weekday: Option<usize>,
    clock: Option<Clock>,
    /// The end of a range.
    until: Option<Clock>,
    offset: Option<Offset>,
    /// Such as `cet`. Many stand for several zones, so only those of the reader's zone are accepted.
    abbreviation: Option<String>,
}

/// A part of a text.
struct Word {
    text: String,
    /// Whether it is attached to a time of day that does not follow `T`.
    may_end_range: bool,
}

/// A time of day, with the length of its last unit.
#[derive(Clone, Copy, Debug)]
struct Clock {
    time: Time,
    length: SignedDuration,
    has_am_or_pm: bool,
}

impl CivilText {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut found = Self::default();
        let words = split_words(text);
        let mut words = words.iter();
        while let Some(Word {
            text: word,
            may_end_range,
        }) = words.next()
        {
            if word == "-" && found.clock.is_some() {
                let end = words.next().and_then(|word| Clock::parse(&word.text));
                set_once(&mut found.until, end).ok_or(EXPECTED)?;
            } else if word.starts_with(['+', '-']) {
                found
                    .add_offset_or_range_end(word, *may_end_range)
                    .ok_or(EXPECTED)?;
            } else if is_ambiguous_date(word) {
                return Err(format!(
                    "{word} may begin with the day or the month: write the date as 2026-12-25"
                ));
            } else {
                found.add_word(word).ok_or(EXPECTED)?;
            }
        }
        let has_date = found.day.is_some() && found.month.is_some();
        let has_no_date = found.day.is_none() && found.month.is_none() && found.year.is_none();
        let is_whole = match found.days_ago {
            Some(_) => has_no_date,
            None => has_date || has_no_date && (found.clock.is_some() || found.weekday.is_some()),
        };
        is_whole.then_some(found).ok_or_else(|| EXPECTED.to_owned())
    }

    fn add_word(&mut self, word: &str) -> Option<()> {
        match word {
            "at" => Some(()),
            "today" => set_once(&mut self.days_ago, Some(0)),
            "yesterday" => set_once(&mut self.days_ago, Some(1)),
            // Go writes a name after the offset.
            "z" | "utc" | "gmt" if self.offset.is_some() => Some(()),
            "z" | "utc" | "gmt" => set_once(&mut self.offset, Some(Offset::UTC)),
            _ if word.starts_with("m=") => Some(()),
            _ if find_name(&WEEKDAYS, word).is_some() => {
                set_once(&mut self.weekday, find_name(&WEEKDAYS, word))
            }
            _ if word.contains(':') || word.ends_with("am") || word.ends_with("pm") => {
                set_once(&mut self.clock, Clock::parse(word))
            }
            _ if word.bytes().all(|byte| byte.is_ascii_alphabetic()) => match parse_month(word) {
                Some(month) => set_once(&mut self.month, Some(month)),
                None => set_once(&mut self.abbreviation, self.clock.map(|_| word.to_owned())),
            },
            _ => self.add_date(word),
        }
    }

    /// `08:03-05:00` has an offset, and `13:50-14:10` is a range. If it may be both, a date makes it an
    /// offset, as in RFC 3339. In any other form, a valid offset is one.
    fn add_offset_or_range_end(&mut self, word: &str, may_end_range: bool) -> Option<()> {
        let start = self.clock?;
        let end = word
            .strip_prefix('-')
            .and_then(Clock::parse)
            .filter(|end| end.time > start.time);
        let offset = match may_end_range {
            true => parse_offset(word).filter(|_| end.is_none() || self.day.is_some()),
            false => parse_any_offset(word),
        };
        match offset {
            // JavaScript writes `GMT+0100`, and Go writes `+03 +03`.
            Some(offset)
                if self
                    .offset
                    .is_none_or(|known| known == Offset::UTC || known == offset) =>
            {
                self.offset = Some(offset);
                Some(())
            }
            Some(_) => None,
            None => set_once(&mut self.until, end),
        }
    }

    fn add_date(&mut self, word: &str) -> Option<()> {
        let parts = Vec::from_iter(word.trim_end_matches('.').split(['-', '/', '.']));
        let [year, month, day] = match parts[..] {
            [year] if year.len() == 4 => return set_once(&mut self.year, parse_digits(year)),
            [day] => return set_once(&mut self.day, parse_digits(day)),
            [year, month, day] if year.len() == 4 => [year, month, day],
            [day, month, year] if year.len() == 4 => [year, month, day],
            _ => return None,
        };
        set_once(&mut self.year, parse_digits(year))?;
        set_once(
            &mut self.month,
            parse_digits(month).or_else(|| parse_month(month)),
        )?;
        set_once(&mut self.day, parse_digits(day))
    }

    pub(super) const fn offset(&self) -> Option<Offset> {
        self.offset
    }

    pub(super) const fn has_date(&self) -> bool {
        self.day.is_some() || self.days_ago.is_some() || self.weekday.is_some()
    }

    pub(super) fn clock_time(&self) -> Option<Time> {
        self.clock.map(|clock| clock.time)
    }

    pub(super) fn resolve(&self, today: Date, zone: &TimeZone) -> Result<TypedTime, String> {
        let date = self.date(today).ok_or("there is no such date")?;
        let Some(clock) = self.clock else {
            // Some places change their clocks at midnight. A day still has a start.
            let start = |date: Date| zone.to_ambiguous_timestamp(date.into()).compatible().ok();
            let first = start(date).ok_or(EXPECTED)?;
            let next = date.tomorrow().ok().and_then(start).ok_or(EXPECTED)?;
            return Ok(TypedTime::Unit(TimeSpan::of(
                first,
                next.duration_since(first),
            )));
        };
        let span = |clock: Clock| {
            let first = self.to_timestamp(date.to_datetime(clock.time), zone)?;
            Ok::<_, String>(TimeSpan::of(first, clock.length))
        };
        match self.until {
            None => Ok(TypedTime::Unit(span(clock)?)),
            Some(until) if until.has_am_or_pm != clock.has_am_or_pm => {
                Err("write am or pm at both ends of the range".to_owned())
            }
            Some(until) if until.time < clock.time => {
                Err("the range ends before it begins".to_owned())
            }
            Some(until) => Ok(TypedTime::Range(TimeSpan {
                first: span(clock)?.first,
                last: span(until)?.last,
            })),
        }
    }

    /// A date without a year, as syslog writes it, is the last such date. So is a day of the week.
    fn date(&self, today: Date) -> Option<Date> {
        let Some((month, day)) = self.month.zip(self.day) else {
            let mut days = std::iter::successors(Some(today), |day| day.yesterday().ok());
            let is_weekday = |day: &Date| {
                self.weekday
                    .is_none_or(|weekday| weekday as i8 == day.weekday().to_monday_zero_offset())
            };
            return match self.days_ago {
                Some(ago) => days.nth(ago.into()),
                None => days.find(is_weekday),
            };
        };
        let is_to_come = (month, day) > (today.month(), today.day());
        let year = self.year.unwrap_or(today.year() - i16::from(is_to_come));
        Date::new(year, month, day).ok()
    }

    fn to_timestamp(&self, civil: DateTime, zone: &TimeZone) -> Result<Timestamp, String> {
        let found = zone.to_ambiguous_timestamp(civil);
        if let Some(name) = self.abbreviation.as_ref().filter(|_| self.offset.is_none()) {
            let has_name = |time: &Timestamp| {
                zone.to_offset_info(*time)
                    .abbreviation()
                    .eq_ignore_ascii_case(name)
            };
            let mut times = [found.earlier(), found.later()].into_iter().flatten();
            let name = name.to_uppercase();
            return times.find(has_name).ok_or_else(|| {
                format!(
                    "{name} is not your time zone at that time: write its offset, such as -08:00"
                )
            });
        }
        found.unambiguous().map_err(|_| {
            "the clocks changed then, so this time occurs twice or never: write it with its date and offset, \
             such as '2026-10-25 02:30+02:00'"
                .to_owned()
        })
    }
}

impl Clock {
    /// Reads `14:03`, `9:05:30`, `14:03:07.250`, `2pm` and `2:03am`.
    fn parse(word: &str) -> Option<Self> {
        let digits = word.trim_end_matches(['a', 'p', 'm']);
        let (whole, fraction) = digits.split_once('.').unzip();
        let numbers: Vec<i8> = whole
            .unwrap_or(digits)
            .split(':')
            .map(parse_digits)
            .collect::<Option<_>>()?;
        let hour = match (&word[digits.len()..], numbers[0]) {
            ("", hour) if numbers.len() > 1 => hour,
            ("am", hour @ 1..=12) => hour % 12,
            ("pm", hour @ 1..=12) => hour % 12 + 12,
            _ => return None,
        };
        let length = match (numbers.len(), fraction) {
            (1, None) => SignedDuration::from_hours(1),
            (2, None) => SignedDuration::from_mins(1),
            (3, None) => SignedDuration::from_secs(1),
            (3, Some(_)) => MILLISECOND,
            _ => return None,
        };
        let millis: i32 = parse_digits(&format!("{:0<3.3}", fraction.unwrap_or_default()))?;
        let number = |index: usize| numbers.get(index).copied().unwrap_or(0);
        // A leap second counts as the one before it.
        let second = if number(2) == 60 { 59 } else { number(2) };
        let time = Time::new(hour, number(1), second, millis * 1_000_000).ok()?;
        Some(Self {
            time,
            length,
            has_am_or_pm: digits.len() < word.len(),
        })
    }
}

/// The words in lower case, with a date, a time of day, `z` and an offset apart, and `pm` at its time.
fn split_words(text: &str) -> Vec<Word> {
    let text = text
        .to_lowercase()
        .replace(['–', '—'], " - ")
        .replace('−', "-");
    // Access logs have brackets around the time, and JavaScript a zone's name in parentheses after its offset.
    let text = if text.contains("gmt+") || text.contains("gmt-") {
        text
    } else {
        text.replace(['(', ')'], " ")
    };
    let text = text
        .split('(')
        .next()
        .unwrap_or_default()
        .trim_matches(['[', ']']);
    let mut words: Vec<Word> = Vec::new();
    for word in text.split_whitespace() {
        // Python's logs have a comma before the milliseconds.
        let word = word.trim_end_matches(',').replace(',', ".");
        if let Some(last) = words.last_mut().filter(|_| word == "am" || word == "pm") {
            last.text.push_str(&word);
            continue;
        }
        let parts = split_word(&word);
        let begins_with_clock = parts[0].is_empty();
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        words.extend(parts.map(|text| Word {
            text: text.to_owned(),
            may_end_range: begins_with_clock,
        }));
    }
    words
}

fn split_word(word: &str) -> [&str; 3] {
    if let Some(offset) = word
        .strip_prefix("gmt")
        .or_else(|| word.strip_prefix("utc"))
    {
        return [&word[..3], offset, ""];
    }
    let Some(colon) = word.find(':').filter(|_| !word.starts_with(['+', '-'])) else {
        return [word, "", ""];
    };
    let (date, clock) = match word[..colon].rsplit_once('t') {
        _ if word[..colon].contains('/') => (&word[..colon], &word[colon + 1..]),
        Some((date, _)) => (date, &word[date.len() + 1..]),
        None => ("", word),
    };
    let (clock, zone) =
        clock.split_at(clock.find(['+', '-', 'z', 'u', 'g']).unwrap_or(clock.len()));
    [date, clock, zone]
}

/// Like [`parse_any_offset`], for the offsets that places have. `23:30-00:30` has none: west of
/// Greenwich, only three time zones have half hours.
pub(super) fn parse_offset(word: &str) -> Option<Offset> {
    let offset = parse_any_offset(word)?;
    let minutes = offset.seconds() / 60;
    let exists = minutes >= 0 || minutes % 60 == 0 || [-150, -210, -570].contains(&minutes);
    exists.then_some(offset)
}

/// Reads `+01:00`, `-0500` and PostgreSQL's `+01`.
fn parse_any_offset(word: &str) -> Option<Offset> {
    let (sign, digits) = word.split_at_checked(1)?;
    let digits = digits.replacen(':', "", 1);
    let (hours, minutes) = digits
        .split_at_checked(2)
        .filter(|(_, minutes)| [0, 2].contains(&minutes.len()))?;
    let minutes: i32 = parse_digits(&format!("0{minutes}"))
        .filter(|minutes| minutes % 15 == 0 && *minutes < 60)?;
    let size = 60 * parse_digits::<i32>(hours)? + minutes;
    let total = match sign {
        "+" => size,
        "-" => -size,
        _ => return None,
    };
    Offset::from_seconds(60 * total)
        .ok()
        .filter(|_| OFFSET_MINUTES.contains(&total))
}

/// `12/11/2026` and `12-11-2026`. Points always have the day first.
fn is_ambiguous_date(word: &str) -> bool {
    let parts = Vec::from_iter(word.split(['/', '-']));
    let is_number = |part: &&str| parse_digits::<u16>(part).is_some();
    matches!(parts[..], [first, _, _] if first.len() <= 2) && parts.iter().all(is_number)
}

fn parse_month(word: &str) -> Option<i8> {
    i8::try_from(find_name(&MONTHS, word)? + 1).ok()
}

fn find_name(names: &[&str], word: &str) -> Option<usize> {
    names
        .iter()
        .position(|name| word.len() >= 3 && name.starts_with(word))
}

fn parse_digits<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.parse()
        .ok()
        .filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// `None` if there is no value, or a second one.
fn set_once<T>(place: &mut Option<T>, value: Option<T>) -> Option<()> {
    place.replace(value?).is_none().then_some(())
}
