//! Turns steps into requests, and sends them.

use super::cluster::Cluster;
use super::connection::Connection;
use super::plan::Step;
use super::state::{Fields, Item, NONE, key_expiry};
use crate::args::holder_name::operator_name;
use crate::commands::admin::config_change::read_warnings;
use crate::commands::admin::user::trust::{rule_form, rules_route};
use crate::connect::credentials;
use crate::connect::request::Request;
use crate::connect::route::Route;
use crate::output::exit::{Code, Exit};
use crate::output::response_reader::read_body;
use crate::output::text::join_with;
use serde_json::Value;
use std::io::Write as _;
use std::time::Duration;
use tenure_rt::clock;
use tenure_server::bodies::MarkBody;
use tenure_server::console::progress::ProgressLine;
use tenure_server::console::stderr_writer::StderrWriter;

/// Requests to one route, one for each form.
struct Requests {
    method: &'static str,
    route: Route,
    forms: Vec<Fields>,
}

/// A plan whose steps were all executed.
pub(super) struct Executed {
    /// The last change of the configuration at that time.
    pub(super) change: u64,
    pub(super) duration: Duration,
}

/// The servers refuse these steps to a caller who has signed in, but only after the earlier ones.
pub(super) fn check_permitted(steps: &[Step<'_>]) -> Result<(), Exit> {
    let refused = steps.iter().find(|step| match step.item {
        Item::Permission { .. } | Item::Key { .. } | Item::Trust { .. } => true,
        Item::Settings => step.changes("rights"),
        Item::Zone { .. } => step.new.is_none(),
        Item::Limit { .. } | Item::Labels { .. } => false,
    });
    match refused.filter(|_| credentials::signed_key().is_some()) {
        Some(step) => Err(Exit::new(
            Code::NotPermitted,
            format!(
                "{}: a sign-in cannot change users or `rights`, or remove a zone: use an admin's API key, or --root",
                step.item
            ),
        )),
        None => Ok(()),
    }
}

/// The settings that the steps change.
pub(super) fn changed_settings(steps: &[Step<'_>]) -> Fields {
    let step = steps.iter().find(|step| *step.item == Item::Settings);
    step.map(changed_fields).unwrap_or_default()
}

/// Each change of the configuration must directly follow the one before, so no plan overwrites what
/// it has not seen.
pub(super) async fn execute(
    steps: &[Step<'_>],
    cluster: &Cluster,
    connection: &mut Connection,
) -> Result<Executed, Exit> {
    let began = clock::now();
    let mut change = cluster.change();
    let by = operator_name();
    let mut progress = ProgressLine::new_if_terminal();
    for (done, step) in steps.iter().enumerate() {
        if let Some(line) = &mut progress {
            line.update(format_args!("Applying: {done} of {} changes", steps.len()));
        }
        let is_config = step.item.is_in_config();
        let requests = requests_for(step, cluster);
        for fields in &requests.forms {
            let mut form = borrow_pairs(fields);
            form.extend(is_config.then_some(("by", by.as_str())));
            let expect = is_config.then_some(change);
            let request = Request::change(requests.method, requests.route.clone(), &form, expect);
            let answer: Value = connection.send(request).await.map_err(|exit| Exit {
                message: format!("{}: {exit}", step.item),
                ..exit
            })?;
            if is_config {
                change = read_body::<MarkBody>(&answer)?.change;
            }
            if !may_outdate_warnings(step, &steps[done + 1..]) {
                for warning in read_warnings(&answer)? {
                    let line = format!("tenure: warning: {}: {warning}\n", step.item);
                    drop(StderrWriter.write_all(line.as_bytes())); // it erases the progress first
                }
            }
        }
    }
    let duration = clock::now().since(began);
    Ok(Executed { change, duration })
}

/// The servers warn of wider rules. Those are in the file too, or a later step removes them.
fn may_outdate_warnings(step: &Step<'_>, later_steps: &[Step<'_>]) -> bool {
    match step.item {
        Item::Trust { .. } => true,
        Item::Permission { user, .. } => later_steps.iter().any(|later| {
            later.new.is_none()
                && matches!(later.item, Item::Permission { user: other, .. } if other == user)
        }),
        _ => false,
    }
}

pub(super) fn borrow_pairs(fields: &Fields) -> Vec<(&str, &str)> {
    fields
        .iter()
        .map(|(name, value)| (&**name, &**value))
        .collect()
}

/// The new values that differ. A request keeps the quotas that it does not name.
fn changed_fields(step: &Step<'_>) -> Fields {
    let quotas = step.item.quota_names().iter();
    let mut fields = Fields::from_iter(quotas.map(|name| ((*name).into(), NONE.into())));
    fields.extend(step.new.cloned().unwrap_or_default());
    fields.retain(|name, _| step.new.is_some() && step.changes(name));
    fields
}

fn requests_for(step: &Step<'_>, cluster: &Cluster) -> Requests {
    let mut form = changed_fields(step);
    let method = if step.new.is_some() { "PUT" } else { "DELETE" };
    let requests = |method, route, forms| Requests {
        method,
        route,
        forms,
    };
    match step.item {
        Item::Settings => {
            let each = form.into_iter().map(|field| Fields::from([field]));
            requests("PATCH", "/v1/config".into(), each.collect())
        }
        Item::Zone { zone } => {
            // These need requests of their own. The first request creates the zone.
            let [group, rate] =
                ["group", "rate"].map(|name| Some([form.remove_entry(name)?].into()));
            let forms = [group, Some(form), rate].into_iter().flatten();
            requests(method, Route::zone(zone), forms.collect())
        }
        Item::Limit { zone, name } => {
            let name = name.replace('/', "/overrides/");
            let route = Route::new(format!("/v1/zones/{zone}/limits/{name}"));
            requests(method, route, vec![step.new.cloned().unwrap_or_default()])
        }
        Item::Labels { zone, lock } => {
            let post = |verb: &str, name: &str, labels: &Fields| {
                let locks = Route::zone(zone).segment("locks");
                let route = locks.segment("-").verb(verb).field("name", lock);
                let form = [(name.into(), join_with(labels.values(), ", "))];
                requests("POST", route, vec![form.into()])
            };
            let new = step.new.cloned().unwrap_or_default();
            let mut old = step.old.into_iter().flat_map(Fields::keys);
            // An addition keeps a label that another client has just set.
            match old.all(|name| new.contains_key(name)) {
                true => post("label", "set", &form),
                false => post("write", "labels", &new),
            }
        }
        Item::Permission { user, zone, text } => {
            form.insert("right".into(), text.clone());
            form.extend(zone.clone().map(|zone| ("zone".into(), zone)));
            let verb = step.new.map_or("disallow", |_| "allow");
            let route = Route::user(user).verb(verb);
            requests("POST", route, vec![form])
        }
        Item::Key { user, id } => {
            if let Some(key) = step.new {
                let ttl = key_expiry(key).duration_since(cluster.now());
                let ttl = format!("{}ms", ttl.as_millis().max(1));
                form = [("user".into(), user.clone()), ("ttl".into(), ttl)].into();
            }
            requests(method, Route::new("/v1/api-keys").segment(id), vec![form])
        }
        Item::Trust { user, tokens } => {
            let id = cluster.trust_rule_id(step.item);
            match step.new.map(|fields| tokens.to_rule(user, fields)) {
                Some(rule) => requests("POST", rules_route(user), vec![rule_form(&rule)]),
                None => requests(
                    method,
                    Route::new("/v1/trust-rules").segment(id),
                    vec![form],
                ),
            }
        }
    }
}
