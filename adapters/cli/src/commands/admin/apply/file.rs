//! Reads a file into a state, and checks all that can be checked without a cluster.

use super::state::{DEFAULT_ZONE, Fields, Item, State, label_fields};
use super::toml_node::{Mistake, Node};
use super::trust;
use super::values::{SETTINGS, format_lock, normalize, parse_permission};
use crate::args::parse_lock_name;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use tenure_client::Group;
use tenure_core::base::value_parsers::decode_text;
use tenure_core::config::{Change, KeyHash, Rule, Verb, check_zone_name};
use tenure_core::protocol::command::check_limit_definition;
use tenure_core::protocol::key::format_pattern;
use tenure_core::protocol::tags::Tags;
use tenure_server::settings::toml_hint::suggest_character;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub(super) const LAST_LINE: &str = "# end of file";

#[derive(Default)]
pub(super) struct StateFile {
    path: PathBuf,
    text: String,
    state: State,
    offsets: BTreeMap<Item, usize>,
}

impl StateFile {
    pub(super) fn read(path: &Path) -> Result<Self, Exit> {
        let bytes =
            std::fs::read(path).map_err(Exit::with_subject(Code::Config, path.display()))?;
        Self::parse(path, &bytes)
    }

    pub(super) fn parse(path: &Path, bytes: &[u8]) -> Result<Self, Exit> {
        let text = decode_text(bytes).map_err(Exit::with_subject(Code::Config, path.display()))?;
        let mut file = Self {
            path: path.into(),
            text: text.into(),
            ..Self::default()
        };
        let table = DeTable::parse(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            file.error_at(
                offset,
                suggest_character(text, offset).unwrap_or(error.message()),
            )
        })?;
        let root = Spanned::new(0..0, DeValue::Table(table.into_inner()));
        match file.read_sections(Node::unnamed(&root)) {
            Ok(()) => Ok(file),
            Err(mistake) => Err(file.error_at(mistake.offset, &mistake.reason)),
        }
    }

    pub(super) const fn state(&self) -> &State {
        &self.state
    }

    /// A file that is cut between two lines is still valid TOML.
    pub(super) fn require_last_line(&self) -> Result<(), Exit> {
        let last = self.text.trim_end().lines().last().unwrap_or_default();
        if last.trim().eq_ignore_ascii_case(LAST_LINE) {
            return Ok(());
        }
        let reason =
            format!("the file may be truncated: --prune needs the last line `{LAST_LINE}`");
        Err(self.error_at(self.text.len(), &reason))
    }

    /// An error at the place of an item, or at the end if the file lacks it.
    pub(super) fn error(&self, item: &Item, reason: impl Display) -> Exit {
        let offset = self.offsets.get(item).copied();
        self.error_at(
            offset.unwrap_or(self.text.len()),
            &format!("{item}: {reason}"),
        )
    }

    fn error_at(&self, offset: usize, reason: &str) -> Exit {
        let before = self.text.get(..offset).unwrap_or(&self.text);
        let line = before.matches('\n').count() + 1;
        let column = before
            .chars()
            .rev()
            .take_while(|character| *character != '\n')
            .count()
            + 1;
        let path = self.path.display();
        Exit::config(terminal_safe_text(format!(
            "{path}:{line}:{column}: {reason}"
        )))
    }

    fn add(&mut self, node: Node<'_>, item: Item, fields: Fields) -> Result<(), Mistake> {
        if self.state.get(&item).is_some_and(|known| *known != fields) {
            return Err(node.mistake(format!(
                "{item}: the file has this twice, with different values"
            )));
        }
        self.offsets.insert(item.clone(), node.offset());
        self.state.insert(item, fields);
        Ok(())
    }

    fn read_sections(&mut self, root: Node<'_>) -> Result<(), Mistake> {
        for section in root.fields(&["settings", "zones", "users"])? {
            let mut entries = section.entries()?.into_iter();
            match section.name() {
                "zones" => entries.try_for_each(|entry| self.read_zone(entry))?,
                "users" => entries.try_for_each(|entry| self.read_user(entry))?,
                _ => self.add(
                    section,
                    Item::Settings,
                    read_fields(section, &SETTINGS, &[])?,
                )?,
            }
        }
        Ok(())
    }

    fn read_zone(&mut self, node: Node<'_>) -> Result<(), Mistake> {
        let zone = node.name();
        check_zone_name(zone).map_err(|error| node.mistake(error))?;
        let item = Item::zone(zone);
        let names = [item.quota_names(), &["group"]].concat();
        self.add(
            node,
            item,
            read_fields(node, &names, &["limits", "labels"])?,
        )?;
        if let Some(limits) = node.get("limits") {
            for limit in limits.entries()? {
                let item = Item::Limit {
                    zone: zone.into(),
                    name: limit.name().into(),
                };
                self.add(limit, item, read_limit(limit, limits)?)?;
            }
        }
        for labels in node.get("labels").map_or(Ok(Vec::new()), Node::entries)? {
            let key = parse_lock_name(labels.name()).map_err(|error| labels.mistake(error))?;
            if key.path_prefix().is_some() || labels.name().ends_with('*') {
                return Err(labels.mistake("a prefix has no labels: set them on each lock"));
            }
            let item = Item::Labels {
                zone: zone.into(),
                lock: format_lock(&key),
            };
            self.add(labels, item, label_fields(&labels.parse(Tags::from_text)?))?;
        }
        Ok(())
    }

    fn read_user(&mut self, user: Node<'_>) -> Result<(), Mistake> {
        for list in user.fields(&["allow", "keys", "trust"])? {
            for node in list.elements() {
                match list.name() {
                    "allow" => self.read_permission(user.name().into(), node)?,
                    "trust" => {
                        let rule = trust::rule_of_table(user.name(), node)?;
                        self.add(node, trust::item_of(&rule), trust::fields_of(&rule))?;
                    }
                    _ => self.read_key(user.name().into(), node)?,
                }
            }
        }
        Ok(())
    }

    fn read_permission(&mut self, user: String, node: Node<'_>) -> Result<(), Mistake> {
        let mut fields = Fields::new();
        let mut text = node;
        if node.is_table() {
            fields = read_fields(node, &["zone", "max_locks", "rate"], &["permission"])?;
            text = node.require("permission")?;
        }
        let right = text.parse(parse_permission)?;
        let mut text = right.verb.name().to_owned();
        let mut zone = fields.remove("zone");
        if !right.verb.is_cluster_wide() {
            text += &format!(" {}", format_pattern(&right.locks));
            zone.get_or_insert(DEFAULT_ZONE.into());
        } else if zone.take().is_some_and(|zone| zone != "*") {
            return Err(node.mistake(format!("{text} applies to all zones: name none")));
        }
        if right.verb != Verb::Lock && !fields.is_empty() {
            return Err(node.mistake("only the permission lock can have max_locks or rate"));
        }
        let change = Change::Allow(Rule {
            user: user.clone(),
            right,
        });
        change.check().map_err(|error| node.mistake(error))?;
        self.add(node, Item::Permission { user, zone, text }, fields)
    }

    fn read_key(&mut self, user: String, node: Node<'_>) -> Result<(), Mistake> {
        let fields = read_fields(node, &["expires"], &["id"])?;
        let id = node.require("id")?.parse(|text| normalize("id", text))?;
        node.require("expires")?;
        let change = Change::ApiKey {
            user: user.clone(),
            hash: KeyHash::default(),
            ttl_ms: 0,
            is_only: false,
            right: None,
        };
        change.check().map_err(|error| node.mistake(error))?;
        self.add(node, Item::Key { user, id }, fields)
    }
}

