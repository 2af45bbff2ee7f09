//! Orders the steps from one state to another, so that each state in between is safe.

use super::state::{Fields, Item, State, limit_shape};
use crate::output::escape::terminal_safe_text;
use crate::output::text::join_with;
use std::collections::BTreeSet;
use std::fmt;

/// Adds, changes or removes one item.
pub(super) struct Step<'a> {
    pub(super) item: &'a Item,
    pub(super) old: Option<&'a Fields>,
    pub(super) new: Option<&'a Fields>,
}

/// The order of steps. Old keys and trust rules go before permissions come, and new ones come after permissions go.
/// Permissions come before others go, so that a holder whom both states allow can always renew.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum Phase {
    /// Servers cancel the waiting bookings of a user who loses the last key and has no permission. That
    /// must happen to a user who leaves, and to no other.
    BeforeLastKey,
    RemoveKey,
    /// While a user has a trust rule, its keys cannot act on behalf of others. So rules go after keys, and come before them.
    RemoveTrust,
    SetZone,
    RemoveOverride,
    /// Two limits cannot have the same group, so the old one goes first.
    RemoveLimit,
    SetLimitOrLabels,
    /// The quota of `SERVICE+*` replaces that of the service, which may be higher.
    AllowUsersOfService,
    Allow,
    Disallow,
    DisallowUsersOfService,
    SetTrust,
    SetKey,
    /// `rights = "on"` needs all permissions and keys.
    Settings,
    RemoveZone,
}

pub(super) fn plan<'a>(from: &'a State, to: &'a State) -> Vec<Step<'a>> {
    let is_replaced = |item: &Item| match (item, from.get(item), to.get(item)) {
        (Item::Limit { .. }, Some(old), Some(new)) => limit_shape(old) != limit_shape(new),
        _ => false,
    };
    let mut steps = Vec::new();
    for item in BTreeSet::from_iter(from.keys().chain(to.keys())) {
        let mut old = from.get(item);
        let new = to.get(item);
        if is_replaced(item) || item.parent().is_some_and(|parent| is_replaced(&parent)) {
            steps.push(Step {
                item,
                old: old.take(),
                new: None,
            });
        }
        steps.push(Step { item, old, new });
    }
    steps.retain(|step| step.old != step.new);
    let before = Users::of(from);
    let after = Users::of(to);
    steps.sort_by_cached_key(|step| step.phase(&before, &after));
    steps
}

#[derive(Default)]
struct Users<'a> {
    with_key: BTreeSet<&'a String>,
    with_permission: BTreeSet<&'a String>,
    with_trust: BTreeSet<&'a String>,
}

impl<'a> Users<'a> {
    fn of(state: &'a State) -> Self {
        let mut users = Self::default();
        for item in state.keys() {
            match item {
                Item::Key { user, .. } => users.with_key.insert(user),
                Item::Permission { user, .. } => users.with_permission.insert(user),
                Item::Trust { user, .. } => users.with_trust.insert(user),
                _ => continue,
            };
        }
        users
    }
}

impl Step<'_> {
    fn phase(&self, before: &Users<'_>, after: &Users<'_>) -> Phase {
        let loses_all_keys = |user| {
            before.with_key.contains(user)
                && !after.with_key.contains(user)
                && !after.with_trust.contains(user)
        };
        let has_only_keys =
            |user| before.with_key.contains(user) && !before.with_permission.contains(user);
        match (self.item, self.new.is_some()) {
            (Item::Trust { .. }, true) => Phase::SetTrust,
            (Item::Trust { .. }, false) => Phase::RemoveTrust,
            (Item::Settings, _) => Phase::Settings,
            (Item::Zone { .. }, true) => Phase::SetZone,
            (Item::Zone { .. }, false) => Phase::RemoveZone,
            (Item::Limit { name, .. }, false) if name.contains('/') => Phase::RemoveOverride,
            (Item::Limit { .. }, false) => Phase::RemoveLimit,
            (Item::Limit { .. } | Item::Labels { .. }, _) => Phase::SetLimitOrLabels,
            (Item::Permission { user, .. }, is_set) => match (is_set, user.ends_with("+*")) {
                (true, true) => Phase::AllowUsersOfService,
                (true, false) => Phase::Allow,
                (false, true) => Phase::DisallowUsersOfService,
                (false, false) if loses_all_keys(user) => Phase::BeforeLastKey,
                (false, false) => Phase::Disallow,
            },
            (Item::Key { user, .. }, true) if has_only_keys(user) => Phase::BeforeLastKey,
            (Item::Key { .. }, true) => Phase::SetKey,
            (Item::Key { .. }, false) => Phase::RemoveKey,
        }
    }

    pub(super) fn changes(&self, name: &str) -> bool {
        self.old.and_then(|fields| fields.get(name)) != self.new.and_then(|fields| fields.get(name))
    }
}

/// The lines of a diff, with the fields that change.
impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sides = [('-', self.old), ('+', self.new)].into_iter();
        let lines = sides.filter_map(|(sign, fields)| {
            let changed = fields?.iter().filter(|(name, _)| self.changes(name));
            let pairs = changed.map(|(name, value)| match self.item {
                Item::Labels { .. } => value.clone(),
                _ => format!("{name}={value}"),
            });
            match terminal_safe_text(join_with(pairs, " ")).as_str() {
                "" if self.old.is_some() && self.new.is_some() => None,
                "" => Some(format!("{sign} {}", self.item)),
                pairs => Some(format!("{sign} {}: {pairs}", self.item)),
            }
        });
        f.write_str(&join_with(lines, "\n"))
    }
}
