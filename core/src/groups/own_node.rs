//! The requests that the procedures send to their own node.

use super::tasks::timeout;
use super::{GroupError, OwnNode};
use crate::base::ids::ChangeId;
use crate::config::{Change, ConfigAt, GroupChange, SharedConfig};
use crate::node::input::{Admin, ClientRequest, Query};
use crate::node::output::{ConfigView, LogPoint, QueryResult, Reply, ServerList};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::Configure;
use alloc::string::ToString as _;
use core::time::Duration;

/// The error for a reply that is not the expected one.
pub(super) fn unexpected(reply: &Reply) -> GroupError {
    if let Reply::Failed(failure) = reply {
        return GroupError::Unavailable(failure.to_string());
    }
    busy()
}

pub(super) fn busy() -> GroupError {
    GroupError::Unavailable("the server is busy: try again".into())
}

/// The current configuration, which needs a majority.
pub(super) async fn read_config(node: &impl OwnNode) -> Result<ConfigAt, GroupError> {
    let reply = node.ask(ClientRequest::Read(Query::Config)).await;
    let Reply::Read(LogPoint { stamp, .. }, QueryResult::Config(ConfigView { shared, .. })) = reply
    else {
        return Err(unexpected(&reply));
    };
    Ok((*shared, stamp))
}

/// Makes a change of the directory, unless another change has followed `shared`. In both cases the caller
/// reads the configuration again.
pub async fn try_change(
    node: &impl OwnNode,
    shared: &SharedConfig,
    by: &str,
    change: GroupChange,
) -> Result<(), GroupError> {
    let configure = Admin::Configure(Configure {
        expect: shared.version().change,
        by: by.into(),
        change: Change::Group(change),
    });
    let reply = node.ask(ClientRequest::Admin(configure)).await;
    let Reply::Decided { answer, .. } = &reply else {
        return Err(unexpected(&reply));
    };
    if let Answer::Refused(refusal) = answer
        && !matches!(refusal, Refusal::ConfigMoved { .. })
    {
        if let Refusal::ConfigUnfit { why } = refusal {
            return Err(GroupError::Refused(why.to_string()));
        }
        return Err(GroupError::Unavailable(refusal.to_string()));
    }
    Ok(())
}

pub(super) async fn is_leader(node: &impl OwnNode) -> bool {
    let reply = node.ask(ClientRequest::Servers).await;
    matches!(reply, Reply::Read(_, QueryResult::Servers(ServerList { leader, .. })) if leader == Some(node.config().me()))
}

/// Waits for a change after `seen`, but not longer than `longest`, if that is given.
pub(super) async fn wait_for_change(
    node: &impl OwnNode,
    seen: ChangeId,
    longest: Option<Duration>,
) {
    match longest {
        Some(longest) => drop(timeout(node, longest, node.wait_for_change(seen)).await),
        None => node.wait_for_change(seen).await,
    }
}
