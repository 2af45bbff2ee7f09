//! Parsers for single arguments.

use super::Ttl;
use super::piped_secrets::read_secret;
use crate::output::duration::to_millis;
use clap::builder::{PathBufValueParser, TypedValueParser};
use ed25519_dalek::SigningKey;
use ed25519_dalek::pkcs8::DecodePrivateKey as _;
use rustix::process::Pid;
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_client::{Key, Mode, Part, SessionId};
use tenure_core::base::limits::{
    GRACE_MS_MIN, LEASE_MS_MAX, PERMITS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX, WAIT_MS_MAX,
};
use tenure_core::base::token::{PrivateKey, TokenText};
use tenure_core::base::value_parsers::{
    self, Address, ParsedDuration, is_max_wait_keyword, is_unbounded_keyword, trim_pasted_value,
};
use tenure_core::protocol::command::check_owner_name;
use tenure_core::protocol::key::NameLint;
use tenure_server::settings::resolve_path;

const DAY_MS: u64 = 86_400_000;

/// Parses `30s`, `250ms`, `5m` or `2h`. Other programs read a number without a unit as seconds.
/// Here a small number without a unit is refused, and a large one means milliseconds.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let span = ParsedDuration::parse(text).map_err(|error| error.to_string())?;
    let ms = span.as_ms();
    if span.is_likely_meant_as_seconds() {
        let number = trim_pasted_value(text);
        return Err(format!(
            "the unit is missing: write {number}s, or {number}ms"
        ));
    }
    if !span.has_unit() {
        eprintln!("tenure: {ms} has no unit: it means {ms}ms");
    }
    Ok(Duration::from_millis(ms))
}

pub(crate) fn parse_ttl(text: &str) -> Result<Ttl, String> {
    if is_unbounded_keyword(text) {
        return Ok(Ttl::None);
    }
    let ttl = parse_duration(text)?;
    let days = LEASE_MS_MAX / DAY_MS;
    match to_millis(ttl) {
        TTL_MS_MIN..=LEASE_MS_MAX => Ok(Ttl::Lease(ttl)),
        _ => Err(format!("expected {TTL_MS_MIN}ms to {days}d, or none")),
    }
}

/// Parses the timeout of a wait. `forever` and `unlimited` are the longest one.
pub(crate) fn parse_wait_timeout(text: &str) -> Result<Duration, String> {
    if is_max_wait_keyword(text) {
        return Ok(Duration::from_millis(WAIT_MS_MAX));
    }
    match parse_duration(text)? {
        wait if to_millis(wait) <= WAIT_MS_MAX => Ok(wait),
        _ => Err(format!("the maximum is {}d", WAIT_MS_MAX / DAY_MS)),
    }
}

/// Like [`parse_wait_timeout`], for a command that repeats its request: `forever` has no end.
pub(crate) fn parse_endless_wait(text: &str) -> Result<Duration, String> {
    match is_max_wait_keyword(text) {
        true => Ok(Duration::MAX),
        false => parse_wait_timeout(text),
    }
}

/// Parses the path of a file. Only a shell knows what `~` and `$HOME` mean.
pub(crate) fn path_parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| resolve_path(Path::new(""), &path))
}

/// Parses a prefix of lock names. A star at its end, as in the rights of users, changes nothing.
pub(crate) fn parse_lock_prefix(text: &str) -> Result<String, Infallible> {
    Ok(text.strip_suffix('*').unwrap_or(text).to_owned())
}

/// Parses the address of a server, as one of a list that may contain spaces. `https://` stays,
/// because it forbids a connection without TLS.
pub(crate) fn parse_endpoint(text: &str) -> Result<String, String> {
    let text = trim_pasted_value(text);
    if text.contains([' ', ';']) {
        return Err("separate addresses by commas".to_owned());
    }
    let address = tenure_client::Options::parse_endpoint(text)
        .map_err(|error| format!("{error}; write HOST, HOST:PORT or a URL: 127.0.0.1:7601"))?;
    Ok(match tenure_client::Options::is_https(text) {
        true => format!(
            "https://{address}{}",
            tenure_client::Options::url_path(text)
        ),
        false => address.into(),
    })
}

/// The addresses in one value of `--endpoints`.
#[derive(Clone, Debug)]
pub(crate) struct EndpointList(Vec<String>);

impl EndpointList {
    /// The addresses of all values.
    pub(crate) fn flatten<'a>(lists: impl IntoIterator<Item = &'a Self>) -> Vec<String> {
        lists.into_iter().flat_map(|list| list.0.clone()).collect()
    }
}

/// Parses at least one address. Commas or spaces separate them.
pub(crate) fn parse_endpoint_list(text: &str) -> Result<EndpointList, String> {
    let words = text.split(',').flat_map(str::split_whitespace);
    let mut words = Vec::from_iter(words.filter(|word| !trim_pasted_value(word).is_empty()));
    if words.is_empty() {
        words.push(text);
    }
    let addresses = words.into_iter().map(parse_endpoint);
    addresses.collect::<Result<_, _>>().map(EndpointList)
}

