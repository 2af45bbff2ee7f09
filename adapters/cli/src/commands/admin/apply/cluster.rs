//! Reads a cluster into a state, with the facts that restrict changes of it.

use super::connection::Connection;
use super::state::{Fields, Item, NONE, State, label_fields};
use super::trust;
use super::values::{SETTINGS, format_lock, normalize};
use crate::commands::admin::user::trust::rule_of_body;
use crate::connect::all_zones::InZone;
use crate::connect::route::Route;
use crate::output::exit::Exit;
use jiff::{Timestamp, Unit};
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::time::HostTime;
use tenure_core::config::{HOME_NAME, Verb};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_rt::clock;
use tenure_server::bodies::{
    BoundBody, ConfigBody, GroupBody, GroupsBody, LimitBody, LockBody, MeBody, StatusBody,
    UserBody, UsersBody, ZoneSettingsBody,
};

pub(super) struct Cluster {
    state: State,
    /// The limits with holders or waiting claims, and the zones that [`Self::read_zone_use`] found in use.
    in_use: BTreeSet<Item>,
    withdrawn_keys: BTreeSet<String>,
    trust_rule_ids: BTreeMap<Item, String>,
    byte_bound: BoundBody,
    /// The authorities whose API keys work. During a rotation, servers of version 0.5 name none.
    authorities: Vec<String>,
    config: ConfigBody<'static>,
    groups: Vec<GroupBody<'static>>,
    caller: Option<String>,
    /// The server's clock at `read_at`. That of an operator's machine is wrong more often.
    time: Timestamp,
    read_at: HostTime,
}

impl Cluster {
    pub(super) async fn read(connection: &mut Connection) -> Result<Self, Exit> {
        // First, so that its version is not newer than anything else.
        let config: ConfigBody = connection.get("/v1/config").await?;
        let for_import = Route::new("/v1/users").field("for_import", true);
        let import: UsersBody = match connection.get(for_import).await {
            Err(exit) if exit.is(codes::UNKNOWN_FIELD) => {
                return Err(Exit::config("this needs level 6: upgrade all servers"));
            }
            users => users?,
        };
        let status: StatusBody = connection.get("/v1/server").await?;
        let clock_ms = i64::try_from(status.clock_ms).map_err(Exit::refused)?;
        let byte_bound = import
            .bounds
            .into_iter()
            .find(|bound| bound.name == "bytes");
        let mut cluster = Self {
            byte_bound: byte_bound.ok_or_else(|| {
                Exit::refused("the server's answer lacks the size of the configuration")
            })?,
            trust_rule_ids: BTreeMap::new(),
            time: Timestamp::from_millisecond(clock_ms).map_err(Exit::refused)?,
            read_at: clock::now(),
            state: State::from([(Item::Settings, setting_fields(&config)?)]),
            in_use: BTreeSet::new(),
            withdrawn_keys: import.withdrawn_keys.into_iter().collect(),
            authorities: import
                .authority
                .into_iter()
                .chain(import.authorities)
                .collect(),
            groups: connection.get::<GroupsBody>("/v1/groups").await?.groups,
            caller: connection.get::<MeBody>("/v1/me").await?.user,
            config,
        };
        for zone in &cluster.config.zones {
            let item = Item::zone(&zone.settings.name);
            cluster.state.insert(item, zone_fields(&zone.settings)?);
        }
        for user in &import.users {
            cluster.add_user(user)?;
        }
        let all_zones = Route::new("/v1/all-zones");
        for InZone { zone, row } in connection.list(all_zones.clone(), "limits").await? {
            cluster.add_limit(zone, &row)?;
        }
        let labelled = all_zones
            .field("reserved", true)
            .field("labels", "_pairs>0");
        for InZone { zone, row } in connection.list(labelled, "locks").await? {
            cluster.add_labels(zone, row)?;
        }
        Ok(cluster)
    }

    /// Finds out whether a zone has anything but limits and labels.
    pub(super) async fn read_zone_use(
        &mut self,
        zone: &str,
        connection: &mut Connection,
    ) -> Result<(), Exit> {
        if !self.is_draining(zone) {
            return Ok(());
        }
        let with_reserved = Route::zone(zone).field("reserved", true);
        let locks: Vec<LockBody> = connection.list(with_reserved, "locks").await?;
        let mut is_in_use = locks.iter().any(has_more_than_labels);
        for name in ["sessions", "queues"] {
            let rows: Vec<IgnoredAny> = connection.list(Route::zone(zone), name).await?;
            is_in_use |= !rows.is_empty();
        }
        self.in_use.extend(is_in_use.then(|| Item::zone(zone)));
        Ok(())
    }

    fn add_user(&mut self, body: &UserBody) -> Result<(), Exit> {
        let user = &*body.user;
        for right in &body.rights {
            let verb = &*right.verb;
            let is_in_zone = !Verb::named(verb).is_some_and(Verb::is_cluster_wide);
            let text = match is_in_zone {
                true => format!("{verb} {}", right.locks),
                false => verb.into(),
            };
            let item = Item::Permission {
                user: user.into(),
                zone: is_in_zone.then(|| right.zone.to_string()),
                text,
            };
            let fields = to_fields(&[
                ("max_locks", to_text(right.max_locks)),
                ("rate", to_text(right.rate)),
            ])?;
            self.state.insert(item, fields);
        }
        for body in &body.trust_rules {
            let rule = rule_of_body(user, body)?;
            self.trust_rule_ids
                .insert(trust::item_of(&rule), body.id.clone());
            self.state
                .insert(trust::item_of(&rule), trust::fields_of(&rule));
        }
        for key in &body.api_keys {
            // Servers report only the time left. Neither result depends on the moment of the request.
            let expires = match Duration::from_millis(key.remaining_ms) {
                Duration::ZERO => Timestamp::UNIX_EPOCH,
                left => (self.time + left)
                    .round(Unit::Minute)
                    .map_err(Exit::refused)?,
            };
            let id = key.id.clone();
            let item = Item::Key {
                user: user.into(),
                id: id.ok_or_else(|| Exit::refused("the server's answer lacks the ID of a key"))?,
            };
            self.state
                .insert(item, [("expires".into(), expires.to_string())].into());
        }
        Ok(())
    }

