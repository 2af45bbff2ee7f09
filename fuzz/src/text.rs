//! What users write in requests, flags and files: the names of locks, conditions, addresses,
//! durations and secrets.

use crate::memory_limit;
use bytes::Bytes;
use std::fmt::Display;
use tenure_core::base::hex::to_hex;
use tenure_core::base::limits::LOCK_PATTERN_BYTES_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::base::token::{PublicKey, SessionText, Signature, TokenText};
use tenure_core::base::value_parsers::{self, Address, Invitation, ParsedDuration};
use tenure_core::config::{Identity, Principal, Rights, SignedKey, Unauthenticated};
use tenure_core::node::Secrets;
use tenure_core::protocol::key::{Key, Value, format_pattern, parse_pattern};
use tenure_core::protocol::tags::Tags;
use tenure_core::query::EventId;
use tenure_core::query::{Group, Order, Selector};

/// The memory limit, as a multiple of the input. The worst case is a condition with many terms.
const MEMORY_FACTOR: u64 = 64;

/// Reads `bytes` as every kind of text, and as the canonical form of a key.
pub fn text(bytes: &[u8]) {
    memory_limit::with_memory_limit(bytes.len(), MEMORY_FACTOR, || {
        if let Ok(key) = Key::parse(Bytes::copy_from_slice(bytes)) {
            check_key_forms(&key);
        }
        if let Ok(text) = value_parsers::decode_text(bytes) {
            check_lock_texts(text);
            check_secret_texts(text);
            check_value_texts(text);
        }
    });
}

/// Checks that a value is read back from the text that it prints, if `text` has one.
fn check_round_trip<T: Display + PartialEq>(text: &str, parse: impl Fn(&str) -> Option<T>) {
    if let Some(value) = parse(text) {
        let again = parse(&value.to_string());
        assert!(again == Some(value), "what is printed means the same");
    }
}

fn check_lock_texts(text: &str) {
    if let Ok(key) = Key::from_text(text) {
        check_key_forms(&key);
    }
    if let Ok(key) = Key::from_path(text) {
        assert_eq!(key.path().as_deref(), Some(text), "any text is a path");
        check_key_forms(&key);
    }
    // No rule has a longer pattern.
    if text.len() <= LOCK_PATTERN_BYTES_MAX
        && let Ok(locks) = parse_pattern(text)
    {
        assert_eq!(parse_pattern(&format_pattern(&locks)), Ok(locks));
    }
    check_round_trip(text, |text| Tags::from_text(text).ok());
    check_round_trip(text, |text| Selector::parse(text).ok());
    check_round_trip(text, |text| Group::from_text(text).ok());
    check_round_trip(text, |text| Order::parse(text).ok());
}

/// Checks that each form of a key leads back to it.
fn check_key_forms(key: &Key) {
    assert_eq!(Key::parse(key.bytes().clone()).as_ref(), Ok(key));
    assert_eq!(Key::from_text(&key.to_string()).as_ref(), Ok(key));
    assert_eq!(Key::from_text(&key.in_quotes()).as_ref(), Ok(key));
    if key.path().is_none() {
        let pairs = key.pairs();
        let pairs = pairs.iter().map(|(name, value)| (&**name, value.clone()));
        let pairs: Vec<(&str, Value)> = pairs.collect();
        assert_eq!(Key::from_pairs(&pairs).as_ref(), Ok(key));
    }
    let _ = (key.doubt(), key.each_pair());
}

fn check_secret_texts(text: &str) {
    check_round_trip(text, Invitation::parse);
    check_round_trip(text, TokenText::parse);
    check_round_trip(text, SessionText::parse);
    check_round_trip(text, PublicKey::parse);
    check_round_trip(text, Signature::parse);
    check_signed_key(text);
}

/// A signed key has one spelling, and no input has a signature of this token key.
fn check_signed_key(text: &str) {
    let Some(key) = SignedKey::parse(text) else {
        return;
    };
    let Principal::Signed(proof) = Identity::of_api_key(text).principal else {
        panic!("a signed key is taken for one");
    };
    assert!(text.contains(&(proof.to_hex() + &to_hex(key.name().as_bytes()) + "_")));
    let signer = Secrets::new([1; 32]).key_signer();
    assert_eq!(
        signer.authenticate(&proof, &Rights::default(), TimeOfDay::ZERO),
        Err(Unauthenticated::UnknownKey)
    );
}

fn check_value_texts(text: &str) {
    check_round_trip(text, EventId::parse);
    check_round_trip(text, |text| Address::parse(text).ok());
    if let Ok(address) = Address::parse(text) {
        assert_eq!(Address::meant(text), Ok(address), "it needs no repair");
    }
    if let Ok(span) = ParsedDuration::parse(text).map(ParsedDuration::as_ms) {
        assert_eq!(
            ParsedDuration::parse(&format!("{span}ms")).map(ParsedDuration::as_ms),
            Ok(span)
        );
    }
    if let Some(number) = value_parsers::parse_integer::<u64>(text) {
        assert_eq!(
            value_parsers::parse_integer(&number.to_string()),
            Some(number)
        );
    }
    let _ = (
        value_parsers::parse_bool(text),
        value_parsers::check_no_shell_syntax(text),
    );
}
