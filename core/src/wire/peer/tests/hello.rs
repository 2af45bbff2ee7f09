//! Which servers are admitted.

use super::super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, Slot};
use crate::base::time::ClusterTime;
use crate::config::bootstrap::{Bootstrap, BootstrapMessage, BootstrapStage, Founders};
use crate::config::{Change, Config, ConfigVersion, Member, Role};
use alloc::vec;

fn config(cluster: u8, me: u64, nodes: &[u64]) -> Config {
    let member = |node: &u64| Member {
        node: NodeId::new(*node),
        ..Member::default()
    };
    let members = nodes.iter().map(member).collect();
    Config::new(ClusterId([cluster; 16]), NodeId::new(me), members).unwrap()
}

fn handshake(me: u64) -> PeerHandshake {
    let config = config(7, me, &[1, 2, 3]);
    PeerHandshake::new(config, Incarnation::new(100 + me), Boot::new(5))
}

const fn config_version(change: u64, hash: u64) -> ConfigVersion {
    ConfigVersion {
        change: ChangeId::new(change),
        hash,
    }
}

fn hello() -> Hello {
    handshake(2).hello(NodeId::new(1))
}

/// All answers to a hello, for the golden file.
pub(super) fn samples() -> Vec<(&'static str, FrameBody)> {
    let node = NodeId::new(2);
    let refusals = [
        (
            "refused_version",
            HelloRefusal::Version {
                expected: 1,
                found: 2,
            },
        ),
        (
            "refused_cluster",
            HelloRefusal::Cluster {
                expected: ClusterId([7; 16]),
                found: ClusterId([8; 16]),
            },
        ),
        ("refused_member", HelloRefusal::UnknownMember { node }),
        (
            "refused_not_me",
            HelloRefusal::NotMe {
                expected: NodeId::new(1),
                found: NodeId::new(3),
            },
        ),
        (
            "refused_incarnation",
            HelloRefusal::Incarnation {
                node,
                expected: Incarnation::new(102),
                found: Incarnation::new(9),
            },
        ),
        (
            "refused_boot",
            HelloRefusal::OldBoot {
                node,
                expected: Boot::new(6),
                found: Boot::new(5),
            },
        ),
        (
            "refused_forked",
            HelloRefusal::Forked {
                expected: config_version(9, 10),
                found: config_version(300, 11),
            },
        ),
        ("refused_removed", HelloRefusal::Removed { node }),
        ("refused_not_approved", HelloRefusal::NotApproved { node }),
        ("refused_stands", HelloRefusal::Stands { node }),
    ];
    let refusals = refusals.map(|(name, refusal)| (name, FrameBody::Refused(refusal)));
    let mut samples = vec![("hello", FrameBody::Hello(changed(|hello| hello.level = 0)))];
    samples.extend(refusals);
    samples.extend(founding_samples());
    samples
}

