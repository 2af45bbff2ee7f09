//! What users write in requests, flags and files: the names of locks, conditions, addresses,
//! durations and secrets.

use crate::memory_limit;
use bytes::Bytes;
use std::fmt::Display;
use tenure_core::base::limits::LOCK_PATTERN_BYTES_MAX;
use tenure_core::base::token::{PublicKey, SessionText, Signature, TokenText};
use tenure_core::base::values::{self, Address, Invitation, ParsedDuration};
use tenure_core::machine::EventId;
use tenure_core::protocol::key::{Key, Value, locks_named, locks_text};
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{Group, Order, Selector};

/// The memory limit, as a multiple of the input. The worst case is a condition with many terms.
const TIMES: u64 = 64;

/// Reads `bytes` as every kind of text, and as the canonical form of a key.
pub fn text(bytes: &[u8]) {
    memory_limit::within(bytes.len(), TIMES, || {
        if let Ok(key) = Key::parse(Bytes::copy_from_slice(bytes)) {
            named(&key);
        }
        if let Ok(text) = values::text(bytes) {
            locks(text);
            secrets(text);
            others(text);
        }
    });
}

/// Checks that a value is read back from the text that it prints, if `text` has one.
fn printed<T: Display + PartialEq>(text: &str, parse: impl Fn(&str) -> Option<T>) {
    if let Some(value) = parse(text) {
        let again = parse(&value.to_string());
        assert!(again == Some(value), "what is printed means the same");
    }
}

fn locks(text: &str) {
    if let Ok(key) = Key::from_text(text) {
        named(&key);
    }
    if let Ok(key) = Key::from_path(text) {
        assert_eq!(key.path().as_deref(), Some(text), "any text is a path");
        named(&key);
    }
    // No rule has a longer pattern.
    if text.len() <= LOCK_PATTERN_BYTES_MAX
        && let Ok(locks) = locks_named(text)
    {
        assert_eq!(locks_named(&locks_text(&locks)), Ok(locks));
    }
    printed(text, |text| Tags::from_text(text).ok());
    printed(text, |text| Selector::parse(text).ok());
    printed(text, |text| Group::from_text(text).ok());
    printed(text, |text| Order::parse(text).ok());
}

/// Checks that each form of a key leads back to it.
fn named(key: &Key) {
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

fn secrets(text: &str) {
    printed(text, Invitation::parse);
    printed(text, TokenText::parse);
    printed(text, SessionText::parse);
    printed(text, PublicKey::parse);
    printed(text, Signature::parse);
}

fn others(text: &str) {
    printed(text, EventId::parse);
    printed(text, |text| Address::parse(text).ok());
    if let Ok(address) = Address::parse(text) {
        assert_eq!(Address::meant(text), Ok(address), "it needs no repair");
    }
    if let Ok(span) = ParsedDuration::parse(text).map(ParsedDuration::ms) {
        assert_eq!(
            ParsedDuration::parse(&format!("{span}ms")).map(ParsedDuration::ms),
            Ok(span)
        );
    }
    if let Some(number) = values::number::<u64>(text) {
        assert_eq!(values::number(&number.to_string()), Some(number));
    }
    let _ = (values::flag(text), values::check_path(text));
}
