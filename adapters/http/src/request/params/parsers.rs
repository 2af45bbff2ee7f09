//! Reads the values of single fields, each with its limits.

use super::field_spec::FieldSpec;
use crate::request::field_reader::{JsonMembers, RawField};
use crate::request::{lock_keys, willow_rule_compat};
use crate::response::problem::Problem;
use std::borrow::Cow;
use std::str::FromStr;
use tenure_core::base::hex;
use tenure_core::base::ids::{NodeId, RequestSeq};
use tenure_core::base::limits::{
    IDENTIFIER_BYTES_MAX, ITEM_BYTES_MAX, PERMITS_MAX, REASON_BYTES_MAX,
};
use tenure_core::base::token::PublicKey;
use tenure_core::base::value_parsers::{
    Address, is_unbounded_keyword, normalize_keyword, parse_integer, trim_pasted_value,
};
use tenure_core::config::Role;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::{Key, lint_pattern};
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{ChannelOrder, Group, ItemState, Selector, selector_including_reserved};

/// What the role of a member can be.
pub(crate) const ROLES: &str = "expected voter, quorum-only or observer";

/// Pairs in JSON, or their text.
pub(super) fn parse_key_pairs(field: &FieldSpec, value: RawField<'_>) -> Result<Key, Problem> {
    let name = field.name();
    if let Some(json) = value.as_array_or_object() {
        return lock_keys::parse_json_pairs(name, json);
    }
    let wrong = |error| Problem::bad_value(name, format!("{error}. Example: repo=web,user=ann"));
    Key::from_pair_list(&value.require_text(name)?).map_err(wrong)
}

/// The pairs of a claim for limits.
pub(super) fn parse_limit_pairs(field: &FieldSpec, value: RawField<'_>) -> Result<Key, Problem> {
    let checked = value
        .as_array_or_object()
        .and_then(willow_rule_compat::extract_rule_check_pairs);
    parse_key_pairs(field, checked.map_or(value, RawField::Json))
}

pub(super) fn parse_limit_group(field: &FieldSpec, value: RawField<'_>) -> Result<Group, Problem> {
    let name = field.name();
    if let Some(json) = value.as_array_or_object() {
        return lock_keys::parse_json_group(name, json);
    }
    let wrong = |error| Problem::bad_value(name, format!("{error}. Example: user,kind=build"));
    Group::from_text(&value.require_text(name)?).map_err(wrong)
}

/// The maximum of a limit, or nothing for `none`.
pub(super) fn parse_limit_maximum(text: &str) -> Result<Option<u32>, String> {
    let max = parse_number_or_none(text).filter(|max| *max <= Some(PERMITS_MAX));
    max.ok_or_else(|| format!("expected a number from 0 to {PERMITS_MAX}, or none"))
}

/// The data of an item in hex digits, which may be in several lines.
pub(super) fn parse_hex(text: &str) -> Result<Vec<u8>, String> {
    let digits: String = trim_pasted_value(text).split_whitespace().collect();
    match hex::from_hex(&digits).ok_or("expected two hex digits for each byte")? {
        bytes if bytes.len() <= ITEM_BYTES_MAX => Ok(bytes),
        bytes => Err(format!(
            "it has {} bytes; the maximum is {ITEM_BYTES_MAX}",
            bytes.len()
        )),
    }
}

pub(super) fn parse_channel_order(text: &str) -> Option<ChannelOrder> {
    ChannelOrder::named(&normalize_keyword(text))
}

pub(super) fn parse_item_state(text: &str) -> Option<ItemState> {
    let is_it = |state: &ItemState| trim_pasted_value(text).eq_ignore_ascii_case(state.name());
    ItemState::ALL.into_iter().find(is_it)
}

/// Whether an item is retried at the back of its channel.
pub(super) fn parse_retry_at_back(text: &str) -> Option<bool> {
    let is = |word| trim_pasted_value(text).eq_ignore_ascii_case(word);
    (is("back") || is("front")).then(|| is("back"))
}

/// Any text. The node checks it.
pub(super) fn parse_any_text(field: &FieldSpec, value: RawField<'_>) -> Result<String, Problem> {
    Ok(value.require_text(field.name())?.into_owned())
}

