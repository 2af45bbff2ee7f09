//! What the state does before and after the removal of a zone.

use super::config::{apply_change, world};
use super::*;
use crate::base::ids::ChangeId;
use crate::config::{Access, Change, CopyStep, GroupChange, Quota};
use crate::protocol::command::Configure;

const SHOP: ZoneId = ZoneId::new(1);

fn create_shop(world: &mut World) {
    apply_change(
        world,
        Change::Zone {
            name: "shop".into(),
            quota: Quota::default(),
        },
    );
    world.zone = world.machine.shared.zone_named("shop").unwrap().get();
}

#[test]
fn a_removed_zone_refuses_late_commands_and_its_successor_continues_its_fences() {
    let mut world = world();
    create_shop(&mut world);
    let fence = world.granted(key(1), lease("a")).fence;
    assert_eq!(world.machine.fence_if_empty(SHOP), None);
    world.execute(key(2), release("a", fence));
    assert_eq!(world.machine.fence_if_empty(SHOP), Some(fence));
    apply_change(
        &mut world,
        Change::Access {
            name: "shop".into(),
            access: Access::Draining,
        },
    );
    apply_change(&mut world, Change::RemoveZone("shop".into(), fence));
    assert_eq!(
        world.execute(key(3), lease("a")),
        Answer::Refused(Refusal::Outdated)
    );
    assert!(world.machine.zones.is_empty());
    assert_eq!(world.machine.requests_len(), 0);
    create_shop(&mut world);
    assert!(world.granted(key(1), lease("a")).fence > fence);
}

#[test]
fn a_witness_finds_no_zone_empty() {
    let witness = Machine::new().with_scope(StateScope::Witness);
    assert_eq!(witness.fence_if_empty(SHOP), None);
}

#[test]
fn a_removal_and_its_copy_need_the_fifth_level() {
    let expect = ChangeId::new(1);
    let step = CopyStep::RemoveZone(SHOP, Fence::new(1));
    for change in [
        Change::RemoveZone("shop".into(), Fence::new(1)),
        Change::Group(GroupChange::Copy { from: expect, step }),
    ] {
        let operation = Operation::Configure(Configure {
            expect,
            by: "ann".into(),
            change,
        });
        assert_eq!(operation.required_level(), Level::VERSION_0_4);
    }
}
