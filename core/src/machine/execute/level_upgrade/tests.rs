use crate::base::feature_level::Level;
use crate::base::ids::{Ballot, Boot, ClusterId, Epoch, Fence, NodeId};
use crate::base::time::ClusterTime;
use crate::config::{Member, SharedConfig};
use crate::entry::{Entry, EntryKind};
use crate::machine::tests::World;
use crate::machine::{LogPosition, Machine};
use crate::protocol::log_codec::{self, LevelNotice};
use alloc::vec::Vec;
use core::time::Duration;

/// A cluster of three that began by these rules.
fn cluster(level: Level) -> Machine {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    let shared = SharedConfig::genesis(ClusterId([7; 16]), [1, 2, 3].map(member).into());
    let mut machine = Machine::new().with_genesis(shared.unwrap());
    lead(&mut machine, 1, level);
    machine
}

fn lead(machine: &mut Machine, node: u64, level: Level) {
    let note = log_codec::encode_leader_start(Fence::new(1 << 20), level);
    let by = Ballot::epoch_floor(Epoch::new(1)).next_for(NodeId::new(node));
    apply(machine, &Entry::leader_start(by, ClusterTime::ZERO, &note));
}

fn apply(machine: &mut Machine, entry: &Entry) {
    machine.apply(machine.applied().next(), entry, &mut Vec::new());
}

fn apply_notice(machine: &mut Machine, notice: LevelNotice) {
    let bytes = log_codec::encode_level_notice(notice);
    assert!(
        log_codec::decode_header(&bytes).is_err(),
        "older servers pass it over"
    );
    apply(
        machine,
        &Entry::new(EntryKind::Batch, ClusterTime::ZERO, &[bytes]),
    );
}

fn report_known_level(machine: &mut Machine, node: u64, level: u16) {
    let (node, boot) = (NodeId::new(node), Boot::new(7));
    apply_notice(machine, LevelNotice::Supports { node, boot, level });
}

fn report_stored_level(machine: &mut Machine, node: u64) {
    let (node, level) = (NodeId::new(node), Level::LATEST.get());
    apply_notice(machine, LevelNotice::Stored { node, level });
}

/// The leader's next step, if that is the running start of the third server.
fn next_notice(machine: &Machine, third: u64) -> Option<LevelNotice> {
    machine.next_upgrade_step(|node, boot| node != NodeId::new(3) || boot == Boot::new(third))
}

#[test]
fn a_cluster_rises_once_all_members_know_the_level_and_have_stored_it() {
    for before in [Level::FIRST, Level::IN_TIME] {
        let mut machine = cluster(before);
        let level = Level::LATEST.get();
        report_known_level(&mut machine, 1, level);
        report_known_level(&mut machine, 2, level + 5);
        assert_eq!(
            next_notice(&machine, 7),
            None,
            "the third is of an older version"
        );
        report_known_level(&mut machine, 3, level);
        assert_eq!(next_notice(&machine, 8), None, "it may have gone back");
        assert_eq!(machine.required_superblock_level(), None);
        assert_eq!(next_notice(&machine, 7), Some(LevelNotice::Store { level }));
        apply_notice(&mut machine, LevelNotice::Store { level });
        assert_eq!(machine.required_superblock_level(), Some(Level::LATEST));
        (1..=2).for_each(|node| report_stored_level(&mut machine, node));
        assert_eq!(
            next_notice(&machine, 7),
            None,
            "the third has not stored it"
        );
        report_known_level(&mut machine, 3, level);
        assert_eq!(
            next_notice(&machine, 7),
            Some(LevelNotice::Store { level }),
            "again"
        );
        report_stored_level(&mut machine, 3);
        assert_eq!(next_notice(&machine, 7), Some(LevelNotice::Raise { level }));
        assert_eq!(machine.level(), before);
        apply_notice(&mut machine, LevelNotice::Raise { level });
        assert_eq!(
            (machine.level(), next_notice(&machine, 7)),
            (Level::LATEST, None)
        );
    }
}

#[test]
fn a_rise_to_level_2_stores_nothing() {
    let mut machine = cluster(Level::FIRST);
    (1..=3).for_each(|node| report_known_level(&mut machine, node, if node == 3 { 2 } else { 3 }));
    assert_eq!(
        next_notice(&machine, 7),
        Some(LevelNotice::Raise { level: 2 })
    );
    apply_notice(&mut machine, LevelNotice::Raise { level: 2 });
    assert_eq!(
        (
            machine.required_superblock_level(),
            next_notice(&machine, 7)
        ),
        (None, None)
    );
}

