//! Reads the waiting claims of one zone, or of all. Only HTTP lists them.

use super::all_zones::get_when_served;
use super::http::percent_encode;
use crate::args::ServiceArgs;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::response_reader::read_body;
use serde::Deserialize;
use tenure_core::base::limits::PAGE_MAX;
use tenure_server::bodies::MeBody;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct WaitingClaim {
    pub(crate) ticket: String,
    pub(crate) position: u64,
    pub(crate) user: String,
    pub(crate) owner: String,
    pub(crate) detached: bool,
    pub(crate) trust_rule: Option<String>,
    labels: Option<String>,
    locks: Vec<String>,
}

#[derive(Deserialize)]
struct Page {
    tickets: Vec<WaitingClaim>,
    cursor: Option<String>,
}

impl WaitingClaim {
    /// Its pool or its first lock.
    pub(crate) fn describe_target(&self) -> String {
        match &self.labels {
            Some(labels) => format!("the pool {}", terminal_safe_text(labels)),
            None => format_json_lock_name(self.locks.first().map_or("", String::as_str)),
        }
    }
}

/// The zones that the user may see.
pub(crate) async fn visible_zones(service: &ServiceArgs) -> Result<Vec<String>, Exit> {
    let me: MeBody = read_body(&get_when_served(service, "/v1/me").await?)?;
    Ok(me.zones.unwrap_or_default())
}

/// Each field of `query` begins with `&`.
pub(crate) async fn visit_waiting_claims(
    service: &ServiceArgs,
    zone: &str,
    query: &str,
    mut visit: impl FnMut(WaitingClaim),
) -> Result<(), Exit> {
    let first = format!(
        "/v1/zones/{}/tickets?limit={PAGE_MAX}{query}",
        percent_encode(zone)
    );
    let mut path = first.clone();
    loop {
        let page: Page = read_body(&get_when_served(service, &path).await?)?;
        page.tickets.into_iter().for_each(&mut visit);
        let Some(cursor) = page.cursor else {
            return Ok(());
        };
        path = format!("{first}&cursor={}", percent_encode(&cursor));
    }
}
