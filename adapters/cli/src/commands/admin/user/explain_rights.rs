//! `explain --as`: whether the rights of a user allow a claim.
//!
//! The command reads the rules, and applies the function by which the servers decide. So the servers
//! need no request in which one user acts as another.

use crate::args::AcquireArgs;
use crate::connect::http;
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use serde_json::json;
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Enforcement, Right, Rights, Rule, UserQuota, Verb};
use tenure_core::node::output::{DeniedTarget, Forbidden};
use tenure_core::protocol::key::parse_pattern;
use tenure_core::wire::codes;
use tenure_server::bodies::UsersBody;

/// Stands for the zone of the claim: the list of users names zones, and has no numbers.
const ZONE: ZoneId = ZoneId::new(0);

pub(crate) async fn explain(user: &str, args: &AcquireArgs) -> Result<(), Exit> {
    let claim = &args.claim;
    let zone = &args.view.service.settled_zone().await;
    let users: UsersBody = http::get(&args.view.service, "/v1/users").await?;
    let mut zones = vec![zone.to_owned()];
    let rights = read_rights(&users, &mut zones).ok_or_else(|| {
        let message = "the servers have permissions that this program does not know: upgrade it to their version";
        Exit::refused(message)
    })?;
    let reach = rights.permitted_locks(user, Verb::Lock, Some(ZONE));
    let own_mode = claim.and.iter().map(|part| &part.key);
    let mut locks = Vec::new();
    for key in claim.names.iter().chain(own_mode).chain(&claim.or) {
        match claim.overlap {
            true => locks.extend(key.each_pair().map_err(Exit::usage)?),
            false => locks.push(key.clone()),
        }
    }
    if let Some(pairs) = &claim.limits {
        locks.push(pairs.limited(claim.limit_permits).map_err(Exit::usage)?);
    }
    let missing = locks.iter().find(|lock| {
        !reach.contains(lock.as_bytes()) || lock.is_private_for(user, &rights, &reach)
    });
    let forbidden = missing.map(|lock| Forbidden {
        user: user.to_owned(),
        verb: Verb::Lock,
        target: DeniedTarget::Lock(lock.clone()),
        zone: zone.to_owned(),
        likely_zones: Vec::new(),
    });
    let name_of = |id: ZoneId| zones.get(usize::try_from(id.get()).ok()?);
    let forbidden =
        forbidden.map(|forbidden| forbidden.with_likely_zones(&rights, Some(ZONE), name_of));
    let (is_refused, detail) = match (forbidden, &*users.rights) {
        (None, _) => (false, format!("The permissions of {user} allow the claim.")),
        (Some(no), "on") => (true, no.to_string()),
        (Some(no), mode) => (
            false,
            format!("The claim is allowed only because of rights={mode}: {no}"),
        ),
    };
    match args.view.output {
        OutputFormat::Json => {
            let would = if is_refused { "fail" } else { "allow" };
            let code = is_refused.then_some(codes::FORBIDDEN.name);
            print::print_line(json!({ "would": would, "code": code, "detail": detail }))?;
        }
        OutputFormat::Table if is_refused => {}
        OutputFormat::Table => print::print_line(&detail)?,
    }
    if is_refused {
        let message = format!("it would be refused: {detail}");
        return Err(Exit::new(Code::NotPermitted, message));
    }
    Ok(())
}

/// The rules in the list of users. The number of a zone is its index in `zones`, which gets the new names.
fn read_rights(users: &UsersBody, zones: &mut Vec<String>) -> Option<Rights> {
    let mut rules = Vec::new();
    for user in &users.users {
        for right in &user.rights {
            let zone = right.zone.to_string();
            if !zones.contains(&zone) {
                zones.push(zone.clone());
            }
            let index = zones.iter().position(|known| *known == zone)?;
            let right = Right {
                verb: Verb::named(&right.verb)?,
                locks: parse_pattern(&right.locks).ok()?,
                zone: (zone != "*").then_some(ZoneId::new(index.try_into().ok()?)),
                quota: UserQuota {
                    locks: right.max_locks,
                    rate: right.rate,
                },
            };
            let user = user.user.to_string();
            rules.push(Rule { user, right });
        }
    }
    // Only the log changes `Rights`, so this decodes them.
    let rights = json!({ "enforcement": Enforcement::On, "rules": rules, "keys": [] });
    serde_json::from_value(rights).ok()
}
