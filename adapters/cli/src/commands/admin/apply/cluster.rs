//! Reads a cluster into a state, with the facts that restrict changes of it.

use super::connection::Connection;
use super::state::{Fields, Item, NONE, State, label_fields};
use super::trust;
use super::values::{SETTINGS, format_lock, normalize};
use crate::commands::admin::user::trust::rule_of_body;
use crate::output::exit::Exit;
use crate::output::response_reader::{array_or_empty, read_body, str_or_empty};
use jiff::{Timestamp, Unit};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::time::HostTime;
use tenure_core::config::{HOME_NAME, Verb};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_rt::clock;
use tenure_server::bodies::{BoundBody, UsersBody};

pub(super) struct Cluster {
    state: State,
    /// The limits with holders or waiting claims, and the zones that [`Self::read_zone_use`] found in use.
    in_use: BTreeSet<Item>,
    withdrawn_keys: BTreeSet<String>,
    trust_rule_ids: BTreeMap<Item, String>,
    byte_bound: BoundBody,
    /// The authorities whose API keys work. During a rotation, servers of version 0.5 name none.
    authorities: Vec<String>,
    config: Value,
    groups: Value,
    caller: Option<String>,
    /// The server's clock at `read_at`. That of an operator's machine is wrong more often.
    time: Timestamp,
    read_at: HostTime,
}

