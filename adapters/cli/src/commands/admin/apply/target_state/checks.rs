//! Refuses a target that would lock out the caller, or that the servers would refuse halfway.

use super::Target;
use crate::commands::admin::apply::state::{DEFAULT_ZONE, Fields, Item, key_expiry, limit_shape};
use crate::connect::all_zones::ALL_ZONES;
use crate::connect::credentials;
use crate::output::exit::Exit;
use crate::output::text::join_with;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::hex::to_hex;
use tenure_core::base::limits::API_KEY_MS_MAX;
use tenure_core::config::{KeyHash, Right, Rule, Verb};
use tenure_core::protocol::tags::Tags;

impl Target<'_> {
    pub(super) fn check(&self) -> Result<(), Exit> {
        for (item, fields) in &self.state {
            if let Some(reason) = self.find_misfit(item, fields) {
                return Err(self.file.error(item, reason));
            }
        }
        self.check_removed_zones()?;
        self.check_duplicates()?;
        self.check_trust_rules()?;
        // A caller who has signed in can change no user.
        self.cluster
            .caller()
            .filter(|_| credentials::signed_key().is_none())
            .map_or(Ok(()), |caller| self.check_caller(caller))?;
        self.check_last_keys()
    }

    fn find_misfit(&self, item: &Item, fields: &Fields) -> Option<&'static str> {
        let old = self.cluster.state().get(item);
        match item {
            Item::Permission {
                zone: Some(zone), ..
            } if zone != ALL_ZONES => {
                let exists = self.state.contains_key(&Item::zone(zone));
                (!exists).then_some("there is no such zone: add it to the file")
            }
            _ if old == Some(fields) => None,
            Item::Settings => {
                let min: usize = fields.get("members_min")?.parse().ok()?;
                (min > self.cluster.member_count())
                    .then_some("members_min exceeds the number of servers")
            }
            Item::Zone { .. } if old.is_none() => {
                let is_ready = self.cluster.can_create_zone_in(fields.get("group")?);
                (!is_ready).then_some("its group is unknown or incomplete: see `tenure group ls`")
            }
            Item::Labels { .. } => Tags::from_text(&join_with(fields.values(), ", "))
                .is_err()
                .then_some("they do not fit beside the lock's other labels: add --prune"),
            Item::Trust { user, tokens } if old.is_none() => {
                tokens.to_rule(user, fields).check_new().err()
            }
            Item::Key { .. } => {
                let last = self.cluster.now() + Duration::from_millis(API_KEY_MS_MAX);
                (key_expiry(fields) > last).then_some("an API key can last for at most ten years")
            }
            _ => None,
        }
    }

    fn check_removed_zones(&self) -> Result<(), Exit> {
        for zone in &self.prune.remove_zone {
            let item = Item::zone(zone);
            let reason = if zone == DEFAULT_ZONE {
                "cannot be removed"
            } else if self.state.contains_key(&item) {
                "is in the file: remove it there first"
            } else if self.cluster.state().contains_key(&item) && !self.cluster.is_draining(zone) {
                &format!(
                    "is not draining: run `tenure zone {zone} state=draining`, and wait for its clients"
                )
            } else if let Some(limit) = self
                .state
                .keys()
                .find(|other| other.parent().as_ref() == Some(&item))
            {
                &format!("has the {limit} in use: name that with --remove-limit")
            } else if self.cluster.is_in_use(&item) {
                "is not empty: see `tenure ls`, `tenure sessions` and `tenure items`, each with --zone"
            } else {
                continue;
            };
            return Err(Exit::config(format!("{item} {reason}")));
        }
        Ok(())
    }

    fn check_duplicates(&self) -> Result<(), Exit> {
        let mut keys = BTreeMap::new();
        let mut limits = BTreeMap::new();
        for item in self.cluster.state().keys().chain(self.file.state().keys()) {
            if let Item::Key { user, id } = item
                && let Some(other) = keys.insert(id, user).filter(|other| *other != user)
            {
                return Err(self.file.error(
                    item,
                    format!("it belongs to {other}: each user needs another key"),
                ));
            }
        }
        for (item, fields) in &self.state {
            if matches!(item, Item::Limit { .. })
                && let Some(other) = limits.insert((item.parent(), limit_shape(fields)), item)
            {
                let is_named = self.file.state().contains_key(item);
                let [item, other] = if is_named {
                    [item, other]
                } else {
                    [other, item]
                };
                return Err(self.file.error(
                    item,
                    format!("{other} has the same group: remove one of them"),
                ));
            }
        }
        Ok(())
    }

    /// A new rule may be meant to replace a wider one, which would stay without `--prune`.
    fn check_trust_rules(&self) -> Result<(), Exit> {
        let rules = Vec::from_iter(self.state.iter().filter_map(|(item, fields)| match item {
            Item::Trust { user, tokens } => Some((item, tokens.to_rule(user, fields))),
            _ => None,
        }));
        for (item, rule) in rules
            .iter()
            .filter(|entry| !self.cluster.state().contains_key(entry.0))
        {
            for (other_item, other) in rules.iter().filter(|entry| entry.1.user == rule.user) {
                if !self.file.state().contains_key(other_item) {
                    let id = self.cluster.trust_rule_id(other_item);
                    return Err(self.file.error(item, format!(
                        "the {other_item} would stay beside it: add --prune, run `tenure user untrust {id}`, or put both rules in the file"
                    )));
                }
                if rule.conflicts_with(other) {
                    return Err(self.file.error(item, "all rules of a user need the same issuer and name: give this one to another user"));
                }
            }
        }
        Ok(())
    }

    fn check_caller(&self, caller: &str) -> Result<(), Exit> {
        // With a client certificate, any of the user's keys may be the one in use.
        let own = credentials::api_key().map(|key| to_hex(&KeyHash::of(key).0));
        let is_own_key = |item: &&Item| matches!(item, Item::Key { user, id } if user == caller && own.as_ref().is_none_or(|own_id| own_id == id));
        let is_own_admin = |item: &&Item| match item {
            Item::Permission { user, text, .. } if text == Verb::Admin.name() => Rule {
                user: user.clone(),
                right: Right::ADMIN,
            }
            .applies_to(caller),
            _ => false,
        };
        let mut keys = self.cluster.state().keys().filter(is_own_key);
        let lost = match keys.find(|key| !self.state.contains_key(key)) {
            Some(key) => key.to_string(),
            None if self.state.keys().any(|item| is_own_admin(&item)) => return Ok(()),
            None => format!("permission 'admin' of {caller}"),
        };
        Err(Exit::config(format!(
            "the file would lock you out: add the {lost} to it, or use --root"
        )))
    }
}