/// The messages of a founding. The hash in a list depends on the list's content, but its position
/// does not.
fn founding_samples() -> [(&'static str, FrameBody); 3] {
    let pairs = [(1, 0x1122), (2, 0x3344), (3, 0x5566)];
    let pair = |(node, incarnation)| (NodeId::new(node), Incarnation::new(incarnation));
    let founders = Founders::try_from(pairs.map(pair).to_vec()).unwrap();
    let message = BootstrapMessage {
        list: 0x0123_4567_89ab_cdef,
        ..founder()
    };
    let stages = [
        ("founding_alone", BootstrapStage::Alone),
        ("founding_agreed", BootstrapStage::Agreed(founders)),
        (
            "founding_founded",
            BootstrapStage::Founded(Incarnation::new(0x3344)),
        ),
    ];
    stages.map(|(name, stage)| {
        let message = message.clone();
        (
            name,
            FrameBody::Bootstrap(BootstrapMessage { stage, ..message }),
        )
    })
}

/// What server 2 sends when it wants to found the cluster with servers 1 and 3.
fn founder() -> BootstrapMessage {
    let bootstrap =
        Bootstrap::start_or_resume(config(7, 2, &[1, 2, 3]), None, Incarnation::new(102));
    bootstrap.unwrap().message_for(NodeId::new(1))
}

#[test]
fn a_cluster_that_stands_lets_only_those_found_it_that_it_began_with() {
    let node = NodeId::new(2);
    let mut local = handshake(1);
    let stands = HelloRefusal::Stands { node };
    assert_eq!(local.answer_bootstrap_message(&founder()), Err(stands));
    let (expected, found) = (Incarnation::new(102), Incarnation::new(103));
    local.restore_incarnation(node, expected, Boot::new(0));
    let answer = local.answer_bootstrap_message(&founder()).unwrap();
    assert_eq!(answer.stage, BootstrapStage::Founded(expected));
    assert_eq!(
        (answer.node, answer.incarnation),
        (NodeId::new(1), Incarnation::new(101))
    );
    let wiped = BootstrapMessage {
        incarnation: found,
        ..founder()
    };
    let refusal = HelloRefusal::Incarnation {
        node,
        expected,
        found,
    };
    assert_eq!(local.answer_bootstrap_message(&wiped), Err(refusal));
    local.set_config(config_after_changes(&[Change::Remove { node }]));
    assert_eq!(
        local.answer_bootstrap_message(&founder()),
        Ok(answer),
        "it leaves, and is told so by the log"
    );
    let strange = BootstrapMessage {
        cluster: ClusterId([8; 16]),
        ..founder()
    };
    let refused = local.answer_bootstrap_message(&strange);
    assert!(matches!(refused, Err(HelloRefusal::Cluster { .. })));
}

#[test]
fn founders_out_of_order_are_no_frame() {
    let (_, body) = samples()
        .into_iter()
        .find(|(name, _)| *name == "founding_agreed")
        .unwrap();
    let mut frame = super::bytes_of(&body).to_vec();
    let at = frame
        .windows(3)
        .position(|three| three == [1, 0xa2, 0x22])
        .unwrap();
    frame[at] = 2;
    super::fix_crc(&mut frame);
    assert_eq!(parse(&frame.into()), Err(FrameError::Head));
}

#[test]
fn a_member_comes_in_and_comes_in_again() {
    let mut local = handshake(1);
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    let restarted = Hello {
        boot: Boot::new(6),
        ..hello()
    };
    assert_eq!(local.admit_peer(&restarted), Ok(()));
}

#[test]
fn the_level_of_a_hello_stands_in_the_header_and_changes_nothing_else() {
    let frame = |level| super::bytes_of(&FrameBody::Hello(Hello { level, ..hello() }));
    let (without, with) = (frame(0), frame(3));
    assert_eq!(with[12..16], [3, 0, 0, 0]);
    assert_eq!(
        (&with[8..12], &with[16..]),
        (&without[8..12], &without[16..])
    );
    let Frame { header, body } = parse(&with).unwrap();
    assert_eq!(header, parse(&without).unwrap().header);
    assert!(matches!(body, FrameBody::Hello(Hello { level: 3, .. })));
}

#[test]
fn a_server_that_has_stored_a_level_refuses_peers_that_do_not_know_it() {
    let (mut local, older) = (handshake(1), changed(|hello| hello.level = 0));
    assert_eq!(local.admit_peer(&older), Ok(()));
    local.set_min_peer_level(Level::SENDER_TIME);
    let (expected, found) = (3, 2);
    let refusal = HelloRefusal::Version { expected, found };
    assert_eq!(local.admit_peer(&older), Err(refusal));
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    assert_eq!(local.admit_peer(&changed(|hello| hello.level += 1)), Ok(()));
}

fn changed(change: impl Fn(&mut Hello)) -> Hello {
    let mut hello = hello();
    change(&mut hello);
    hello
}

#[test]
fn the_hello_of_a_foreign_server_is_refused_with_a_reason() {
    let node = NodeId::new;
    let (ours, others) = (ClusterId([7; 16]), ClusterId([8; 16]));
    let cases = [
        (
            changed(|hello| hello.version = 2),
            HelloRefusal::Version {
                expected: 1,
                found: 2,
            },
        ),
        (
            changed(|hello| hello.cluster = others),
            HelloRefusal::Cluster {
                expected: ours,
                found: others,
            },
        ),
        (
            changed(|hello| hello.node = node(4)),
            HelloRefusal::UnknownMember { node: node(4) },
        ),
        (
            changed(|hello| hello.node = node(1)),
            HelloRefusal::UnknownMember { node: node(1) },
        ),
        (
            changed(|hello| hello.to = node(3)),
            HelloRefusal::NotMe {
                expected: node(1),
                found: node(3),
            },
        ),
    ];
    for (hello, refusal) in cases {
        assert_eq!(handshake(1).admit_peer(&hello), Err(refusal));
    }
}

/// What server 1 knows after one change at slot `at`.
fn config_after_change(at: u64, location: &str) -> Config {
    let config = config(7, 1, &[1, 2, 3]);
    let moved = Member {
        location: location.into(),
        ..config.members()[2].clone()
    };
    let change = Change::Member(moved);
    let shared = config.shared();
    let expect = shared.version().change;
    let next = shared.apply(Slot::new(at), ClusterTime::ZERO, "", expect, &change);
    Config::from_shared(NodeId::new(1), next.unwrap()).unwrap()
}

#[test]
fn a_fork_is_refused() {
    let mut local = handshake(1);
    local.set_config(config_after_change(9, "here"));
    let (expected, found) = (
        config_after_change(9, "here").shared().version(),
        config_after_change(9, "there").shared().version(),
    );
    let forked = changed(|hello| hello.config_version = found);
    let refusal = HelloRefusal::Forked { expected, found };
    assert_eq!(local.admit_peer(&forked), Err(refusal));
}

#[test]
fn one_that_is_behind_or_ahead_comes_in() {
    let mut local = handshake(1);
    let ahead =
        changed(|hello| hello.config_version = config_after_change(9, "here").shared().version());
    assert_eq!(local.admit_peer(&ahead), Ok(()));
    local.set_config(config_after_change(9, "here"));
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    assert_eq!(local.admit_peer(&ahead), Ok(()));
}

/// Server 1's view of the cluster after these changes, one in each slot.
fn config_after_changes(changes: &[Change]) -> Config {
    let mut shared = config(7, 1, &[1, 2, 3]).shared().clone();
    for (slot, change) in (10..).zip(changes) {
        let expect = shared.version().change;
        let next = shared.apply(Slot::new(slot), ClusterTime::ZERO, "", expect, change);
        shared = next.unwrap();
    }
    Config::from_shared(NodeId::new(1), shared).unwrap()
}

fn joining(role: Role) -> Change {
    Change::Add(Member {
        node: NodeId::new(4),
        role,
        ..Member::default()
    })
}

#[test]
fn one_that_was_a_member_hears_that_it_is_not_any_more() {
    let node = NodeId::new(4);
    let gone = config_after_changes(&[joining(Role::Observer), Change::Remove { node }]);
    let mut local = handshake(1);
    local.set_config(gone);
    let four = changed(|hello| hello.node = node);
    assert_eq!(local.admit_peer(&four), Err(HelloRefusal::Removed { node }));
    // No server ever had this number.
    let node = NodeId::new(5);
    let five = changed(|hello| hello.node = node);
    assert_eq!(
        local.admit_peer(&five),
        Err(HelloRefusal::UnknownMember { node })
    );
}

#[test]
fn a_joining_server_connects_once_it_is_admitted() {
    let node = NodeId::new(4);
    let secret_hash = [5; 32];
    let invite = Change::Invite {
        secret_hash,
        role: Role::Voter,
        approve: true,
        ttl_ms: 1000,
    };
    let Change::Add(member) = joining(Role::Observer) else {
        unreachable!("it adds")
    };
    let changes = [
        invite,
        Change::Join {
            secret_hash,
            member,
        },
    ];
    let mut local = handshake(1);
    local.set_config(config_after_changes(&changes));
    let four = changed(|hello| hello.node = node);
    assert_eq!(
        local.admit_peer(&four),
        Err(HelloRefusal::NotApproved { node })
    );
    // It may have been admitted since then, by a change that only it knows of.
    let later = changed(|hello| {
        (hello.node, hello.config_version) =
            (node, config_after_change(99, "here").shared().version())
    });
    assert_eq!(local.admit_peer(&later), Ok(()));
    let [invite, join] = changes;
    local.set_config(config_after_changes(&[
        invite,
        join,
        Change::Approve { node },
    ]));
    assert_eq!(local.admit_peer(&four), Ok(()));
}

#[test]
fn a_server_that_was_away_admits_a_member_that_only_the_others_know() {
    let mut local = handshake(1);
    let newer = config_after_changes(&[joining(Role::Voter)])
        .shared()
        .version();
    let four = |incarnation| {
        changed(|hello| {
            hello.node = NodeId::new(4);
            hello.config_version = newer;
            hello.incarnation = Incarnation::new(incarnation);
        })
    };
    assert_eq!(local.admit_peer(&four(4)), Ok(()));
    // Nothing about it is stored before it is known that there is such a member.
    assert_eq!(local.admit_peer(&four(5)), Ok(()));
    local.set_config(config_after_changes(&[joining(Role::Voter)]));
    assert_eq!(local.admit_peer(&four(5)), Ok(()));
    let refused = local.admit_peer(&four(4));
    assert!(
        matches!(refused, Err(HelloRefusal::Incarnation { .. })),
        "{refused:?}"
    );
}

#[test]
fn a_second_server_is_called_so_even_if_its_list_differs() {
    let mut local = handshake(1);
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    let mut second = changed(|hello| hello.config_version = config_version(0, 11));
    second.incarnation = Incarnation::new(9);
    let refused = local.admit_peer(&second);
    assert!(
        matches!(refused, Err(HelloRefusal::Incarnation { .. })),
        "{refused:?}"
    );
}

#[test]
fn lists_that_differ_are_a_fork_from_the_start() {
    let mut local = handshake(1);
    let other = config(7, 2, &[1, 2]);
    let found = other.shared().version();
    let stranger = changed(|hello| hello.config_version = found);
    let expected = config(7, 1, &[1, 2, 3]).shared().version();
    let refusal = HelloRefusal::Forked { expected, found };
    assert_eq!(local.admit_peer(&stranger), Err(refusal));
}

#[test]
fn nothing_of_a_foreign_server_is_remembered() {
    let mut local = handshake(1);
    let stranger = changed(|hello| {
        hello.cluster = ClusterId([8; 16]);
        hello.incarnation = Incarnation::new(9);
    });
    assert!(local.admit_peer(&stranger).is_err());
    assert_eq!(local.admit_peer(&hello()), Ok(()));
}

#[test]
fn two_data_directories_with_one_number_never_both_come_in() {
    let mut local = handshake(1);
    local.restore_incarnation(NodeId::new(2), Incarnation::new(55), Boot::new(1));
    let refusal = HelloRefusal::Incarnation {
        node: NodeId::new(2),
        expected: Incarnation::new(55),
        found: Incarnation::new(102),
    };
    assert_eq!(local.admit_peer(&hello()), Err(refusal));
}

#[test]
fn an_earlier_start_stays_outside_once_a_later_one_was_heard() {
    let mut local = handshake(1);
    assert_eq!(local.admit_peer(&hello()), Ok(()));
    let earlier = Hello {
        boot: Boot::new(4),
        ..hello()
    };
    let refusal = HelloRefusal::OldBoot {
        node: NodeId::new(2),
        expected: Boot::new(5),
        found: Boot::new(4),
    };
    assert_eq!(local.admit_peer(&earlier), Err(refusal));
}

#[test]
fn a_frame_of_another_sender_is_not_taken_for_the_links() {
    let expected = hello().header();
    assert_eq!(hello().check_header(&expected), Ok(()));
    let others = [
        FrameHeader {
            group: GroupId::new(1),
            ..expected
        },
        FrameHeader {
            cluster: 1,
            ..expected
        },
        FrameHeader {
            epoch: Epoch::new(2),
            ..expected
        },
        FrameHeader {
            from: NodeId::new(3),
            ..expected
        },
        FrameHeader {
            incarnation: Incarnation::new(1),
            ..expected
        },
        FrameHeader {
            boot: Boot::new(4),
            ..expected
        },
    ];
    for found in others {
        assert_eq!(
            hello().check_header(&found),
            Err(FrameError::Sender { expected, found })
        );
    }
}

#[test]
fn a_data_directory_that_was_let_in_once_is_known_at_the_next_start() {
    let mut before = handshake(1);
    assert_eq!(before.admit_peer(&hello()), Ok(()));
    let mut local = handshake(1);
    for (node, incarnation) in before.incarnations() {
        local.restore_incarnation(node, incarnation, Boot::new(0));
    }
    // Also if the configuration changes in the meantime.
    local.set_config(config(7, 1, &[1, 2, 3]));
    let emptied = changed(|hello| hello.incarnation = Incarnation::new(9));
    let refused = local.admit_peer(&emptied);
    assert!(
        matches!(refused, Err(HelloRefusal::Incarnation { .. })),
        "{refused:?}"
    );
    assert_eq!(local.admit_peer(&hello()), Ok(()));
}