#[test]
fn an_unknown_level_is_noticed_in_a_rise_and_in_a_founding() {
    let level = Level::LATEST.get() + 1;
    let mut note = log_codec::encode_leader_start(Fence::new(1 << 20), Level::LATEST).to_vec();
    *note.last_mut().unwrap() += 1;
    let by = Ballot::epoch_floor(Epoch::new(1)).next_for(NodeId::new(2));
    let start = Entry::leader_start(by, ClusterTime::ZERO, &note.into());
    let mut machine = cluster(Level::LATEST);
    apply(&mut machine, &start);
    apply_notice(&mut machine, LevelNotice::Store { level });
    assert_eq!(machine.unknown_level(), None, "a newer server only leads");
    apply_notice(&mut machine, LevelNotice::Raise { level });
    assert_eq!(machine.unknown_level(), Some(level));
    let mut founded = Machine::new();
    apply(&mut founded, &start);
    assert_eq!(founded.unknown_level(), Some(level));
}

/// The count is part of snapshots, which servers of both versions must write alike.
#[test]
fn the_note_of_a_newer_leader_is_counted_as_the_older_program_does() {
    for (level, count) in [(Level::FIRST, 2), (Level::IN_TIME, 1), (Level::LATEST, 0)] {
        let mut machine = cluster(level);
        lead(&mut machine, 2, Level::IN_TIME);
        lead(&mut machine, 3, Level::LATEST);
        assert_eq!(machine.unreadable_commands(), count, "{level:?}");
    }
}

#[test]
fn a_cluster_that_is_founded_again_repeats_no_session() {
    let first_session = |micros: u64, level| {
        let floor = Fence::floor_at(Duration::from_micros(1_800_000_000_000_000 + micros));
        let mut machine = Machine::new();
        machine.on_leader_start_note(&log_codec::encode_leader_start(floor, level));
        machine.session_id_for_position(LogPosition::first_after(machine.applied()))
    };
    let ids = [0, 1, 999_999, 1_000_000].map(|micros| first_session(micros, Level::LATEST));
    assert!(ids.is_sorted_by(|one, next| one < next), "{ids:?}");
    assert_eq!(first_session(1, Level::IN_TIME).get(), 1 << 12);
}

#[test]
fn only_a_restored_cluster_succeeds_another() {
    let (old, other) = (ClusterId([7; 16]), ClusterId([8; 16]));
    let (new, twin) = (old.successor([1; 8]), old.successor([2; 8]));
    assert!(new.succeeds(old) && twin.succeeds(old) && new != twin);
    for (one, earlier) in [(old, new), (new, new), (new, twin), (new, other)] {
        assert!(!one.succeeds(earlier), "{one} {earlier}");
    }
    // Servers of all later versions must agree on this.
    assert_eq!(alloc::format!("{new}"), "0101010101010101a400183049de4f24");
}

#[test]
fn what_was_said_under_an_earlier_leader_does_not_count() {
    let mut machine = cluster(Level::FIRST);
    (1..=3).for_each(|node| report_known_level(&mut machine, node, Level::LATEST.get()));
    lead(&mut machine, 2, Level::LATEST);
    assert_eq!(
        next_notice(&machine, 7),
        None,
        "a server may have gone back to its older version"
    );
    assert_eq!(
        machine.level(),
        Level::FIRST,
        "only the first leader's note says where it begins"
    );
}

#[test]
fn a_cluster_begins_at_the_level_of_its_first_leader() {
    assert_eq!(cluster(Level::LATEST).level(), Level::LATEST);
    assert_eq!(cluster(Level::FIRST).level(), Level::FIRST);
    assert_eq!(World::new().machine.level(), Level::LATEST);
}

#[test]
fn an_upgrade_does_not_turn_the_tunnel_on() {
    for level in [Level::VERSION_0_4, Level::VERSION_0_5] {
        let mut machine = cluster(level);
        apply_notice(&mut machine, LevelNotice::Raise { level: 6 });
        lead(&mut machine, 2, Level::VERSION_0_5);
        let is_on = machine
            .shared_config()
            .allows_tunnel(machine.was_founded_with_tunnel());
        assert_eq!(is_on, level == Level::VERSION_0_5);
    }
}
