//! The servers of the cluster, and which of them leads.

use crate::context::{Context, reply_to_problem};
use crate::handlers::config::role_name;
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem};
use std::borrow::Cow;
use tenure_core::base::ids::NodeId;
use tenure_core::config::{Config, Member, Role};
use tenure_core::node::input::{Admin, ClientRequest};
use tenure_core::node::output::{QueryResult, Reply, ServerList};

requests! {
    TransferLeader { leader }
}

documents! {
    /// The servers of the cluster, as one of them knows them.
    pub struct ClusterBody<'a> {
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
    pub struct NodeBody<'a> of(member: &'a Member, leader: Option<NodeId>) {
        id: u64 = member.node.get(),
        http: Cow<'a, str> = Cow::from(&*member.http),
        client: Cow<'a, str> = Cow::from(&*member.client),
        location: Cow<'a, str> = Cow::from(&*member.location),
        /// If it is no full voter: `observer`, or `quorum-only`, which takes no clients.
        role?: Option<Cow<'static, str>> = (member.role != Role::Voter).then(|| role_name(member.role).into()),
        leader: bool = leader == Some(member.node),
    }
}

/// The node's reply about the servers, as a document.
pub(crate) fn servers_response(config: &Config, reply: Reply) -> HandlerResult {
    let Reply::Read(
        point,
        QueryResult::Servers(ServerList {
            nodes,
            leader,
            digest,
        }),
    ) = reply
    else {
        return Err(reply_to_problem(reply));
    };
    let members = config.members().iter();
    let servers = members.filter(|member| nodes.contains(&member.node));
    let servers = servers.map(|member| NodeBody::of(member, leader));
    let body = ClusterBody {
        cluster: config.cluster().to_string(),
        server: config.me().get(),
        leader: leader.map(|leader| leader.get()),
        applied: point.slot.get(),
        digest: config.takes_clients().then(|| format!("{digest:016x}")),
        servers: servers.collect(),
    };
    Ok(json_ok_at_slot(point.slot, &body))
}

pub(crate) async fn show(context: Context, _: Box<()>) -> HandlerResult {
    let reply = context.query_node(ClientRequest::Servers).await?;
    servers_response(&context.config(), reply)
}

/// Asks another server to lead: the fittest one, unless the request names it.
pub(crate) async fn transfer_leader(
    context: Context,
    fields: Box<TransferLeader>,
) -> HandlerResult {
    let to = fields.leader;
    let config = context.config();
    if to.is_some_and(|to| config.shared().member(to).is_none()) {
        return Err(Problem::bad_value("to", "expected the id of a member"));
    }
    let reply = context
        .query_node(ClientRequest::Admin(Admin::HandOver { to }))
        .await?;
    servers_response(&context.config(), reply)
}
