//! The servers of the cluster, and which of them leads.

use crate::context::{Context, unexpected};
use crate::document::ok;
use crate::params::requests;
use crate::problem::{Answered, Problem};
use axum::response::Response;
use schemars::JsonSchema;
use serde::Serialize;
use tenure_core::config::Config;
use tenure_core::node::input::{Admin, Ask};
use tenure_core::node::output::Reply;

requests! {
    TransferLeader { leader }
}

/// The servers of the cluster, as one of them knows them.
#[derive(JsonSchema, Serialize)]
pub(crate) struct ClusterBody<'a> {
    cluster: String,
    /// The server that answers.
    server: u64,
    leader: Option<u64>,
    /// The last slot of the log that it has applied.
    applied: u64,
    /// The digest of its state at that slot, which is the same at every server. null if the server
    /// keeps no locks.
    digest: Option<String>,
    servers: Vec<NodeBody<'a>>,
}

/// One server.
#[derive(JsonSchema, Serialize)]
pub(crate) struct NodeBody<'a> {
    id: u64,
    http: &'a str,
    client: &'a str,
    location: &'a str,
    leader: bool,
}

/// The servers of the cluster. None if `reply` is another one.
pub(crate) fn servers(config: &Config, reply: &Reply) -> Option<Response> {
    let Reply::Servers {
        nodes,
        leader,
        applied,
        digest,
    } = reply
    else {
        return None;
    };
    let members = config.members().iter();
    let servers = members
        .filter(|member| nodes.contains(&member.node))
        .map(|member| NodeBody {
            id: member.node.get(),
            http: &member.http,
            client: &member.client,
            location: &member.location,
            leader: *leader == Some(member.node),
        });
    let body = ClusterBody {
        cluster: config.cluster().to_string(),
        server: config.me().get(),
        leader: leader.map(|leader| leader.get()),
        applied: applied.get(),
        digest: config.takes_clients().then(|| format!("{digest:016x}")),
        servers: servers.collect(),
    };
    Some(ok(*applied, &body))
}

pub(crate) async fn show(context: Context, _: Box<()>) -> Answered {
    let reply = context.read(Ask::Servers).await?;
    servers(&context.config(), &reply).ok_or_else(|| unexpected(reply))
}

/// Asks another server to lead: the fittest one, unless the request names it.
pub(crate) async fn transfer_leader(context: Context, fields: Box<TransferLeader>) -> Answered {
    let to = fields.leader;
    let config = context.config();
    if to.is_some_and(|to| config.shared().member(to).is_none()) {
        return Err(Problem::bad_value("to", "expected the id of a member"));
    }
    let reply = context.read(Ask::Admin(Admin::HandOver { to })).await?;
    servers(&context.config(), &reply).ok_or_else(|| unexpected(reply))
}