/// Reads the fields `names` of a table, and leaves `others` to the caller.
fn read_fields(table: Node<'_>, names: &[&str], others: &[&str]) -> Result<Fields, Mistake> {
    let all = table.fields(&[others, names].concat())?.into_iter();
    all.filter(|entry| names.contains(&entry.name()))
        .map(|entry| {
            Ok((
                entry.name().into(),
                entry.parse(|text| normalize(entry.name(), text))?,
            ))
        })
        .collect()
}

/// An override gets the pairs of its limit, as it does in the cluster.
fn read_limit(node: Node<'_>, limits: Node<'_>) -> Result<Fields, Mistake> {
    let mut fields = read_fields(node, &["max", "per"], &["group"])?;
    node.require("max")?;
    let mut group = node.require("group")?.parse(Group::from_text)?;
    let max = fields.get("max").and_then(|text| text.parse().ok());
    check_limit_definition(node.name(), &group, max).map_err(|error| node.mistake(error))?;
    if let Some((name, _)) = node.name().split_once('/') {
        if let Some(per) = node.get("per") {
            return Err(per.mistake("an override has the period of its limit: remove per"));
        }
        let missing = || node.mistake(format!("this override needs the limit {name} in the file"));
        let of_limit = limits.get(name).ok_or_else(missing)?.require("group")?;
        let both = of_limit.parse(Group::from_text)?.intersect(&group);
        group = both.ok_or_else(|| node.mistake("its pairs contradict those of its limit"))?;
    }
    fields.insert("group".into(), group.to_string());
    Ok(fields)
}