/// Parses the address of a server for HTTP.
pub(crate) fn parse_http_address(text: &str) -> Result<Address, String> {
    let address = Address::parse(trim_pasted_value(text));
    address.map_err(|error| format!("{error}; write HOST:PORT, the port for HTTP: 127.0.0.1:7600"))
}

/// Parses the name of a zone, which may be empty.
pub(crate) fn parse_zone(text: &str) -> Result<String, String> {
    Ok(trim_pasted_value(text).to_owned())
}

/// Parses the name of a lock. A name that is probably a mistake is accepted only in quotes.
pub(crate) fn parse_lock_name(text: &str) -> Result<Key, String> {
    let key = Key::from_text(text).map_err(|error| error.to_string())?;
    let is_quoted = text.starts_with('"');
    match key.doubt().filter(|lint| lint.is_slip() && !is_quoted) {
        None => Ok(key),
        Some(lint) => {
            let reason = lint.text();
            let quoted = key.in_quotes();
            let braces =
                (lint == NameLint::Pairs).then(|| format!("; for pairs, write '{{{text}}}'"));
            let braces = braces.unwrap_or_default();
            Err(format!(
                "{reason}{braces}; if you mean this name, write '{quoted}'"
            ))
        }
    }
}

/// Parses a whole number, as other programs print it.
pub(crate) fn parse_number(text: &str) -> Result<u64, String> {
    value_parsers::parse_integer(text).ok_or_else(|| "expected a whole number".to_owned())
}

pub(crate) fn parse_owner(text: &str) -> Result<String, String> {
    let name = trim_pasted_value(text);
    check_owner_name(name.as_bytes())?;
    Ok(name.to_owned())
}

pub(super) fn parse_pid(text: &str) -> Result<Pid, String> {
    let number = parse_number(text)
        .ok()
        .and_then(|number| i32::try_from(number).ok());
    let pid = number.and_then(Pid::from_raw);
    pid.ok_or_else(|| "expected the number of a process, such as $$ or $PPID".to_owned())
}

/// Parses how long a session outlives its connections.
pub(crate) fn parse_session_grace(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        grace if to_millis(grace) >= GRACE_MS_MIN => Ok(grace),
        _ => Err(format!("the minimum is {} s", GRACE_MS_MIN / 1000)),
    }
}

pub(crate) fn parse_lock_mode(text: &str) -> Result<Mode, String> {
    let message = "expected exclusive, shared, nl, cr, cw, pr, pw or ex";
    Mode::named(text).ok_or_else(|| message.to_owned())
}

/// Parses `2/5`: two permits of a lock with a capacity of five.
pub(crate) fn parse_permits(text: &str) -> Result<Mode, String> {
    let numbers = text.split_once('/');
    let numbers = numbers.and_then(|(n, of)| {
        Some((
            value_parsers::parse_integer(n)?,
            value_parsers::parse_integer(of)?,
        ))
    });
    let numbers = numbers.filter(|(n, of)| (1..=*of).contains(n) && *of <= PERMITS_MAX);
    let (n, capacity) = numbers.ok_or_else(|| {
        format!("expected N/CAPACITY, such as 2/5, and a capacity of at most {PERMITS_MAX}")
    })?;
    Ok(Mode::Permits { n, capacity })
}

/// Parses a lock with its mode, as `shared:queue/in` or `2/5:pool`.
pub(crate) fn parse_lock_with_mode(text: &str) -> Result<Part, String> {
    let message =
        "expected MODE:NAME, such as shared:queue/in, or 2/5:pool for two of five permits";
    let (how, name) = text.split_once(':').ok_or(message)?;
    let mode = parse_lock_mode(how)
        .or_else(|_| parse_permits(how))
        .map_err(|_| message)?;
    let key = parse_lock_name(name)?;
    Ok(Part { key, mode })
}

pub(crate) fn parse_lock_value(text: &str) -> Result<String, String> {
    match text.len() {
        ..=VALUE_BYTES_MAX => Ok(text.to_owned()),
        bytes => Err(format!(
            "it has {bytes} bytes, and the maximum is {VALUE_BYTES_MAX}"
        )),
    }
}

pub(crate) fn parse_session_id(text: &str) -> Result<SessionId, String> {
    SessionId::from_hex(trim_pasted_value(text))
        .ok_or_else(|| "expected 32 hex digits, as `tenure show` prints them".to_owned())
}

/// Parses a private key from a PEM file.
pub(crate) fn read_private_key(file: &str) -> Result<PrivateKey, String> {
    let pem = read_secret(file, |path| {
        let bytes = std::fs::read(path)?;
        let text = value_parsers::decode_text(&bytes);
        Ok(text
            .map_err(|error| io::Error::other(error.to_string()))?
            .to_owned())
    });
    let pem = pem.map_err(|error| error.to_string())?;
    let lines = pem.lines().map(str::trim).filter(|line| !line.is_empty());
    let key = SigningKey::from_pkcs8_pem(&lines.collect::<Vec<_>>().join("\n"));
    let key = key.map_err(|error| format!("not an Ed25519 key in PEM: {error}"))?;
    Ok(PrivateKey::new(key.to_bytes()))
}