impl Cluster {
    pub(super) async fn read(connection: &mut Connection) -> Result<Self, Exit> {
        // First, so that its version is not newer than anything else.
        let config = connection.get("/v1/config").await?;
        let users = match connection.get("/v1/users?for_import=true").await {
            Err(exit) if exit.is(codes::UNKNOWN_FIELD) => {
                return Err(Exit::config("this needs level 6: upgrade all servers"));
            }
            users => users?,
        };
        let clock_ms = read_body(&connection.get("/v1/server").await?["clock_ms"])?;
        let import: UsersBody<'_> = read_body(&users)?;
        let bytes = array_or_empty(&users["bounds"])
            .iter()
            .find(|it| it["name"] == "bytes");
        let mut cluster = Self {
            byte_bound: read_body(bytes.unwrap_or(&Value::Null))?,
            trust_rule_ids: BTreeMap::new(),
            time: Timestamp::from_millisecond(clock_ms).map_err(Exit::refused)?,
            read_at: clock::now(),
            state: State::from([(Item::Settings, read_fields(&config, &SETTINGS)?)]),
            in_use: BTreeSet::new(),
            withdrawn_keys: import.withdrawn_keys.into_iter().collect(),
            authorities: import
                .authority
                .into_iter()
                .chain(import.authorities)
                .collect(),
            groups: connection.get("/v1/groups").await?,
            caller: read_body(&connection.get("/v1/me").await?["user"])?,
            config,
        };
        for zone in array_or_empty(&cluster.config["zones"]) {
            let item = Item::zone(str_or_empty(&zone["name"]));
            let mut fields = read_fields(zone, item.quota_names())?;
            let group = zone["group"].as_str().filter(|it| *it != HOME_NAME);
            fields.extend(group.map(|it| ("group".into(), it.into())));
            cluster.state.insert(item, fields);
        }
        for user in array_or_empty(&users["users"]) {
            cluster.add_user(user)?;
        }
        for limit in connection.list("all-zones", "limits", "").await? {
            cluster.add_limit(&limit)?;
        }
        for row in connection
            .list("all-zones", "locks", "&reserved=true&labels=_pairs%3E0")
            .await?
        {
            let key = Key::from_text(str_or_empty(&row["lock"])).map_err(Exit::refused)?;
            let labels = Tags::from_text(str_or_empty(&row["written"]["labels"]));
            let item = Item::Labels {
                zone: read_body(&row["zone"])?,
                lock: format_lock(&key),
            };
            cluster
                .state
                .insert(item, label_fields(&labels.map_err(Exit::refused)?));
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
        let scope = format!("zones/{zone}");
        let mut rows = connection.list(&scope, "locks", "&reserved=true").await?;
        rows.retain(|lock| {
            let data = ["value", "value_hex", "taints"].map(|it| &lock["written"][it]);
            lock["state"] != "free" || !lock["gate"].is_null() || data != [&Value::Null; 3]
        });
        for name in ["sessions", "queues"] {
            rows.extend(connection.list(&scope, name, "").await?);
        }
        self.in_use.extend(rows.first().map(|_| Item::zone(zone)));
        Ok(())
    }

    fn add_user(&mut self, body: &Value) -> Result<(), Exit> {
        let user = str_or_empty(&body["user"]);
        for right in array_or_empty(&body["rights"]) {
            let [verb, locks, zone] = ["verb", "locks", "zone"].map(|it| str_or_empty(&right[it]));
            let is_in_zone = !Verb::named(verb).is_some_and(Verb::is_cluster_wide);
            let text = match is_in_zone {
                true => format!("{verb} {locks}"),
                false => verb.into(),
            };
            let item = Item::Permission {
                user: user.into(),
                zone: is_in_zone.then(|| zone.into()),
                text,
            };
            let fields = read_fields(right, item.quota_names())?;
            self.state.insert(item, fields);
        }
        for body in array_or_empty(&body["trust_rules"]) {
            let rule = rule_of_body(user, &read_body(body)?)?;
            self.trust_rule_ids
                .insert(trust::item_of(&rule), read_body(&body["id"])?);
            self.state
                .insert(trust::item_of(&rule), trust::fields_of(&rule));
        }
        for key in array_or_empty(&body["api_keys"]) {
            // Servers report only the time left. Neither result depends on the moment of the request.
            let expires = match Duration::from_millis(read_body(&key["remaining_ms"])?) {
                Duration::ZERO => Timestamp::UNIX_EPOCH,
                left => (self.time + left)
                    .round(Unit::Minute)
                    .map_err(Exit::refused)?,
            };
            let item = Item::Key {
                user: user.into(),
                id: read_body(&key["id"])?,
            };
            self.state
                .insert(item, [("expires".into(), expires.to_string())].into());
        }
        Ok(())
    }

    fn add_limit(&mut self, limit: &Value) -> Result<(), Exit> {
        let name: String = read_body(&limit["name"])?;
        let mut fields = read_fields(limit, &["max", "per"])?;
        fields.entry("max".into()).or_insert(NONE.into());
        fields.insert("group".into(), read_body(&limit["group"])?);
        let is_override = name.contains('/');
        fields.retain(|name, _| !is_override || name != "per");
        let item = Item::Limit {
            zone: read_body(&limit["zone"])?,
            name,
        };
        if limit["used"] != 0 || limit["waiting"] != 0 {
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
    pub(super) fn change(&self) -> Result<u64, Exit> {
        read_body(&self.config["change"])
    }

    /// The user who runs this command, if that user depends on permissions.
    pub(super) fn caller(&self) -> Option<&str> {
        self.caller.as_deref().filter(|it| *it != "root")
    }

    pub(super) fn member_count(&self) -> usize {
        array_or_empty(&self.config["members"]).len()
    }

    pub(super) fn can_create_zone_in(&self, group: &str) -> bool {
        let is_usable = |it: &Value| it["state"] != "invited" && it["state"] != "forgotten";
        let mut groups = array_or_empty(&self.groups["groups"]).iter();
        groups.any(|it| it["name"] == group && is_usable(it))
    }

    pub(super) fn is_draining(&self, zone: &str) -> bool {
        let mut zones = array_or_empty(&self.config["zones"]).iter();
        zones.any(|it| it["name"] == zone && it["state"] == "draining")
    }

    pub(super) fn is_in_use(&self, item: &Item) -> bool {
        self.in_use.contains(item)
    }

    pub(super) fn is_withdrawn(&self, key_id: &str) -> bool {
        key_id
            .get(..16)
            .is_some_and(|it| self.withdrawn_keys.contains(it))
    }

    pub(super) fn has_token_key_of(&self, key_id: &str) -> bool {
        let is_named =
            |authority: &String| authority.get(..8).is_some_and(|id| key_id.ends_with(id));
        self.authorities.is_empty() || self.authorities.iter().any(is_named)
    }
}

/// Those of the fields `names` that an answer has. It has times as `NAME_ms`.
fn read_fields(body: &Value, names: &[&str]) -> Result<Fields, Exit> {
    let mut fields = Fields::new();
    for &name in names {
        let text = match (&body[name], &body[format!("{name}_ms")]) {
            (Value::Null, Value::Null) => continue,
            (Value::Null, ms) => format!("{ms}ms"),
            (Value::String(text), _) => text.clone(),
            (other, _) => other.to_string(),
        };
        fields.insert(name.into(), normalize(name, &text).map_err(Exit::refused)?);
    }
    Ok(fields)
}
