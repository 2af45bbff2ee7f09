//! The fields that each request accepts beside its address. All others are errors.
//!
//! `request/params/field_table.rs` has a row for each field: its type, how it is read, and its description.
//! So a request lists only the names of its fields, by `requests!` beside its handler.

use crate::request::field_reader::{RawField, for_each_field};
use crate::request::head::single_header_text;
use crate::request::willow_rule_compat;
use crate::response::problem::Problem;
use http::HeaderMap;
use http::header::ACCEPT;
use http::request::Parts;

mod duration;
mod field_spec;
pub(crate) mod field_table;
mod lock_set;
mod parsers;

pub(crate) use duration::TtlParam;
pub(crate) use field_spec::FieldSpec;
pub(crate) use field_table::find_spec;
pub(crate) use parsers::{
    AnyOfStrategy, ROLES, SharingParams, apply_reserved_filter, resolve_lock_mode,
};

/// Fields for which clients should use a header instead, so that no proxy logs them.
pub(crate) const IN_HEADER: [(&str, &str); 2] =
    [("token", "Lock-Token"), ("session", "Lock-Session")];

/// The fields of a request, as its handler gets them. The struct may be large, and some requests
/// wait for a long time, so it is boxed.
pub(crate) trait Params: Sized {
    /// The names of the fields.
    const NAMES: &'static [&'static str];
    /// The descriptions of the fields. Requests may use one name for different things.
    const SPECS: &'static [FieldSpec];

    /// Reads the fields from the query, the headers and the body of a request, and adds warnings about
    /// them.
    fn read(head: &Parts, body: &[u8], warnings: &mut Vec<String>) -> Result<Box<Self>, Problem>;
}

/// What became of a field. None if the request does not have it.
pub(crate) type SetFieldResult = Option<Result<(), Problem>>;
/// What messages call a field, if not by its name.
pub(crate) type FieldLabel = Option<&'static str>;

/// A list of fields, each of which a request may have once.
pub(crate) trait RequestFields: Default {
    const LIST: &'static [&'static str];
    const DESCRIBED: &'static [FieldSpec];

    /// Sets the field with this name.
    fn set(&mut self, name: &str, label: FieldLabel, value: RawField<'_>) -> SetFieldResult;
}

impl<F: RequestFields> Params for F {
    const NAMES: &'static [&'static str] = F::LIST;
    const SPECS: &'static [FieldSpec] = F::DESCRIBED;

    fn read(head: &Parts, body: &[u8], warnings: &mut Vec<String>) -> Result<Box<Self>, Problem> {
        let mut fields = Box::<Self>::default();
        for (name, header) in IN_HEADER {
            if F::LIST.contains(&name)
                && let Some(value) = single_header_text(&head.headers, header)?
            {
                let value = RawField::Text(value.into());
                fields.set(name, Some(header), value).transpose()?;
            }
        }
        for_each_field(head, body, |name, value| {
            warnings.extend(duration::missing_unit_warning(name, &value, F::DESCRIBED));
            warnings.extend(parsers::right_pattern_warning(name, &value));
            let set = if let Some(field) = duration::field_for_ms_alias(name, F::DESCRIBED) {
                fields.set(field, None, duration::add_ms_unit(name, value)?)
            } else if name == willow_rule_compat::CHECKED_PAIRS
                && F::LIST.contains(&field_table::key_values.name())
            {
                let field = field_for_rule_check(head, body)?;
                fields.set(field, Some(willow_rule_compat::CHECKED_PAIRS), value)
            } else {
                fields.set(name, None, value)
            };
            set.unwrap_or_else(|| Err(Problem::unknown_field(name, F::LIST)))
        })?;
        Ok(fields)
    }
}

/// The field for which the pairs of a rule check stand. They are locks if `overlap` has no other pairs.
fn field_for_rule_check(head: &Parts, body: &[u8]) -> Result<&'static str, Problem> {
    let mut others = OverlapParams::default();
    for_each_field(head, body, |name, value| {
        others.set(name, None, value).unwrap_or(Ok(()))
    })?;
    Ok(match (others.overlap, others.key_values) {
        (Some(true), None) => field_table::key_values.name(),
        _ => field_table::limits.name(),
    })
}

