//! Finds out that this server's group was replaced or forgotten (`config/groups/standing.rs`).

use super::link::{Link, PROBE_TIMEOUT, invalid_answer};
use super::tasks::{TaskSet, timeout};
use super::{GroupError, Network};
use crate::base::ids::{ClusterId, ServerGroupId};
use crate::config::{GroupStanding, SharedConfig};
use crate::wire::groups::{GroupMessage, GroupReply};
use alloc::string::String;

/// The proof that a server must stop for good.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "group {witness} knows that this server's group was forgotten, or replaced by a restored one"
)]
pub struct Superseded {
    witness: String,
}

impl Superseded {
    pub(super) fn according_to(witness: &str) -> Self {
        Self {
            witness: witness.into(),
        }
    }
}

/// What a server of another group has said.
pub(super) struct Inquiry {
    pub(super) cluster: ClusterId,
    pub(super) level: u16,
    pub(super) standing: GroupStanding,
}

/// Asks the group `id` what it knows of this one.
pub(super) async fn inquire(
    network: &impl Network,
    shared: &SharedConfig,
    id: ServerGroupId,
) -> Result<Inquiry, GroupError> {
    let message = GroupMessage::Inquire(shared.directory().own_group());
    let link = Link::to_group(network, shared, id).in_turn();
    let (http, reply) = link.call(message).await?;
    let GroupReply::Standing {
        cluster,
        level,
        standing,
    } = reply
    else {
        return Err(invalid_answer(&http));
    };
    Ok(Inquiry {
        cluster,
        level,
        standing,
    })
}

/// Asks all other groups whether the group of `shared` may still serve, for at most two seconds. An answer
/// of home ends that early.
pub async fn check_standing(
    network: &impl Network,
    shared: &SharedConfig,
) -> Result<(), Superseded> {
    let directory = shared.directory();
    let mut inquiries = TaskSet::new();
    for id in directory.groups().keys() {
        if *id != directory.own_group() && directory.is_running(*id) {
            inquiries.insert(*id, inquire(network, shared, *id));
        }
    }
    let verdict = async {
        while !inquiries.is_empty() {
            let (id, Ok(answer)) = inquiries.next().await else {
                continue;
            };
            if shared.is_superseded_by(answer.standing) {
                return Err(Superseded::according_to(directory.name_of(id)));
            }
            if id == ServerGroupId::HOME {
                break;
            }
        }
        Ok(())
    };
    timeout(network, PROBE_TIMEOUT, verdict)
        .await
        .unwrap_or(Ok(()))
}
