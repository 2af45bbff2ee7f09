//! The table of forms, read in Berlin on a Saturday morning.

use super::*;

fn reader() -> TimeReader {
    let zone = parse_time_zone("Europe/Berlin").unwrap();
    TimeReader::new("2026-12-26T09:00:00Z".parse().unwrap(), Some(zone))
}

/// The first millisecond and the length in milliseconds, or the age.
fn describe(time: TypedTime) -> String {
    match time {
        TypedTime::Ago(age) => format!("{} ago", age.as_millis()),
        TypedTime::Unit(span) | TypedTime::Range(span) => {
            format!(
                "{} {}",
                span.first,
                span.last.duration_since(span.first).as_millis() + 1
            )
        }
    }
}

#[test]
fn each_form_covers_what_was_typed() {
    #[rustfmt::skip]
    let forms: [(&str, &[&str]); 13] = [
        ("2026-12-25T13:03:00Z 60000", &[
            "yesterday 14:03", " 'Yesterday  at 14:03' ", "2026-12-25 14:03", "2026-12-25T14:03", "25.12.2026 14:03",
            "2026-12-25 13:03 UTC", "2026-12-25 08:03-05:00", "yesterday 15:03 +02:00", "yesterday 13:03Z",
            "yesterday 2:03pm", "Dec 25, 2026 2:03 PM", "25 December 14:03", "2026-12-25 03:03-10:00", "yesterday 13:03utc",
            "Friday 14:03", "2026-12-25 13:03 (UTC)", "yesterday 05:03 -08:00", "yesterday 05:03 UTC-08:00",
            "2026-12-25T03:33-09:30", "2026-12-25T14:03+01:00[Europe/Berlin]",
        ]),
        ("2026-12-25T13:03:07Z 1000", &[
            "2026-12-25T13:03:07Z", "@1798203787", "2026/12/25 14:03:07", "[25/Dec/2026:14:03:07 +0100]", "Dec 25 14:03:07",
            "Fri Dec 25 14:03:07 CET 2026", "Fri 25 Dec 2026 02:03:07 PM CET", "Fri, 25 Dec 2026 13:03:07 GMT",
            "2026-12-25 14:03:07+01", "2026-12-25 13:03:07 +0000 UTC", "2026-12-25 16:03:07 +0300 +03",
            "Fri Dec 25 2026 14:03:07 GMT+0100 (Central European Standard Time)", "2026-12-25 2:03:07\u{202f}PM",
            "2026-12-25T02:33:07-10:30",
        ]),
        ("2026-12-25T13:03:07.25Z 1", &[
            "1798203787250", "@1798203787.25", "2026-12-25 14:03:07,250", "2026-12-25 14:03:07.250 CET",
            "2026-12-25T13:03:07.250999999Z", "2026-12-25 05:03:07.25 -0800 PST m=+0.000031", "20261225T130307.25Z",
            "2026-12-25T14:03:07.25+01:00[Europe/Berlin]", "2026-12-25T08:33:07.25-04:30", "2026-12-25 08:33:07.25-04:30",
        ]),
        ("2026-12-25T13:00:00Z 3600000", &["yesterday 2pm", "yesterday 2 PM"]),
        ("2026-12-25T23:00:00Z 3600000", &["12am"]),
        ("2026-12-24T23:00:00Z 86400000", &["yesterday", "2026-12-25", "25.12.2026", "Dec 25"]),
        ("2025-12-26T23:00:00Z 86400000", &["Dec 27"]),
        ("2026-10-24T22:00:00Z 90000000", &["2026-10-25"]),
        ("2026-10-25T01:30:00Z 60000", &["2026-10-25 02:30 CET", "2026-10-25 02:30+01:00"]),
        ("2026-12-25T12:50:00Z 1260000", &["yesterday 13:50-14:10", "2026-12-25 13:50-14:10", "yesterday 13:50 – 14:10"]),
        ("2026-12-26T07:00:00Z 3660000", &["8:00-9:00", "08:00-09:00", "08:00 - 09:00"]),
        ("86400000 ago", &["24h", "1 day ago", "-24h", "now-1d", "NOW - 24h"]),
        ("0 ago", &["now", "0"]),
    ];
    for (expected, texts) in forms {
        for text in texts {
            assert_eq!(
                reader().read(text).map(describe).as_deref(),
                Ok(expected),
                "{text}"
            );
        }
    }
}

#[test]
fn an_unclear_time_is_refused_with_its_cause() {
    for (text, cause) in [
        ("1798285864", "write @1798285864"),
        ("2026-10-25 02:30", "twice or never"),
        ("2026-03-29 02:30", "twice or never"),
        ("1M", "minutes or months"),
        ("now-6M", "minutes or months"),
        ("12/11/2026", "the day or the month"),
        ("2026-12-25 14:03 PST", "PST is not your time zone"),
        ("2026-02-30", "no such date"),
        ("14:10 - 13:50", "ends before it begins"),
        ("1:50-2:10pm", "at both ends"),
        ("@", "after @"),
    ] {
        let found = reader().read(text);
        assert!(
            found.as_ref().is_err_and(|it| it.contains(cause)),
            "{text}: {found:?}"
        );
    }
    let others = [
        "",
        "14:03+5x",
        "14.03",
        "25:00",
        "13pm",
        "14",
        "2026",
        "now+1h",
        "14:03 14:04",
        "yesterday 23:30-00:30",
        "2026-12-25 15:00-14:10",
        "é:é",
        "14:03+é",
    ];
    for text in others {
        assert_eq!(reader().read(text), Err(EXPECTED.to_owned()), "{text}");
    }
}

#[test]
fn the_end_of_a_period_takes_its_date_from_the_start() {
    let start = reader().read_bound("2026-12-01 14:00", None).ok();
    for (text, expected) in [
        ("14:10", "2026-12-01T13:10:00Z 60000"),
        ("02:10", "2026-12-02T01:10:00Z 60000"),
        ("yesterday 02:10", "2026-12-25T01:10:00Z 60000"),
    ] {
        assert_eq!(
            reader().read_bound(text, start).map(describe).as_deref(),
            Ok(expected)
        );
    }
    let before_change = reader().read_bound("2026-10-25 22:00", None).ok();
    assert!(reader().read_bound("02:30", before_change).is_ok());
    assert!(
        reader()
            .read_bound("13:50-14:10", None)
            .is_err_and(|it| it.contains("a range"))
    );
}

#[test]
fn without_a_time_zone_a_time_needs_an_offset() {
    let reader = TimeReader::new(Timestamp::UNIX_EPOCH, None);
    assert!(reader.read("2026-12-25T14:03+01:00").is_ok());
    for text in ["2026-12-25", "2026-12-25 14:03", "2026-12-25 14:03 CET"] {
        assert!(
            reader.read(text).is_err_and(|it| it.contains("no offset")),
            "{text}"
        );
    }
}
