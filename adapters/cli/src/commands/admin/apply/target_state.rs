//! Decides which state a cluster gets: that of the file, but for what must stay as it is.

use super::cluster::Cluster;
use super::file::StateFile;
use super::state::{DEFAULT_ZONE, Fields, Item, NONE, State, key_expiry, limit_shape};
use crate::output::exit::Exit;
use clap::Args;
use jiff::SignedDuration;
use tenure_core::config::HOME_NAME;

mod checks;
mod last_keys;

/// Covers the rounding of a key's expiry, and the difference between the servers' clocks.
const EXTENSION_MIN: SignedDuration = SignedDuration::from_mins(5);
/// Each outage delays the expiry of all keys, since agreed time stands still. That needs no warning.
const OUTAGES_MAX: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug, Args)]
pub(super) struct PruneArgs {
    /// Also remove the users, permissions, API keys, trust rules, quotas, limits and labels that the file omits.
    #[arg(long)]
    prune: bool,
    /// Let --prune remove this zone, which must be draining. May be repeated.
    #[arg(long, value_name = "ZONE", requires = "prune")]
    remove_zone: Vec<String>,
    /// Let --prune remove this limit although it is in use. May be repeated.
    #[arg(long, value_name = "ZONE/LIMIT", requires = "prune")]
    remove_limit: Vec<String>,
}

impl PruneArgs {
    pub(super) const fn is_on(&self) -> bool {
        self.prune
    }

    pub(super) fn zones(&self) -> &[String] {
        &self.remove_zone
    }

    /// The option that the command line lacks for the removal of an item.
    fn missing_option(&self, item: &Item, cluster: &Cluster) -> Option<String> {
        match item {
            _ if !self.prune => Some("--prune".into()),
            Item::Zone { zone } if !self.remove_zone.contains(zone) => {
                Some(format!("--remove-zone {zone}"))
            }
            Item::Limit { zone, name } if cluster.is_in_use(item) => {
                let path = format!("{zone}/{name}");
                let limit = name
                    .split_once('/')
                    .map(|parts| format!("{zone}/{}", parts.0));
                let is_named = |other: &String| *other == path || Some(other) == limit.as_ref();
                (!self.remove_limit.iter().any(is_named)).then(|| format!("--remove-limit {path}"))
            }
            _ => None,
        }
    }
}

pub(super) struct Target<'a> {
    file: &'a StateFile,
    cluster: &'a Cluster,
    prune: &'a PruneArgs,
    state: State,
    warnings: Vec<String>,
}

impl<'a> Target<'a> {
    pub(super) fn decide(
        file: &'a StateFile,
        cluster: &'a Cluster,
        prune: &'a PruneArgs,
    ) -> Result<Self, Exit> {
        let mut target = Self {
            file,
            cluster,
            prune,
            state: State::new(),
            warnings: Vec::new(),
        };
        let mut named = file.state().clone();
        for item in [Item::Settings, Item::zone(DEFAULT_ZONE)] {
            named.entry(item).or_default();
        }
        for (item, fields) in &named {
            let fields = target.fields_for(item, fields)?;
            target
                .state
                .extend(fields.map(|fields| (item.clone(), fields)));
        }
        // The order of items has each parent before its parts.
        for (item, fields) in cluster
            .state()
            .iter()
            .filter(|entry| !named.contains_key(entry.0))
        {
            let is_kept =
                |other: Item| !named.contains_key(&other) && target.state.contains_key(&other);
            // A rule that was deleted from the file must not silently go on admitting people.
            let is_trust = matches!(item, Item::Trust { .. });
            if is_trust || prune.is_on() && !item.parent().is_some_and(is_kept) {
                let Some(option) = prune.missing_option(item, cluster) else {
                    continue;
                };
                target.warn(
                    item,
                    &format!("is not in the file, but stays unless you add {option}"),
                );
            }
            target.state.insert(item.clone(), fields.clone());
        }
        target.check().map(|()| target)
    }

    pub(super) const fn state(&self) -> &State {
        &self.state
    }

    pub(super) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn warn(&mut self, item: &Item, text: &str) {
        self.warnings.push(format!("{item} {text}"));
    }

    /// The fields that an item of the file gets. `None` if it will not exist.
    fn fields_for(&mut self, item: &Item, named: &Fields) -> Result<Option<Fields>, Exit> {
        let old = self.cluster.state().get(item);
        let kept = old.filter(|_| !self.prune.is_on() || *item == Item::Settings);
        let mut new = kept.cloned().unwrap_or_default();
        new.extend(named.clone());
        new.retain(|name, value| value != NONE || !item.quota_names().contains(&name.as_str()));
        match item {
            Item::Key { id, .. } if !self.takes_key(item, id, &new) => return Ok(old.cloned()),
            Item::Labels { .. } if new.is_empty() => return Ok(None),
            Item::Zone { .. } => {
                let wanted = new.remove("group").filter(|group| group != HOME_NAME);
                let group = old.map_or(wanted.as_ref(), |fields| fields.get("group"));
                if named.contains_key("group") && group != wanted.as_ref() {
                    self.warn(
                        item,
                        "stays in another group than the file says: see `tenure group ls`",
                    );
                }
                new.extend(group.map(|group| ("group".into(), group.clone())));
            }
            Item::Limit { .. }
                if old.is_some_and(|fields| limit_shape(fields) != limit_shape(&new)) =>
            {
                if let Some(option) = self.prune.missing_option(item, self.cluster) {
                    let reason =
                        format!("another group or period replaces the limit: add {option}");
                    return Err(self.file.error(item, reason));
                }
            }
            _ => {}
        }
        Ok(Some(new))
    }

    /// Whether a key of the file is added or extended. None is shortened, since an operator may have
    /// extended it in an emergency.
    fn takes_key(&mut self, item: &Item, id: &str, key: &Fields) -> bool {
        let now = self.cluster.now();
        let new = key_expiry(key);
        let warning = match self.cluster.state().get(item).map(key_expiry) {
            None if self.cluster.is_withdrawn(id) => {
                "was withdrawn, and is skipped: remove it from the file"
            }
            _ if !self.cluster.has_token_key_of(id) => {
                "belongs to a token key that the servers lack, and is skipped: make another with `tenure api-key`"
            }
            old if old.unwrap_or(new) <= now => {
                "has expired, and is skipped: remove it from the file"
            }
            Some(old) if old.duration_since(new) > OUTAGES_MAX => &format!(
                "lasts until {old}, and is not shortened: correct the file, or remove the key"
            ),
            old => return old.is_none_or(|old| new.duration_since(old) >= EXTENSION_MIN),
        };
        self.warn(item, warning);
        false
    }
}