pub(crate) fn parse_token(text: &str) -> Result<TokenText, String> {
    let text = trim_pasted_value(text);
    let message = match text.is_empty() {
        true => "it is empty",
        false => "not a token: `tenure acquire` prints one",
    };
    TokenText::parse(text).ok_or_else(|| message.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{
        Ttl, parse_duration, parse_endpoint, parse_lock_name, parse_lock_with_mode, parse_permits,
        parse_ttl, parse_wait_timeout, read_private_key,
    };
    use std::time::Duration;
    use tenure_client::Mode;

    #[test]
    fn times_have_units() {
        let seconds = |number| Ok(Duration::from_secs(number));
        assert_eq!(parse_duration("30s"), seconds(30));
        assert_eq!(parse_duration("0"), seconds(0));
        assert_eq!(parse_duration("30000"), seconds(30));
        for (text, hint) in [
            ("30", "write 30s,"),
            ("9999", "or 9999ms"),
            ("banana", "30s"),
        ] {
            let error = parse_duration(text).expect_err(text);
            assert!(error.contains(hint), "{error}");
        }
        assert_eq!(parse_ttl("none"), Ok(Ttl::None));
        assert!(parse_ttl("499ms").is_err() && parse_ttl("721h").is_err());
        assert_eq!(parse_wait_timeout("24h"), seconds(86_400));
        assert_eq!(parse_wait_timeout("Unlimited"), seconds(30 * 86_400));
        assert_eq!(
            parse_wait_timeout("721h"),
            Err("the maximum is 30d".to_owned())
        );
    }

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        for good in ["127.0.0.1:7601", " [::1]:7601", "lock-1.example:7601\r"] {
            assert_eq!(parse_endpoint(good).as_deref(), Ok(good.trim()));
        }
        for (short, full) in [
            ("a", "a:7601"),
            ("[::1]", "[::1]:7601"),
            ("HTTPS://a/", "https://a:443"),
        ] {
            assert_eq!(parse_endpoint(short).as_deref(), Ok(full));
        }
        for wrong in ["7601", ":7601", "a:0", ""] {
            assert!(parse_endpoint(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_name_that_is_a_slip_is_refused_unless_it_stands_in_quotes() {
        for (slip, quoted) in [
            ("jobs ", r#""jobs ""#),
            ("deploy\r", r#""deploy\u{d}""#),
            ("a\u{200b}", r#""a\u{200b}""#),
            (r#"env="test""#, r#""env=\"test\"""#),
        ] {
            let error = parse_lock_name(slip).expect_err(slip);
            assert!(error.ends_with(&format!("write '{quoted}'")), "{error}");
            assert_eq!(
                parse_lock_name(quoted).and_then(|key| parse_lock_name(&key.in_quotes())),
                parse_lock_name(quoted)
            );
        }
        assert!(parse_lock_name("my lock").is_ok() && parse_lock_name("Mu\u{308}ller").is_ok());
    }

    /// The example of RFC 8410.
    #[test]
    fn a_private_key_is_read_however_it_was_saved() {
        const LINES: [&str; 3] = [
            "-----BEGIN PRIVATE KEY-----",
            "MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC",
            "-----END PRIVATE KEY-----",
        ];
        let folder = tempfile::tempdir().expect("there is room");
        let file = folder.path().join("key.pem");
        let path = file.to_str().expect("it is text");
        for ends in ["\n", "\r\n", "\n\n", "\n  "] {
            std::fs::write(&file, LINES.map(|line| format!("{line}{ends}")).concat())
                .expect("there is room");
            assert!(read_private_key(path).is_ok(), "{ends:?}");
        }
    }

    #[test]
    fn a_lock_says_before_its_name_how_it_is_shared() {
        let (n, capacity) = (2, 5);
        assert_eq!(parse_permits("2/5"), Ok(Mode::Permits { n, capacity }));
        for wrong in ["2", "0/5", "6/5", "2/", "-1/5", "1/1073741825"] {
            assert!(parse_permits(wrong).is_err(), "{wrong}");
        }
        let found = parse_lock_with_mode("cr:a:b").expect("only the first colon ends the mode");
        assert_eq!(found.key.to_string(), "a:b");
        assert_eq!(found.mode, Mode::ConcurrentRead);
        assert_eq!(
            parse_lock_with_mode(r#"2/5:{a=1u8}"#).map(|part| part.mode),
            parse_permits("2/5")
        );
        for wrong in ["a", "banana:a", "shared:", "6/5:a"] {
            assert!(parse_lock_with_mode(wrong).is_err(), "{wrong}");
        }
    }
}
