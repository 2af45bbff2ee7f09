//! Parsers for arguments that are lists: pairs, groups, selectors and orders.
//!
//! A flag for a list may be repeated, with `overrides_with` its own name. Its parser adds each value
//! to the earlier ones, so the last value, which clap keeps, is the whole list.

use clap::builder::TypedValueParser;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};
use tenure_client::{Group, Key, Order, Selector, Tags};
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_core::protocol::key::{KeyError, check_limit_or_queue_name};

/// Parses `repo=web,user=ann`.
pub(crate) fn pairs_parser() -> impl TypedValueParser<Value = Key> {
    repeatable_flag_parser(Key::from_pair_list, join_with_comma, "repo=web,user=ann")
}

/// Parses labels and taints, which may be empty.
pub(crate) fn tags_parser() -> impl TypedValueParser<Value = Tags> {
    repeatable_flag_parser(parse_tags, join_with_comma, "kind=gpu,rack=5")
}

/// Also reads `freeze="release week"` after the shell has removed its quotes.
pub(crate) fn parse_tags(text: &str) -> Result<Tags, KeyError> {
    Tags::from_text(text).or_else(|error| match text.split_once('=') {
        Some((name, value)) if value.trim().contains(' ') && !value.contains(['=', '"']) => {
            Tags::from_text(&format!("{name}={}", serde_json::Value::from(value)))
        }
        _ => Err(error),
    })
}

/// Parses `user,kind=build`.
pub(crate) fn group_parser() -> impl TypedValueParser<Value = Group> {
    repeatable_flag_parser(Group::from_text, join_with_comma, "user,kind=build")
}

/// Parses `kind=web,name!=cart`.
pub(crate) fn selector_parser() -> impl TypedValueParser<Value = Selector> {
    repeatable_flag_parser(
        Selector::parse,
        Selector::both_as_text,
        "'kind=web,name!=cart'",
    )
}

/// Parses `kind,-name`.
pub(crate) fn sort_order_parser() -> impl TypedValueParser<Value = Order> {
    repeatable_flag_parser(Order::parse, join_with_comma, "kind,-name")
}

/// Parses the name of a limit, an override or a work queue.
pub(crate) fn parse_short_name(text: &str) -> Result<String, String> {
    let name = trim_pasted_value(text);
    check_limit_or_queue_name(name)?;
    Ok(name.to_owned())
}

fn repeatable_flag_parser<T: Clone + Send + Sync + 'static, E: Display + 'static>(
    parse: fn(&str) -> Result<T, E>,
    join: fn(&T, &T) -> String,
    example: &'static str,
) -> impl TypedValueParser<Value = T> {
    let earlier = Arc::new(Mutex::new(None));
    move |text: &str| -> Result<T, String> {
        let mut list = parse(text).map_err(|error| format!("{error}. Example: {example}"))?;
        let mut earlier = earlier.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(first) = &*earlier {
            let joined = parse(&join(first, &list));
            list = joined.map_err(|error| format!("together with the earlier values: {error}"))?;
        }
        Ok(earlier.insert(list).clone())
    }
}

fn join_with_comma<T: Display>(first: &T, second: &T) -> String {
    let lists = [first.to_string(), second.to_string()];
    let inside = lists.iter().map(|list| list.trim_matches(['{', '}']));
    let filled: Vec<&str> = inside.filter(|list| !list.is_empty()).collect();
    filled.join(",")
}
