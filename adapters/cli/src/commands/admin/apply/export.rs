//! `export`: prints the state of a cluster as a file for `apply`.

use super::cluster::Cluster;
use super::connection::Connection;
use super::file::{LAST_LINE, StateFile};
use super::state::{DEFAULT_ZONE, Fields, Item, State, key_expiry};
use super::values::format_ms;
use crate::args::ServiceArgs;
use crate::output::exit::Exit;
use crate::output::print::print_line;
use crate::output::text::join_with;
use jiff::Timestamp;
use std::collections::BTreeMap;
use tenure_core::base::value_parsers::has_invisible_char;
use tenure_core::config::TrustRule;

pub(crate) async fn run(service: &ServiceArgs) -> Result<(), Exit> {
    let cluster = Cluster::read(&mut Connection::to_home(service).await?).await?;
    print_line(format_state(cluster.state()))
}

/// The state in a file as `export` prints it, for the fuzz target.
///
/// # Errors
///
/// The message with which `apply` refuses the file.
pub fn reformat_state_file(bytes: &[u8]) -> Result<String, String> {
    let file = StateFile::parse("cluster.toml".as_ref(), bytes).map_err(|exit| exit.message)?;
    Ok(format_state(file.state()))
}

fn format_state(state: &State) -> String {
    let mut tables = BTreeMap::<String, Vec<String>>::new();
    let mut lists = BTreeMap::<(&str, &str), Vec<String>>::new();
    for (item, fields) in state {
        let mut add = |table, lines| tables.entry(table).or_default().extend(lines);
        // Even numbers are in quotes here, so that a file which is cut within one is invalid.
        let lines = || {
            Vec::from_iter(
                fields
                    .iter()
                    .map(|(name, value)| format!("{name} = {}", quote(value))),
            )
        };
        match item {
            Item::Settings => add("settings".into(), lines()),
            Item::Zone { zone } => add(format!("zones.{}", key(zone)), lines()),
            Item::Limit { zone, name } => {
                let line = format!("{} = {{ {} }}", key(name), inline_fields(fields));
                add(format!("zones.{}.limits", key(zone)), vec![line]);
            }
            Item::Labels { zone, lock } => {
                let line = format!(
                    "{} = {}",
                    key(lock),
                    quote(&join_with(fields.values(), ", "))
                );
                add(format!("zones.{}.labels", key(zone)), vec![line]);
            }
            Item::Permission { user, zone, text } => {
                let mut fields = fields.clone();
                let zone = zone.clone().filter(|zone| zone != DEFAULT_ZONE);
                fields.extend(zone.map(|zone| ("zone".into(), zone)));
                let entry = match fields.is_empty() {
                    true => quote(text),
                    false => format!(
                        "{{ permission = {}, {} }}",
                        quote(text),
                        inline_fields(&fields)
                    ),
                };
                lists.entry((user, "allow")).or_default().push(entry);
            }
            Item::Trust { user, tokens } => {
                let entry = format_trust_rule(&tokens.to_rule(user, fields));
                lists.entry((user, "trust")).or_default().push(entry);
            }
            Item::Key { user, id } => {
                let entry = format_key(id, key_expiry(fields));
                lists.entry((user, "keys")).or_default().push(entry);
            }
        }
    }
    for ((user, name), entries) in lists {
        let table = tables.entry(format!("users.{}", key(user))).or_default();
        table.push(format!("{name} = [\n  {},\n]", entries.join(",\n  ")));
    }
    let tables = tables
        .into_iter()
        .flat_map(|(name, lines)| [vec![format!("[{name}]")], lines, vec![String::new()]].concat());
    join_with(tables.chain([LAST_LINE.into()]), "\n")
}

/// An entry of a user's `keys`.
pub(super) fn format_key(id: &str, expires: Timestamp) -> String {
    let expires = expires.to_string().replace("T00:00:00Z", "");
    format!("{{ id = \"{id}\", expires = {expires} }}")
}

fn format_trust_rule(rule: &TrustRule) -> String {
    let mut claims = BTreeMap::<String, Vec<String>>::new();
    for claim in rule.claims.iter().map(ToString::to_string) {
        let (name, value) = claim.split_once('=').unwrap_or_default();
        claims.entry(key(name)).or_default().push(quote(value));
    }
    let claims = claims.iter().map(|(name, values)| match &values[..] {
        [value] => format!("{name} = {value}"),
        _ => format!("{name} = [{}]", values.join(", ")),
    });
    let mut entry = format!(
        "issuer = {}, audience = {}, claims = {{ {} }}, name = {}, ttl = {}",
        quote(&rule.issuer),
        quote(&rule.audience),
        join_with(claims, ", "),
        quote(&rule.name_claim),
        quote(&format_ms(rule.key_ttl_ms))
    );
    if rule.is_for_people() {
        let redirects = rule.redirect_uris.iter().map(|uri| quote(uri));
        entry += &format!(", redirects = [{}]", join_with(redirects, ", "));
    }
    format!("{{ {entry} }}")
}

fn inline_fields(fields: &Fields) -> String {
    let is_number = |text: &str| {
        text.parse::<u32>()
            .is_ok_and(|number| number.to_string() == text)
    };
    let pairs = fields.iter().map(|(name, value)| match is_number(value) {
        true => format!("{name} = {value}"),
        false => format!("{name} = {}", quote(value)),
    });
    join_with(pairs, ", ")
}

fn key(name: &str) -> String {
    match name
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "-_".contains(character))
    {
        true => name.into(),
        false => quote(name),
    }
}

/// A TOML string. Unlike those of the crate `toml`, it hides no character from a reviewer.
fn quote(text: &str) -> String {
    let is_visible = !has_invisible_char(text);
    if is_visible && text.contains('"') && !text.contains('\'') {
        return format!("'{text}'");
    }
    let letters = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        _ if is_visible || (' '..='~').contains(&letter) => letter.into(),
        _ => format!("\\U{:08X}", u32::from(letter)),
    });
    format!("\"{}\"", String::from_iter(letters))
}
