//! Zones: their limits, and what their clients may begin.

use crate::context::Context;
use crate::context::field_warnings::add_warnings;
use crate::handlers::config::change::reject_other_fields;
use crate::handlers::groups::group_problem;
use crate::request::params::{ChangeParams, requests};
use crate::response::problem::{HandlerResult, Problem};
use tenure_core::base::ids::ServerGroupId;
use tenure_core::config::{Access, Change, GroupChange, GroupStage, Quota, SharedConfig};
use tenure_core::groups::{GroupError, plan_zone_removal};

requests! {
    ZoneParams { locks, tickets, sessions, state, rate, zone_group, by }
}

/// Creates a zone or changes its quota. With `state` or `rate` alone it restricts what the zone may
/// begin, and with `group` alone it creates the zone there.
pub(crate) async fn put(context: Context, fields: Box<ZoneParams>) -> HandlerResult {
    let name = context.path_name()?;
    let state = fields.state;
    let rate = fields.rate;
    let [locks, tickets, sessions] = [fields.locks, fields.tickets, fields.sessions];
    let has_quota = [locks, tickets, sessions].iter().any(Option::is_some);
    if state.is_some() {
        reject_other_fields("state", &[has_quota, rate.is_some()])?;
    }
    if rate.is_some() {
        reject_other_fields("rate", &[has_quota])?;
    }
    if fields.zone_group.is_some() {
        reject_other_fields("group", &[has_quota, rate.is_some(), state.is_some()])?;
    }
    let change = |shared: &SharedConfig| {
        let name = name.clone();
        if let Some(group) = &fields.zone_group {
            let directory = shared.directory();
            let zone = shared.zone_named(&name);
            let unknown =
                || Problem::bad_value("group", "there is no such group: see `tenure group ls`");
            let group = directory.group_named(group).ok_or_else(unknown)?;
            // A repeated request succeeds.
            if zone.map_or(ServerGroupId::HOME, |zone| directory.owner_of(zone)) != group {
                let is_lost =
                    |zone| directory.stage_of(directory.owner_of(zone)) == GroupStage::Forgotten;
                return match zone.filter(|zone| !is_lost(*zone)) {
                    Some(_) => Err(Problem::bad_value(
                        "group",
                        "the zone exists in another group: see `tenure group move`",
                    )),
                    None => Ok(Change::Group(GroupChange::Zone { name, group })),
                };
            }
        }
        if let Some(access) = state {
            let change = Change::Access { name, access };
            let is_freeze_end =
                shared.frozen_until().is_some() && change == Change::end_of_freeze();
            return if is_freeze_end {
                Err(Problem::bad_value(
                    "state",
                    "name one zone: only `freeze=off` ends the freeze of a restore",
                ))
            } else {
                Ok(change)
            };
        }
        if let Some(rate) = rate {
            return Ok(Change::Rate { name, rate });
        }
        let zone = shared.zone_named(&name);
        let quota = zone.map_or_else(Quota::default, |id| shared.quota(id));
        let quota = Quota {
            locks: locks.unwrap_or(quota.locks),
            tickets: tickets.unwrap_or(quota.tickets),
            sessions: sessions.unwrap_or(quota.sessions),
        };
        Ok(Change::Zone { name, quota })
    };
    let response = context.change_and_respond(fields.by, change).await;
    let warnings = (fields.zone_group.is_some() || state == Some(Access::Open))
        .then(|| frozen_zone_warning(context.config().shared(), &name, state.is_none()))
        .flatten();
    add_warnings(response, Vec::from_iter(warnings)).await
}

/// Removes a zone that is closed and empty.
pub(crate) async fn remove(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let name = context.path_name()?;
    let (checked, ..) = context.read_config(false).await?;
    if checked.zone_named(&name).is_none() {
        return Err(Problem::unknown_zone(&name));
    }
    let removal = plan_zone_removal(context.state(), &checked, &name).await;
    let changed = "the configuration has changed meanwhile: try again";
    let change = |shared: &SharedConfig| match shared.version() == checked.version() {
        true => removal.clone().map_err(group_problem),
        false => Err(group_problem(GroupError::Unavailable(changed.into()))),
    };
    context.change_and_respond(fields.by, change).await
}

/// A zone of a forgotten group begins frozen in its new one. No state ends the freeze of a restore.
fn frozen_zone_warning(shared: &SharedConfig, name: &str, is_new: bool) -> Option<String> {
    let zone = shared.zone_named(name)?;
    if shared.frozen_until().is_some() && shared.directory().owns(zone) {
        return Some("the freeze of a restore goes on: see `tenure config show`".to_owned());
    }
    (is_new && shared.access(zone) == Access::Frozen).then(|| format!(
        "zone {name} is frozen, since clients may still hold locks of its earlier group: wait for their longest ttl, stop the holders of static locks and long bookings, and then run `tenure zone {name} state=open`"
    ))
}
