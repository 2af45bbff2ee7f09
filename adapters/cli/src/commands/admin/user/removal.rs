//! `user rm`, `user sign-out` and `user untrust`: each ends access and waiting claims, but no grant.

use crate::args::ServiceArgs;
use crate::commands::admin::config_change::{
    format_config_change, print_config_change, send_config_change,
};
use crate::connect::all_zones::get_when_served;
use crate::connect::pager::Pager;
use crate::connect::request::Retry;
use crate::connect::route::Route;
use crate::connect::waiting_claims::{WaitingClaim, describe_target, visit_waiting_claims};
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_json_lock_name;
use crate::output::print::print_line;
use crate::output::response_reader::read_body;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_core::config::{GroupStage, TrustRuleId};
use tenure_rt::clock;
use tenure_server::bodies::{
    GroupsBody, HolderBody, LockBody, SignOutBody, ZoneSettingsBody, ZonesBody,
};
use tenure_server::console::shell_quote::quote;

/// A group that does not answer must not delay the end of an access for long.
const LISTING_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn remove_user(name: &str, service: &ServiceArgs) -> Result<(), Exit> {
    let route = Route::user(name);
    print_config_change(&send_config_change("DELETE", route, Vec::new(), None, service).await?)?;
    // This includes the grants that the user has taken on behalf of others.
    let name = trim_pasted_value(name);
    let is_removed = |user: &str| user == name || user.split('+').next() == Some(name);
    warn_of_grants(is_removed, "user removed", service).await;
    Ok(())
}

pub(super) async fn sign_out(name: &str, service: &ServiceArgs) -> Result<(), Exit> {
    let waiting = SignedInClaims::read(service).await;
    let route = Route::user(name).verb("sign-out");
    let answer = send_config_change("POST", route, Vec::new(), None, service).await?;
    let names = read_body::<SignOutBody>(&answer.json)?.names;
    print_line(format!(
        "{}   signed out {}",
        format_config_change(&answer),
        terminal_safe_text(names.join(", "))
    ))?;
    let is_signed_out = |user: &str| names.iter().any(|name| name == user);
    let cancelled = waiting.report_cancelled(|claim| is_signed_out(&claim.user));
    let held = warn_of_grants(is_signed_out, "signed out", service).await;
    if waiting.is_complete && cancelled == 0 && held == Some(0) {
        eprintln!(
            "tenure: no lock or waiting claim has this name. Its spelling and case must be those of `tenure history`"
        );
    }
    Ok(())
}

pub(super) async fn remove_trust_rule(id: TrustRuleId, service: &ServiceArgs) -> Result<(), Exit> {
    let waiting = SignedInClaims::read(service).await;
    let route = Route::new(format!("/v1/trust-rules/{id}"));
    print_config_change(&send_config_change("DELETE", route, Vec::new(), None, service).await?)?;
    eprintln!(
        "tenure: all sign-ins by this rule have ended, and their waiting claims are cancelled. For one person, use `tenure user sign-out`"
    );
    waiting.report_cancelled(|claim| claim.trust_rule == Some(id.to_string()));
    Ok(())
}

/// The waiting claims of people and jobs before a change, each with its zone.
struct SignedInClaims {
    claims: Vec<(String, WaitingClaim)>,
    is_complete: bool,
}

impl SignedInClaims {
    async fn read(service: &ServiceArgs) -> Self {
        let mut claims = Vec::new();
        let read_zone = async |zone: &str| {
            let keep = |claim: WaitingClaim| {
                claims.extend(claim.user.contains('+').then(|| (zone.to_owned(), claim)))
            };
            let reading = Box::pin(visit_waiting_claims(service, zone, None, keep));
            let result = clock::timeout(LISTING_TIMEOUT, reading).await;
            result.unwrap_or_else(|| Err(Exit::new(Code::NoService, "no answer")))
        };
        let is_complete = visit_reachable_zones(service, read_zone).await.is_ok();
        Self {
            claims,
            is_complete,
        }
    }

    /// Returns their number.
    fn report_cancelled(&self, is_cancelled: impl Fn(&WaitingClaim) -> bool) -> usize {
        let cancelled = Vec::from_iter(self.claims.iter().filter(|(_, claim)| is_cancelled(claim)));
        for (zone, claim) in &cancelled {
            eprintln!(
                "tenure: cancelled the {} of {} for {} in the zone {}",
                if claim.detached { "booking" } else { "claim" },
                terminal_safe_text(&*claim.user),
                describe_target(claim),
                terminal_safe_text(zone)
            );
        }
        if !self.is_complete {
            eprintln!(
                "tenure: warning: the cancelled claims of some zones cannot be listed: run `tenure doctor`"
            );
        }
        cancelled.len()
    }
}

/// All zones but those of a forgotten group, which have no locks.
async fn list_served_zones(service: &ServiceArgs) -> Result<Vec<ZoneSettingsBody<'static>>, Exit> {
    let ZonesBody { zones } = get_when_served(service, "/v1/zones").await?;
    let mut zones = Vec::from_iter(zones.into_iter().map(|zone| zone.settings));
    if zones.iter().any(|zone| zone.group.is_some()) {
        let GroupsBody { groups, .. } = get_when_served(service, "/v1/groups").await?;
        for group in groups {
            if group.state == GroupStage::Forgotten.name() {
                zones.retain(|zone| zone.group.as_deref() != Some(&group.name));
            }
        }
    }
    Ok(zones)
}

/// Returns the first error. After a failure, it skips the other zones of that group.
async fn visit_reachable_zones(
    service: &ServiceArgs,
    mut visit: impl AsyncFnMut(&str) -> Result<(), Exit>,
) -> Result<(), Exit> {
    let mut failed_groups = BTreeSet::new();
    let mut result = Ok(());
    for zone in list_served_zones(service).await? {
        if !failed_groups.contains(&zone.group)
            && let Err(exit) = visit(&zone.name).await
        {
            failed_groups.insert(zone.group);
            result = result.and(Err(exit));
        }
    }
    result
}

/// Returns the number of grants, if all zones can be read.
async fn warn_of_grants(
    is_meant: impl Fn(&str) -> bool,
    reason: &str,
    service: &ServiceArgs,
) -> Option<usize> {
    let mut count = 0;
    let read_zone = async |zone: &str| {
        let route = Route::zone(zone).segment("locks").field("limit", PAGE_MAX);
        let mut pager = Pager::new(route, "locks", Retry::UntilServed);
        while let Some(page) = pager.next(service).await? {
            for lock in page.rows::<LockBody>()? {
                for held in lock.holders.iter().filter(|held| is_meant(&held.user)) {
                    warn_of_grant(&lock.lock, held, zone, reason);
                    count += 1;
                }
            }
        }
        Ok(())
    };
    if let Err(exit) = visit_reachable_zones(service, read_zone).await {
        eprintln!(
            "tenure: warning: the access has ended, but locks may still be held. They cannot be listed: {exit}"
        );
        return None;
    }
    Some(count)
}

fn warn_of_grant(lock: &str, held: &HolderBody, zone: &str, reason: &str) {
    let left = held.remaining_ms.map(format_duration);
    eprintln!(
        "tenure: warning: {} still holds {} {}. To free it: tenure force-unlock {} --zone {} --fence {} --reason '{reason}'",
        terminal_safe_text(&*held.user),
        format_json_lock_name(lock),
        left.map_or_else(|| "without an end".to_owned(), |time| format!("for {time}")),
        quote(lock),
        terminal_safe_text(zone),
        held.fence
    );
}
