//! Refuses a target that would exceed a bound of the configuration or of a zone halfway.

use super::cluster::Cluster;
use super::state::{Fields, Item, State};
use super::values::parse_permission;
use crate::output::exit::Exit;
use crate::output::text::join_with;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::limits::{
    API_KEYS_MAX, LIMITS_MAX, METADATA_BYTES_MAX, RULES_MAX, TRUST_RULES_MAX, ZONES_MAX,
};
use tenure_core::config::Locks;
use tenure_core::protocol::tags::Tags;

pub(super) fn check(cluster: &Cluster, target: &State) -> Result<(), Exit> {
    // Old zones and permissions go only after the new ones exist.
    let both = BTreeSet::from_iter(cluster.state().keys().chain(target.keys()));
    let zones = both.iter().filter(|item| matches!(item, Item::Zone { .. }));
    require_room("zones", zones.count(), ZONES_MAX)?;
    let rules = both
        .iter()
        .filter(|item| matches!(item, Item::Permission { .. }));
    require_room("permissions", rules.count(), RULES_MAX)?;
    let keys = target
        .keys()
        .filter(|item| matches!(item, Item::Key { .. }));
    require_room("API keys", keys.count(), API_KEYS_MAX)?;
    let rules = target
        .keys()
        .filter(|item| matches!(item, Item::Trust { .. }));
    require_room("trust rules", rules.count(), TRUST_RULES_MAX)?;
    let growth = target.iter().map(|(item, new)| {
        let old = cluster
            .state()
            .get(item)
            .map(|fields| config_bytes(item, fields));
        config_bytes(item, new).saturating_sub(old.unwrap_or_default())
    });
    let bound = cluster.byte_bound();
    require_room(
        "bytes of zones and users",
        bound.used + growth.sum::<usize>(),
        bound.max,
    )?;
    check_zones(target)
}

/// An upper estimate of an item's share in the encoded configuration.
fn config_bytes(item: &Item, fields: &Fields) -> usize {
    // No number has more bytes than digits.
    let values: usize = fields.values().map(String::len).sum();
    match item {
        Item::Settings => values,
        Item::Limit { .. } | Item::Labels { .. } => 0,
        Item::Zone { zone } => zone.len() + values + 32,
        Item::Key { user, .. } => user.len() + 44,
        Item::Trust { user, tokens } => user.len() + tokens.to_string().len() + values + 16,
        Item::Permission { user, text, .. } => {
            let locks = match parse_permission(text).map(|permission| permission.locks) {
                Ok(Locks::Under(key) | Locks::One(key) | Locks::With(key)) => key.len(),
                Ok(Locks::All) | Err(_) => 0,
            };
            user.len() + locks + values + 12
        }
    }
}

/// Labels share their bound with values and taints, which a state lacks.
fn check_zones(target: &State) -> Result<(), Exit> {
    let mut totals = BTreeMap::<String, usize>::new();
    let mut add = |name: String, amount: usize, max| {
        let total = totals.entry(name.clone()).or_default();
        *total += amount;
        require_room(&name, *total, max)
    };
    target.iter().try_for_each(|(item, fields)| match item {
        Item::Limit { zone, .. } => add(format!("or more limits in zone {zone}"), 1, LIMITS_MAX),
        Item::Labels { zone, lock } => {
            let labels = Tags::from_text(&join_with(fields.values(), ", ")).unwrap_or_default();
            add(
                format!("or more bytes of labels in zone {zone}"),
                lock.len() + labels.as_bytes().len(),
                METADATA_BYTES_MAX,
            )
        }
        _ => Ok(()),
    })
}

fn require_room(name: &str, count: usize, max: usize) -> Result<(), Exit> {
    match count <= max {
        true => Ok(()),
        false => Err(Exit::config(format!(
            "this needs room for {count} {name}, and {max} fit: remove some before you add others"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::{Fields, Item, LIMITS_MAX, METADATA_BYTES_MAX, State, check_zones};

    #[test]
    fn each_zone_has_its_own_bounds() {
        let limit = |zone: &str, it: usize| {
            (
                Item::Limit {
                    zone: zone.into(),
                    name: it.to_string(),
                },
                Fields::new(),
            )
        };
        let mut state = State::from_iter((0..LIMITS_MAX).map(|it| limit("a", it)));
        state.extend([limit("b", 0)]);
        assert!(check_zones(&state).is_ok());
        state.extend([limit("a", LIMITS_MAX)]);
        assert!(
            check_zones(&state)
                .unwrap_err()
                .message
                .contains("limits in zone a")
        );
        let labels = Item::Labels {
            zone: "a".into(),
            lock: "x".repeat(METADATA_BYTES_MAX),
        };
        let state = State::from([(labels, [("os".into(), "os=14".into())].into())]);
        assert!(
            check_zones(&state)
                .unwrap_err()
                .message
                .contains("labels in zone a")
        );
    }
}
