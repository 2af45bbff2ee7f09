//! Each procedure on its own, with all paths but one blocked. The simulator runs them together.

use super::link::Link;
use super::*;
use crate::base::ids::NodeId;
use crate::config::{Change, GroupChange, GroupStage, Quota, ServerChange, SharedConfig};
use crate::wire::groups::GroupMessage;
use alloc::format;
use alloc::rc::Rc;
use alloc::string::ToString as _;
use alloc::vec::Vec;
use fake_network::{Fault, World};

mod fake_network;
mod links;
mod moves;
mod restore_conflicts;
mod stopped_groups;

const HOME_CLUSTER: ClusterId = ClusterId([7; 16]);
const PERTH: ServerGroupId = ServerGroupId::new(1);
const OSLO: ServerGroupId = ServerGroupId::new(2);

fn member(group: &str, node: u64) -> Member {
    let address = format!("{group}{node}");
    Member {
        node: NodeId::new(node),
        peer: address.clone(),
        http: address,
        ..Member::default()
    }
}

/// Returns the first configuration of a group of two, whose servers wait.
fn invite(world: &World, name: &str, id: ServerGroupId) -> SharedConfig {
    let home = world.server("home1");
    let secret_hash = [id.get() as u8; 32];
    home.change_groups(GroupChange::Invite {
        name: name.into(),
        secret_hash,
        count: 2,
        ttl_ms: 1000,
    });
    for member in [1, 2].map(|node| member(name, node)) {
        home.change_groups(GroupChange::Join {
            secret_hash,
            member,
        });
    }
    home.shared().group_genesis(id).unwrap()
}

/// Starts a group with a zone of the same name.
fn add_group(world: &Rc<World>, name: &str, group: ServerGroupId) {
    world.start_group(&invite(world, name, group));
    let name = name.into();
    world
        .server("home1")
        .change_groups(GroupChange::Zone { name, group });
    world.run_seconds(4);
}

/// The servers `home1` to `home3`, `perth1` and `perth2`.
fn home_and_perth() -> Rc<World> {
    let world = Rc::new(World::default());
    let members = Vec::from([1, 2, 3].map(|node| member("home", node)));
    world.start_group(&SharedConfig::genesis(HOME_CLUSTER, members).unwrap());
    add_group(&world, "perth", PERTH);
    world
}

fn add_zone(world: &World, name: &str) {
    world.server("home1").change(&Change::Zone {
        name: name.into(),
        quota: Quota::default(),
    });
}

#[track_caller]
fn assert_refused<T: core::fmt::Debug>(result: Result<T, GroupError>, reason: &str) {
    let error = result.unwrap_err();
    assert!(
        matches!(&error, GroupError::Refused(it) if it.contains(reason)),
        "{error:?}"
    );
}
