//! Parsers for arguments that are lists: pairs, groups, selectors and orders.
//!
//! A flag for a list may be repeated, with `overrides_with` its own name. Its parser adds each value
//! to the earlier ones, so the last value, which clap keeps, is the whole list.

use clap::builder::TypedValueParser;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};
use tenure_client::{Group, Key, Order, Selector, Tags};
use tenure_core::base::values::bare;
use tenure_core::protocol::key::check_name;

/// Parses `repo=web,user=ann`.
pub(crate) fn pairs() -> impl TypedValueParser<Value = Key> {
    repeatable(Key::from_pair_list, with_comma, "repo=web,user=ann")
}

/// Parses labels and taints, which may be empty.
pub(crate) fn tags() -> impl TypedValueParser<Value = Tags> {
    repeatable(Tags::from_text, with_comma, "kind=gpu,rack=5")
}

/// Parses `user,kind=build`.
pub(crate) fn group() -> impl TypedValueParser<Value = Group> {
    repeatable(Group::from_text, with_comma, "user,kind=build")
}

/// Parses `kind=web,name!=cart`.
pub(crate) fn selector() -> impl TypedValueParser<Value = Selector> {
    repeatable(
        Selector::parse,
        Selector::both_as_text,
        "'kind=web,name!=cart'",
    )
}

/// Parses `kind,-name`.
pub(crate) fn sort_order() -> impl TypedValueParser<Value = Order> {
    repeatable(Order::parse, with_comma, "kind,-name")
}

/// Parses the name of a limit, an override or a work queue.
pub(crate) fn short_name(text: &str) -> Result<String, String> {
    let name = bare(text);
    check_name(name)?;
    Ok(name.to_owned())
}

fn repeatable<T: Clone + Send + Sync + 'static, E: Display + 'static>(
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

fn with_comma<T: Display>(first: &T, second: &T) -> String {
    let lists = [first.to_string(), second.to_string()];
    let inside = lists.iter().map(|list| list.trim_matches(['{', '}']));
    let filled: Vec<&str> = inside.filter(|list| !list.is_empty()).collect();
    filled.join(",")
}
