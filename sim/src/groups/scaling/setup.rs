//! Makes the groups and their zones, by the changes that operators and home would make.
//!
//! The changes are applied directly, and the servers start from snapshots of the result. Copying each zone
//! through the log of each group would take most of a run.

use crate::groups::GroupWorld;
use crate::groups::memory_disk::{MemoryDisk, SnapshotFile};
use crate::groups::operator::next_invite_change;
use crate::groups::servers::address_of;
use tenure_core::base::ids::{ServerGroupId, Slot, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Change, GroupChange, GroupStage, Quota, SharedConfig};
use tenure_core::machine::{Machine, RestoreTimes};

/// A group that serves its zones.
#[derive(Clone, Debug)]
pub(super) struct RunningGroup {
    pub(super) id: ServerGroupId,
    pub(super) servers: Vec<usize>,
    pub(super) zones: Vec<ZoneId>,
}

/// Returns the groups, home first.
pub(super) fn start_groups(world: &mut GroupWorld, groups: u8, zones: u16) -> Vec<RunningGroup> {
    let genesis = world.home_genesis();
    let mut home = genesis.clone();
    for number in 1..groups {
        let founders = Vec::from_iter((1..=3).map(|it| world.add_server(it)));
        home = apply_all(home, |it| {
            next_invite_change(it, number, [number + 1; 32], &founders)
        });
    }
    let home = apply_all(home, |it| next_zone(it, zones).or_else(|| next_start(it)));
    let mut all = vec![start_group(world, &genesis, &home)];
    for id in home.directory().groups().keys() {
        let genesis = home.group_genesis(*id).expect("its founders have joined");
        let next_copy =
            |it: &SharedConfig| it.next_copy_change(ClusterTime::ZERO, &home, ClusterTime::ZERO);
        let shared = apply_all(genesis.clone(), |it| next_copy(it).map(Change::Group));
        all.push(start_group(world, &genesis, &shared));
    }
    all
}

fn apply_all(
    mut shared: SharedConfig,
    next: impl Fn(&SharedConfig) -> Option<Change>,
) -> SharedConfig {
    while let Some(change) = next(&shared) {
        let last = shared.version().change;
        let changed = shared.apply(
            Slot::new(last.get() + 1),
            ClusterTime::ZERO,
            "",
            last,
            &change,
        );
        shared = changed.expect("the change is valid");
    }
    shared
}

/// The groups get their zones in turn.
fn next_zone(home: &SharedConfig, zones: u16) -> Option<Change> {
    let number = home.zones().len();
    let others = home.directory().groups().keys();
    let mut owners = [&ServerGroupId::HOME].into_iter().chain(others).cycle();
    let name = format!("zone-{number}");
    let quota = Quota::default();
    (number < usize::from(zones)).then_some(match *owners.nth(number)? {
        ServerGroupId::HOME => Change::Zone { name, quota },
        group => Change::Group(GroupChange::Zone { name, group }),
    })
}

fn next_start(home: &SharedConfig) -> Option<Change> {
    let directory = home.directory();
    let mut groups = directory.groups().keys().copied();
    let founding = groups.find(|it| directory.stage_of(*it) == GroupStage::Founding)?;
    Some(Change::Group(GroupChange::Start(founding)))
}

fn start_group(
    world: &mut GroupWorld,
    genesis: &SharedConfig,
    shared: &SharedConfig,
) -> RunningGroup {
    let directory = shared.directory();
    let zones = shared.zones().keys().copied();
    let group = RunningGroup {
        id: directory.own_group(),
        servers: genesis.members().iter().map(address_of).collect(),
        zones: zones.filter(|it| directory.owns(*it)).collect(),
    };
    let taken = world.date();
    let now = world.date();
    let empty = Machine::new().with_genesis(genesis.clone());
    let machine = empty.into_restored_group(
        shared,
        genesis,
        RestoreTimes {
            taken,
            now,
            freeze: std::time::Duration::ZERO,
        },
    );
    let snapshot = SnapshotFile::of(&mut machine.expect("the clock is right"));
    world.assign_servers(genesis);
    for server in &group.servers {
        world.servers[*server].disk = MemoryDisk::with_snapshot(snapshot.clone());
        world.power_on(*server);
    }
    group
}
