//! Zones: their limits, and what their clients may begin.

use crate::context::Context;
use crate::handlers::config::change::reject_other_fields;
use crate::request::params::requests;
use crate::response::problem::HandlerResult;
use tenure_core::config::{Change, Quota, SharedConfig};

requests! {
    ZoneParams { locks, tickets, sessions, state, rate, by }
}

/// Creates a zone or changes its quota. With `state` or `rate` alone it restricts what the zone may
/// begin.
pub(crate) async fn put(context: Context, fields: Box<ZoneParams>) -> HandlerResult {
    let name = context.path_name()?;
    let (state, rate) = (fields.state, fields.rate);
    let [locks, tickets, sessions] = [fields.locks, fields.tickets, fields.sessions];
    let has_quota = [locks, tickets, sessions].iter().any(Option::is_some);
    if state.is_some() {
        reject_other_fields("state", &[has_quota, rate.is_some()])?;
    }
    if rate.is_some() {
        reject_other_fields("rate", &[has_quota])?;
    }
    let change = |shared: &SharedConfig| {
        if let Some(access) = state {
            return Ok(Change::Access { name, access });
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
    context.change_and_respond(fields.by, change).await
}