/// Defines a struct for the fields of each request, beside the handler that reads them.
macro_rules! requests {
    ($($(#[$doc:meta])* $request:ident { $($field:ident),* })*) => {$(
        $(#[$doc])*
        #[derive(Default)]
        pub(crate) struct $request {
            $(pub(crate) $field: Option<$crate::request::params::field_table::$field>,)*
        }

        impl $crate::request::params::RequestFields for $request {
            const LIST: &'static [&'static str] = &[$($crate::request::params::field_table::$field.name()),*];
            const DESCRIBED: &'static [$crate::request::params::FieldSpec] = &[$($crate::request::params::field_table::$field.spec()),*];

            fn set(
                &mut self,
                name: &str,
                label: $crate::request::params::FieldLabel,
                value: $crate::request::field_reader::RawField<'_>,
            ) -> $crate::request::params::SetFieldResult {
                $(if name == $crate::request::params::field_table::$field.name() {
                    return Some($crate::request::params::field_table::$field.parse_into(&mut self.$field, label, value));
                })*
                None
            }
        }
    )*};
}

pub(crate) use requests;

// The requests that several files read.
requests! {
    /// A claim on pairs, or on several locks.
    ClaimParams {
        key_values, all, any, lock_count, prefix, selector, condition, overlap, holder, ttl, expires, wait, mode, permits, capacity,
        r#async, lock_delay, priority, tolerates, public_key, signature, session, seq, done_through, reentrant, limits,
        claim_value, deadlines, owner, ask_again, detached, require_limit
    }
    Events { lock, prefix, selector, reserved, since, limit, wait, stale }
    EventStream { lock, prefix, selector, reserved, since, heartbeat }
    /// A change that is fully described by its address.
    ChangeParams { by }
    Inspect { stale }
    OverlapParams { overlap, key_values }
}

/// No fields.
impl RequestFields for () {
    const LIST: &'static [&'static str] = &[];
    const DESCRIBED: &'static [FieldSpec] = &[];

    fn set(&mut self, _: &str, _: FieldLabel, _: RawField<'_>) -> SetFieldResult {
        None
    }
}

/// A claim on the lock in the address: all fields but those that name locks.
#[derive(Default)]
pub(crate) struct SingleLockClaim(pub(crate) Box<ClaimParams>);

impl RequestFields for SingleLockClaim {
    const LIST: &'static [&'static str] = ClaimParams::LIST.split_at(7).1;
    const DESCRIBED: &'static [FieldSpec] = ClaimParams::DESCRIBED;

    fn set(&mut self, name: &str, label: FieldLabel, value: RawField<'_>) -> SetFieldResult {
        let is_known = Self::LIST.contains(&name);
        is_known.then(|| self.0.set(name, label, value)).flatten()
    }
}

/// The fields of health checks, which are ignored.
pub(crate) struct IgnoredParams;

impl Params for IgnoredParams {
    const NAMES: &'static [&'static str] = &[];
    const SPECS: &'static [FieldSpec] = &[];

    fn read(_: &Parts, _: &[u8], _: &mut Vec<String>) -> Result<Box<Self>, Problem> {
        Ok(Box::new(Self))
    }
}

/// A query for events. The header `Accept` selects the form of the answer.
pub(crate) enum EventParams {
    Page(Box<Events>),
    Stream(Box<EventStream>),
}

impl Params for EventParams {
    const NAMES: &'static [&'static str] = Events::LIST;
    const SPECS: &'static [FieldSpec] = Events::DESCRIBED;

    fn read(head: &Parts, body: &[u8], warnings: &mut Vec<String>) -> Result<Box<Self>, Problem> {
        Ok(Box::new(match is_event_stream_accepted(&head.headers) {
            true => Self::Stream(Params::read(head, body, warnings)?),
            false => Self::Page(Params::read(head, body, warnings)?),
        }))
    }
}

pub(crate) fn is_event_stream_accepted(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter();
    let mut kinds = accepted
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    kinds.any(|kind| {
        let mut parts = kind.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default();
        // The weight 0 means "not acceptable" (RFC 9110, 12.4.2).
        let is_refusal = |parameter: &str| {
            let (name, weight) = parameter.split_once('=').unwrap_or_default();
            name.eq_ignore_ascii_case("q") && weight.parse() == Ok(0.0_f32)
        };
        name.eq_ignore_ascii_case("text/event-stream") && !parts.any(is_refusal)
    })
}

/// Reads the position in the header `label`, which has the form of the field `since`.
pub(crate) fn parse_since_header(
    label: &'static str,
    text: &str,
) -> Result<field_table::since, Problem> {
    field_table::since.parse(label, RawField::Text(text.into()))
}
