//! The document that the webhook posts (`docs/operate/webhook.md`).

use crate::notify::server_state::{ServerState, Stage};
use serde::Serialize;
use std::time::Duration;
use tenure_core::config::Member;
use tenure_rt::clock;

const QUORUM_ONLY: &str = "this is a quorum-only server, which serves no clients";

/// A message without its number.
#[derive(Debug, Eq, PartialEq, Serialize)]
pub(super) struct WebhookBody {
    cluster: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    member: u64,
    addresses: Addresses,
    location: String,
    ready: bool,
    reason: Option<String>,
    zones: Vec<Zone>,
    every_ms: u64,
    /// A text, because JavaScript would round the number.
    incarnation: String,
    boot: u64,
}

#[derive(Debug, Eq, PartialEq, Serialize)]
struct Addresses {
    http: String,
    client: String,
    peer: String,
}

#[derive(Debug, Eq, PartialEq, Serialize)]
struct Zone {
    name: String,
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
}

#[derive(Serialize)]
struct NumberedBody<'b> {
    #[serde(flatten)]
    body: &'b WebhookBody,
    sequence: u64,
}

impl WebhookBody {
    /// None until the server has opened its data. The addresses of `own` count if the
    /// configuration does not have this server.
    pub(super) fn from_state(state: &ServerState, own: &Member, every: Duration) -> Option<Self> {
        let (config, incarnation, boot) = state.identity()?;
        let shared = config.shared();
        let member = shared.member(config.me()).unwrap_or(own);
        let reason = match config.takes_clients() || state.stage() == Stage::Stopping {
            true => state.unready_reason(),
            false => Some(QUORUM_ONLY),
        };
        let directory = shared.directory();
        let name_of = |group| (!directory.is_empty()).then(|| directory.name_of(group).to_owned());
        let zones = shared.zones().iter().map(|(id, zone)| Zone {
            name: zone.name.clone(),
            state: shared.access(*id).name(),
            group: name_of(directory.owner_of(*id)),
        });
        Some(Self {
            cluster: config.cluster().to_string(),
            group: name_of(directory.own_group()),
            member: config.me().get(),
            addresses: Addresses {
                http: member.http.clone(),
                client: member.client.clone(),
                peer: member.peer.clone(),
            },
            location: member.location.clone(),
            ready: reason.is_none(),
            reason: reason.map(str::to_owned),
            zones: zones.collect(),
            every_ms: clock::millis(every),
            incarnation: incarnation.to_string(),
            boot: boot.get(),
        })
    }

    /// The message with this number.
    pub(super) fn to_json(&self, sequence: u64) -> String {
        let numbered = NumberedBody {
            body: self,
            sequence,
        };
        serde_json::to_string(&numbered).expect("texts and numbers are JSON")
    }
}