    fn add_labels(&mut self, zone: String, lock: LockBody) -> Result<(), Exit> {
        let key = Key::from_text(&lock.lock).map_err(Exit::refused)?;
        let labels = lock.written.and_then(|written| written.labels);
        let labels = Tags::from_text(&labels.unwrap_or_default()).map_err(Exit::refused)?;
        let lock = format_lock(&key);
        self.state
            .insert(Item::Labels { zone, lock }, label_fields(&labels));
        Ok(())
    }

    fn add_limit(&mut self, zone: String, limit: &LimitBody) -> Result<(), Exit> {
        let name = limit.name.to_string();
        let is_override = name.contains('/');
        let period = limit.per_ms.filter(|_| !is_override);
        let mut fields = to_fields(&[
            ("max", to_text(limit.max)),
            ("per", period.map(millis_text)),
        ])?;
        fields.entry("max".into()).or_insert(NONE.into());
        fields.insert("group".into(), limit.group.clone());
        let item = Item::Limit { zone, name };
        if limit.used != 0 || limit.waiting != 0 {
            self.in_use.extend(item.parent().filter(|_| is_override));
            self.in_use.insert(item.clone());
        }
        self.state.insert(item, fields);
        Ok(())
    }

    pub(super) const fn state(&self) -> &State {
        &self.state
    }

    pub(super) const fn byte_bound(&self) -> &BoundBody {
        &self.byte_bound
    }

    /// Empty if the cluster lacks this rule.
    pub(super) fn trust_rule_id(&self, item: &Item) -> &str {
        self.trust_rule_ids.get(item).map_or("", String::as_str)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.time + clock::now().since(self.read_at)
    }

    /// The last change of the configuration.
    pub(super) const fn change(&self) -> u64 {
        self.config.change
    }

    /// The user who runs this command, if that user depends on permissions.
    pub(super) fn caller(&self) -> Option<&str> {
        self.caller.as_deref().filter(|name| *name != "root")
    }

    pub(super) const fn member_count(&self) -> usize {
        self.config.members.len()
    }

    pub(super) fn can_create_zone_in(&self, group: &str) -> bool {
        let mut named = self.groups.iter().filter(|known| known.name == group);
        named.any(|known| known.state != "invited" && known.state != "forgotten")
    }

    pub(super) fn is_draining(&self, zone: &str) -> bool {
        let mut zones = self.config.zones.iter().map(|known| &known.settings);
        zones.any(|known| known.name == zone && known.state.as_deref() == Some("draining"))
    }

    pub(super) fn is_in_use(&self, item: &Item) -> bool {
        self.in_use.contains(item)
    }

    pub(super) fn is_withdrawn(&self, key_id: &str) -> bool {
        key_id
            .get(..16)
            .is_some_and(|prefix| self.withdrawn_keys.contains(prefix))
    }

    pub(super) fn has_token_key_of(&self, key_id: &str) -> bool {
        let is_named =
            |authority: &String| authority.get(..8).is_some_and(|id| key_id.ends_with(id));
        self.authorities.is_empty() || self.authorities.iter().any(is_named)
    }
}

fn has_more_than_labels(lock: &LockBody) -> bool {
    let has_data = lock.written.as_ref().is_some_and(|written| {
        written.value.is_some() || written.value_hex.is_some() || written.taints.is_some()
    });
    lock.state != "free" || lock.gate.is_some() || has_data
}

fn setting_fields(config: &ConfigBody) -> Result<Fields, Exit> {
    // The length fails to compile if a file can have a setting that is missing here.
    let settings: [_; SETTINGS.len()] = [
        (
            "election_timeout",
            config.election_timeout_ms.map(millis_text),
        ),
        ("history_age", Some(millis_text(config.history_age_ms))),
        ("history_size", to_text(config.history_size)),
        ("leader_location", Some(config.leader_location.to_string())),
        ("members_min", Some(config.members_min.to_string())),
        ("rights", Some(config.rights.to_string())),
        ("tunnel", to_text(config.tunnel)),
    ];
    to_fields(&settings)
}

fn zone_fields(zone: &ZoneSettingsBody) -> Result<Fields, Exit> {
    let mut fields = to_fields(&[
        ("locks", to_text(zone.quota.locks)),
        ("tickets", to_text(zone.quota.tickets)),
        ("sessions", to_text(zone.quota.sessions)),
        ("rate", to_text(zone.rate)),
    ])?;
    let group = zone.group.clone().filter(|group| group != HOME_NAME);
    fields.extend(group.map(|group| ("group".into(), group)));
    Ok(fields)
}

/// Those fields that have a value, in the spelling of a file.
fn to_fields(values: &[(&str, Option<String>)]) -> Result<Fields, Exit> {
    let mut fields = Fields::new();
    for (name, value) in values {
        if let Some(text) = value {
            fields.insert(
                (*name).into(),
                normalize(name, text).map_err(Exit::refused)?,
            );
        }
    }
    Ok(fields)
}

fn to_text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}

fn millis_text(ms: u64) -> String {
    format!("{ms}ms")
}
