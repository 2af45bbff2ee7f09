use super::{
    Address, AddressError, DurationError, ParsedDuration, PathError, TextError,
    check_no_shell_syntax, decode_text, may_be_secret, parse_bool, parse_integer,
    trim_pasted_value,
};
use alloc::format;
use alloc::string::ToString;
use proptest::{prop_assert_eq, proptest};

#[test]
fn an_address_is_a_host_and_a_port() {
    for good in [
        "127.0.0.1:7600",
        "localhost:1",
        "lock-1.example.:65535",
        "lock_1:7600",
        "[::1]:7600",
        "[fe80::1%2]:7600",
        "bücher.example:7600",
        "127.1:7600",
    ] {
        let address = Address::parse(good).map(|address| address.to_string());
        assert_eq!(address.as_deref(), Ok(good));
    }
    let bad = [
        ("", AddressError::Empty),
        (" \r\n", AddressError::Empty),
        ("127.0.0.1:7600 ", AddressError::Around),
        ("127.0.0.1:7600\r", AddressError::Around),
        ("\u{feff}127.0.0.1:7600", AddressError::Around),
        ("\u{a0}127.0.0.1:7600", AddressError::Around),
        ("\"127.0.0.1:7600\"", AddressError::Around),
        ("http://127.0.0.1:7600", AddressError::Url),
        ("127.0.0.1:7600/v1", AddressError::Url),
        ("127.0.0.1", AddressError::NoPort),
        ("[::1]", AddressError::NoPort),
        ("127.0.0.1:0", AddressError::PortZero),
        ("127.0.0.1:", AddressError::Port),
        ("127.0.0.1:http", AddressError::Port),
        ("127.0.0.1:+80", AddressError::Port),
        ("127.0.0.1:65536", AddressError::Port),
        (":7600", AddressError::NoHost),
        ("::1:7600", AddressError::Brackets),
        ("[::g]:7600", AddressError::Ip),
        ("[::1:7600", AddressError::Ip),
        ("127.0.0.256:7600", AddressError::Ip),
        ("127.0.0.01:7600", AddressError::Ip),
        ("a b:7600", AddressError::Host),
        ("a:1;b:2", AddressError::Host),
        ("a:1,b:2", AddressError::Host),
        ("ann@host:22", AddressError::Host),
        ("..:7600", AddressError::Host),
        ("*:7600", AddressError::Host),
    ];
    for (text, reason) in bad {
        assert_eq!(Address::parse(text), Err(reason), "{text}");
    }
}

#[test]
fn an_address_that_was_written_down_unread_is_understood() {
    for text in [
        "127.0.0.1:7602 ",
        "\u{feff}127.0.0.1:7602\r\n",
        "http://127.0.0.1:7602",
        "http://127.0.0.1:7602/",
        "\"127.0.0.1:7602\"",
    ] {
        let address = Address::meant(text).map(|address| address.to_string());
        assert_eq!(address.as_deref(), Ok("127.0.0.1:7602"), "{text}");
    }
    assert_eq!(Address::meant("127.0.0.1"), Err(AddressError::NoPort));
}

#[test]
fn an_address_has_neighbours_and_may_be_a_number() {
    let at = |text| Address::parse(text).unwrap();
    assert_eq!(at("[::1]:7600").above(2), Some(at("[::1]:7602")));
    assert_eq!(at("a:65534").above(2), None);
    assert_eq!(at("a:7601").below(), Some(at("a:7600")));
    assert_eq!(at("a:1").below(), None);
    assert_eq!(at("localhost:1").ip(), None);
    for (text, ip) in [("10.0.0.1:1", "10.0.0.1"), ("[fe80::1%2]:1", "fe80::1")] {
        assert_eq!(at(text).ip(), ip.parse().ok(), "{text}");
    }
}

#[test]
fn a_time_has_a_unit_or_is_milliseconds() {
    let good = [
        ("0", 0),
        ("1500", 1500),
        ("250ms", 250),
        ("60s", 60_000),
        ("5m", 300_000),
        ("24h", 86_400_000),
        ("7d", 604_800_000),
        ("1m30s", 90_000),
        ("1h0m0.5s", 3_600_500),
        ("1h 30m", 5_400_000),
        ("1.25s", 1250),
        ("30000.0", 30_000),
        ("60 s", 60_000),
        ("9 min", 540_000),
        ("30sec", 30_000),
        ("1S", 1_000),
        ("2 Hours", 7_200_000),
        ("1w", 604_800_000),
        ("1y", 31_536_000_000),
        (" 1s\r\n", 1_000),
        ("\"1s\"", 1_000),
        ("18446744073709551615", u64::MAX),
    ];
    for (text, ms) in good {
        assert_eq!(
            ParsedDuration::parse(text).map(ParsedDuration::as_ms),
            Ok(ms),
            "{text}"
        );
    }
    assert_eq!(ParsedDuration::parse("1M"), Err(DurationError::MonthUnit));
    let form = DurationError::Malformed;
    for text in [
        "", "banana", "s", "-5s", "+5s", "1mo", "1..5s", ".5s", "5.", "1s30", "1 30s", "1e3",
        "PT30S", "0:30", "١s", "1,5s",
    ] {
        assert_eq!(ParsedDuration::parse(text), Err(form), "{text}");
    }
    for text in [
        "18446744073709551616",
        "18446744073709551615s",
        "300000000000000000h",
    ] {
        assert_eq!(
            ParsedDuration::parse(text),
            Err(DurationError::TooLong),
            "{text}"
        );
    }
}

