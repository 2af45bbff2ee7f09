//! The JSON of Willow, whose rules and rule checks are Tenure's limits and claims for limits. Requests
//! may use its spelling; answers never do. `Value::from_json` reads its typed values.

use crate::request::field_reader::{JsonMembers, RawField};
use serde_json::value::RawValue;

/// The only member of a rule check. As a field of a claim it stands for `limits`, and with `overlap`
/// for `key_values`.
pub(crate) const CHECKED_PAIRS: &str = "KeyValues";

/// The pairs of a rule check that is the value of `limits`. None if `json` has another form.
pub(crate) fn extract_rule_check_pairs(json: &RawValue) -> Option<&RawValue> {
    let pairs = JsonMembers::from_json(json).sole_member(CHECKED_PAIRS)?;
    let JsonMembers(members) = JsonMembers::from_json(pairs);
    // A pair may have this name too. Its members are no objects.
    let is_pair = |(_, value): &(_, &RawValue)| value.get().starts_with('{');
    members.iter().any(is_pair).then_some(pairs)
}

/// The `max` for the `Limit` of a rule, in which -1 means none.
pub(crate) fn rule_limit_to_max(limit: RawField<'_>) -> RawField<'_> {
    match limit {
        RawField::Json(raw) if raw.get() == "-1" => RawField::Text("none".into()),
        limit => limit,
    }
}

/// Whether the selection of a rule is `{}`, which selects every claim.
pub(crate) fn is_select_all(selection: &RawField<'_>) -> bool {
    let is_empty = |JsonMembers(members)| members.is_empty();
    matches!(selection, RawField::Json(raw) if serde_json::from_str(raw.get()).is_ok_and(is_empty))
}