/// A text such as a location, without its quotes.
pub(super) fn parse_unquoted_text(
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<String, Problem> {
    Ok(trim_pasted_value(&value.require_text(field.name())?).to_owned())
}

/// Text of a limited size.
pub(super) fn parse_bounded_text(
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<String, Problem> {
    let text = value.require_text(field.name())?.into_owned();
    check_length(field.bytes_max(), field, text)
}

/// Why an attempt failed. A long text is shortened, because a refusal would leave the item taken.
pub(super) fn parse_failure_reason(
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<String, Problem> {
    let mut reason = parse_any_text(field, value)?;
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    Ok(reason)
}

/// The exit status of a command. Python reports a signal as a negative number, and Windows a crash
/// as an unsigned one of 32 bits.
pub(super) fn parse_exit_status(text: &str) -> Option<i32> {
    parse_integer(text).or_else(|| parse_integer(text).map(u32::cast_signed))
}

/// The identifier of a session: any text, or typed pairs in JSON.
pub(super) fn parse_session_name(
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<String, Problem> {
    let text = match value.as_array_or_object() {
        Some(json) => lock_keys::parse_json_pairs(field.name(), json)?.to_string(),
        None => value.require_text(field.name())?.into_owned(),
    };
    check_length(IDENTIFIER_BYTES_MAX, field, text)
}

/// The data of an item. A JSON object or list stands for its text.
pub(super) fn parse_item_data(field: &FieldSpec, value: RawField<'_>) -> Result<String, Problem> {
    let json = value.as_array_or_object().map(|json| json.get().into());
    parse_bounded_text(field, json.map_or(value, RawField::Text))
}

pub(super) fn parse_owner(field: &FieldSpec, value: RawField<'_>) -> Result<String, Problem> {
    let name = parse_unquoted_text(field, value)?;
    if name.is_empty() {
        return Err(Problem::bad_value(field.name(), "the name is empty"));
    }
    check_length(field.bytes_max(), field, name)
}

fn check_length(bytes_max: usize, field: &FieldSpec, text: String) -> Result<String, Problem> {
    if text.len() > bytes_max {
        let detail = format!(
            "`{}` has {} bytes; the maximum is {bytes_max}",
            field.name(),
            text.len()
        );
        return Err(Problem::bad_value(field.name(), detail));
    }
    Ok(text)
}

/// A number within the limits of its field.
pub(super) fn parse_count<T: TryFrom<u64>>(
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<T, Problem> {
    let (min, max) = field.number_range();
    parse_count_in_range(min, max, field, value)
}

pub(super) fn parse_permits(field: &FieldSpec, value: RawField<'_>) -> Result<u32, Problem> {
    parse_count_in_range(1, PERMITS_MAX.into(), field, value)
}

fn parse_count_in_range<T: TryFrom<u64>>(
    min: u64,
    max: u64,
    field: &FieldSpec,
    value: RawField<'_>,
) -> Result<T, Problem> {
    let count = parse_integer::<u64>(&value.require_text(field.name())?);
    let count = count.filter(|count| (min..=max).contains(count));
    let count = count.and_then(|count| T::try_from(count).ok());
    let detail = || format!("expected a number from {min} to {max}");
    count.ok_or_else(|| Problem::bad_value(field.name(), detail()))
}

pub(super) fn parse_mode(field: &FieldSpec, value: RawField<'_>) -> Result<Mode, Problem> {
    let detail = r#"expected "exclusive", "shared", "nl", "cr", "cw", "pr", "pw" or "ex""#;
    let mode = Mode::named(&value.require_text(field.name())?);
    mode.ok_or_else(|| Problem::bad_value(field.name(), detail))
}

/// The lock with which a claim for any of many locks begins.
#[derive(Clone, Copy)]
pub(crate) enum AnyOfStrategy {
    First,
    Random,
    RoundRobin,
}

impl AnyOfStrategy {
    pub(super) fn parse(name: &str) -> Option<Self> {
        match &*normalize_keyword(name) {
            "first" => Some(Self::First),
            "random" => Some(Self::Random),
            "round-robin" => Some(Self::RoundRobin),
            _ => None,
        }
    }
}

pub(super) fn parse_role(name: &str) -> Option<Role> {
    match &*normalize_keyword(name) {
        "voter" => Some(Role::Voter),
        "quorum-only" => Some(Role::QuorumOnly),
        "observer" => Some(Role::Observer),
        _ => None,
    }
}

/// A number, or nothing for `none`.
pub(super) fn parse_number_or_none<T: FromStr>(text: &str) -> Option<Option<T>> {
    match is_unbounded_keyword(text) {
        true => Some(None),
        false => parse_integer(text).map(Some),
    }
}

pub(super) fn parse_request_seq(text: &str) -> Option<RequestSeq> {
    RequestSeq::try_from(parse_integer::<u64>(text)?).ok()
}

pub(super) fn parse_public_key(text: &str) -> Option<PublicKey> {
    PublicKey::parse(trim_pasted_value(text)).filter(PublicKey::is_sound)
}

pub(super) fn parse_node_id(text: &str) -> Option<NodeId> {
    parse_integer(text).map(NodeId::new)
}

pub(super) fn parse_member_id(field: &FieldSpec, value: RawField<'_>) -> Result<NodeId, Problem> {
    parse_node_id(&value.require_text(field.name())?).ok_or_else(Problem::no_such_member)
}

/// Labels or taints.
pub(super) fn parse_tags(field: &FieldSpec, value: RawField<'_>) -> Result<Tags, Problem> {
    let tags = Tags::from_text(&pairs_as_text(field, value)?);
    tags.map_err(|error| Problem::bad_value(field.name(), format!("{error}. Example: team=db")))
}

/// One text, or a JSON list of them. A form may have that list as its value.
pub(super) fn parse_texts(field: &FieldSpec, value: RawField<'_>) -> Result<Vec<String>, Problem> {
    let text = match value.as_array_or_object() {
        Some(json) => json.get().into(),
        None => value.require_text(field.name())?,
    };
    match text.trim_start().starts_with(['[', '{']) {
        true => serde_json::from_str(&text)
            .map_err(|_| Problem::bad_value(field.name(), "expected a list of strings")),
        false => Ok(vec![text.into_owned()]),
    }
}

/// Names of pairs. `name=value` would remove nothing, so only a JSON list may have such a name.
pub(super) fn parse_names(field: &FieldSpec, value: RawField<'_>) -> Result<Vec<String>, Problem> {
    let bad = || {
        Problem::bad_value(
            field.name(),
            "expected names without values, such as broken,loaner",
        )
    };
    if let Some(json) = value.as_array_or_object() {
        return serde_json::from_str(json.get()).map_err(|_| bad());
    }
    let text = value.require_text(field.name())?;
    let names = text
        .split(',')
        .map(trim_pasted_value)
        .filter(|name| !name.is_empty());
    (!text.contains('='))
        .then(|| names.map(String::from).collect())
        .ok_or_else(bad)
}

pub(super) fn parse_selector(field: &FieldSpec, value: RawField<'_>) -> Result<Selector, Problem> {
    let selector = Selector::parse(&pairs_as_text(field, value)?);
    selector.map_err(|error| Problem::bad_value(field.name(), error.to_string()))
}

/// The selector of a list with the fields `selector` and `reserved`. Released programs expect no
/// locks of limits and work queues, so a request has to ask for them.
pub(crate) fn apply_reserved_filter(
    selector: Option<&Selector>,
    reserved: Option<bool>,
) -> Option<Selector> {
    match reserved {
        Some(true) => selector_including_reserved(selector),
        Some(false) | None => selector.cloned(),
    }
}

/// A text, or the text form of pairs in JSON.
fn pairs_as_text<'a>(field: &FieldSpec, value: RawField<'a>) -> Result<Cow<'a, str>, Problem> {
    let is_empty = |JsonMembers(members)| members.is_empty();
    match value.as_array_or_object() {
        Some(json) if serde_json::from_str(json.get()).is_ok_and(is_empty) => Ok("{}".into()),
        Some(json) => Ok(lock_keys::parse_json_pairs(field.name(), json)?
            .to_string()
            .into()),
        None => value.require_text(field.name()),
    }
}

/// The warning for a permission that probably matches none of the locks that were meant.
pub(super) fn right_pattern_warning(name: &str, value: &RawField<'_>) -> Option<String> {
    let right = (name == "right").then(|| value.as_text())??;
    let (_, locks) = right.trim().split_once(' ')?;
    lint_pattern(locks.trim()).map(String::from)
}

pub(super) fn parse_address(text: &str) -> Result<String, String> {
    let address = Address::parse(text).map(String::from);
    address.map_err(|error| format!("{error}: expected HOST:PORT, such as 127.0.0.1:7600"))
}

/// How a request wants to share a lock: a mode, or some permits of a capacity.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct SharingParams {
    pub(crate) mode: Option<Mode>,
    pub(crate) permits: Option<u32>,
    pub(crate) capacity: Option<u32>,
}

/// The mode of a lock. The default is exclusive.
pub(crate) fn resolve_lock_mode(sharing: SharingParams) -> Result<Mode, Problem> {
    match (sharing.mode, sharing.permits, sharing.capacity) {
        (mode, None, None) => Ok(mode.unwrap_or(Mode::Exclusive)),
        (None, Some(n), Some(capacity)) if n <= capacity => Ok(Mode::Permits { n, capacity }),
        (None, Some(n), Some(capacity)) => {
            let detail = format!("{n} of a capacity of {capacity}");
            Err(Problem::bad_value("permits", detail))
        }
        (None, None, Some(_)) => Err(Problem::missing_field(
            "permits",
            "`capacity` needs `permits`: the number to take",
        )),
        (None, Some(_), None) => Err(Problem::missing_field(
            "capacity",
            "`permits` needs `capacity`: the number that the lock has",
        )),
        (Some(_), _, _) => {
            let detail = "give a mode or permits, not both";
            Err(Problem::bad_value("mode", detail))
        }
    }
}