#[test]
fn a_small_number_without_a_unit_may_be_seconds() {
    for (text, may_be) in [
        ("30", true),
        ("9999", true),
        ("0.5", true),
        ("0.0", false),
        ("10000", false),
        ("0", false),
        ("30ms", false),
    ] {
        assert_eq!(
            ParsedDuration::parse(text)
                .unwrap()
                .is_likely_meant_as_seconds(),
            may_be,
            "{text}"
        );
    }
    assert!(!ParsedDuration::parse("30000").unwrap().has_unit());
}

#[test]
fn flags_and_numbers_are_read_as_programs_write_them() {
    for (text, value) in [
        ("true", Some(true)),
        ("True", Some(true)),
        ("TRUE\r", Some(true)),
        ("1", Some(true)),
        ("on", Some(true)),
        ("false", Some(false)),
        ("False", Some(false)),
        ("0", Some(false)),
        ("no", Some(false)),
        ("", None),
        ("2", None),
        ("truth", None),
    ] {
        assert_eq!(parse_bool(text), value, "{text}");
    }
    for (text, value) in [
        ("7", Some(7)),
        ("7.0", Some(7)),
        ("7.000", Some(7)),
        (" 7\r\n", Some(7)),
        ("\"7\"", Some(7)),
        ("255", Some(255)),
        ("256", None),
        ("7.5", None),
        ("7.", None),
        ("-1", None),
        ("1e1", None),
        ("7,0", None),
        ("", None),
    ] {
        assert_eq!(parse_integer::<u8>(text), value, "{text}");
    }
}

#[test]
fn a_path_is_no_shell_command() {
    for good in [
        "data",
        "/var/lib/tenure",
        "./~/x",
        "a b",
        "a~",
        "cost$",
        "$5",
    ] {
        assert_eq!(check_no_shell_syntax(good), Ok(()), "{good}");
    }
    let folder = format!("/var/{}/data", "ab".repeat(32));
    assert_eq!(check_no_shell_syntax(&folder), Ok(()));
    for (bad, reason) in [
        ("", PathError::Empty),
        (" ", PathError::Empty),
        ("data ", PathError::SpaceOrQuote),
        ("data\r", PathError::SpaceOrQuote),
        ("'data'", PathError::SpaceOrQuote),
        ("~/tenure", PathError::LeadingTilde),
        ("~ann/tenure", PathError::LeadingTilde),
        ("$HOME/tenure", PathError::Variable),
        ("/mnt/${DATA}", PathError::Variable),
        ("/mnt/$(hostname)", PathError::Variable),
    ] {
        assert_eq!(check_no_shell_syntax(bad), Err(reason), "{bad}");
    }
    assert_eq!(
        check_no_shell_syntax(&"0f".repeat(32)),
        Err(PathError::Secret)
    );
}

#[test]
fn what_may_be_a_secret_is_known() {
    let digits = "0f".repeat(32);
    for secret in [
        digits.clone(),
        format!("17.{digits}"),
        format!("{}\r", &digits[..40]),
        "-----BEGIN PRIVATE KEY-----".to_string(),
    ] {
        assert!(may_be_secret(&secret), "{secret}");
    }
    assert!(!may_be_secret("deploy/prod"));
}

#[test]
fn text_of_a_file_has_no_mark() {
    assert_eq!(decode_text(b"\xef\xbb\xbfa"), Ok("a"));
    assert_eq!(decode_text(b"a\r\n"), Ok("a\r\n"));
    assert_eq!(decode_text(b"\xff\xfea\0"), Err(TextError::Utf16));
    assert_eq!(decode_text(b"\xe9"), Err(TextError::OtherEncoding));
    assert_eq!(
        decode_text(b"\n```toml\na = 1\n```"),
        Err(TextError::CodeFence)
    );
    assert_eq!(trim_pasted_value("\u{feff} \u{201c}a b\u{201d}\r\n"), "a b");
}

proptest! {
    #[test]
    fn whatever_is_written_is_read_or_refused(text in ".{0,24}", number in 0_u64..1 << 40) {
        if let Ok(address) = Address::parse(&text) {
            prop_assert_eq!(address.to_string().len(), text.len());
        }
        let _read = (ParsedDuration::parse(&text), Address::meant(&text), check_no_shell_syntax(&text), parse_bool(&text));
        prop_assert_eq!(ParsedDuration::parse(&format!("{number}s")).map(ParsedDuration::as_ms), Ok(number * 1_000));
    }
}
