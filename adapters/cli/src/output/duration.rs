//! Formats durations: for people, and as milliseconds.

use std::time::Duration;

pub(crate) fn to_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in milliseconds, or `-` if there is none.
pub(crate) fn format_optional_duration(millis: Option<u64>) -> String {
    millis.map_or_else(|| "-".to_owned(), format_duration)
}

pub(crate) fn format_duration(millis: u64) -> String {
    let seconds = Duration::from_millis(millis).as_secs();
    match seconds {
        0 => format!("{millis} ms"),
        1..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..345_600 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// A statistic. Below ten units it has tenths, without which it could lose half of its value.
pub(crate) fn format_measured_duration(millis: u64) -> String {
    let (tenths, unit) = match millis {
        1_000..10_000 => (millis / 100, "s"),
        120_000..600_000 => (millis / 6_000, "min"),
        7_200_000..36_000_000 => (millis / 360_000, "h"),
        345_600_000..864_000_000 => (millis / 8_640_000, "d"),
        _ => return format_duration(millis),
    };
    match tenths % 10 {
        0 => format_duration(millis),
        digit => format!("{}.{digit} {unit}", tenths / 10),
    }
}

/// A duration that a user has set, in the largest unit that loses nothing.
pub(crate) fn format_exact_duration(millis: u64) -> String {
    let units = [(3_600_000, "h"), (60_000, "min"), (1_000, "s")];
    let unit = units.iter().find(|unit| millis.is_multiple_of(unit.0));
    let (size, name) = unit.unwrap_or(&(1, "ms"));
    format!("{} {name}", millis / size)
}

/// An upper limit for a duration. It is rounded up, so that an operator waits long enough.
pub(crate) fn format_duration_rounded_up(millis: u64) -> String {
    let unit = match millis {
        0..1_000 => 1,
        1_000..120_000 => 1_000,
        120_000..7_200_000 => 60_000,
        7_200_000..345_600_000 => 3_600_000,
        _ => 86_400_000,
    };
    format_duration(millis.next_multiple_of(unit))
}

#[cfg(test)]
mod tests {
    use super::{format_duration, format_duration_rounded_up, format_exact_duration};

    #[test]
    fn small_statistics_have_tenths() {
        let times =
            [999, 1_000, 1_950, 19_500, 174_000, 9_000_000].map(super::format_measured_duration);
        assert_eq!(
            times,
            ["999 ms", "1 s", "1.9 s", "19 s", "2.9 min", "2.5 h"]
        );
    }

    #[test]
    fn times_are_printed_for_people() {
        let times: Vec<String> = [7, 1000, 119_999, 120_000, 7_200_000]
            .map(format_duration)
            .into();
        assert_eq!(times, ["7 ms", "1 s", "119 s", "2 min", "2 h"]);
        let exact = [1_500, 90_000, 150_000, 60_000, 86_400_000].map(format_exact_duration);
        assert_eq!(exact, ["1500 ms", "90 s", "150 s", "1 min", "24 h"]);
        let bounds: Vec<String> = [7, 1_001, 119_999, 120_001, 299_999, 7_200_001]
            .map(format_duration_rounded_up)
            .into();
        assert_eq!(bounds, ["7 ms", "2 s", "2 min", "3 min", "5 min", "3 h"]);
        let almost_a_year = 365 * 86_400_000 - 1;
        assert_eq!(
            [format_duration, format_duration_rounded_up].map(|it| it(almost_a_year)),
            ["364 d", "365 d"]
        );
    }
}
