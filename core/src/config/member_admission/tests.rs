use super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{ClusterId, Slot};
use crate::base::limits::CONFIG_HISTORY_MAX;
use crate::config::{Member, Policy, Refused};

const SECRET: [u8; 32] = [9; 32];
const NEW: NodeId = NodeId::new(2);
const END: ClusterTime = ClusterTime::from_nanos(1_000_000_000);

fn member(node: NodeId) -> Member {
    Member {
        node,
        ..Member::default()
    }
}

fn changed(shared: &SharedConfig, level: Level, change: &Change) -> Result<SharedConfig, Refused> {
    let last = shared.version().change;
    shared.apply_at_level(
        level,
        Slot::new(last.get() + 1),
        ClusterTime::ZERO,
        "",
        last,
        change,
    )
}

/// A cluster of one, and a server that waits for approval.
fn joined(level: Level) -> SharedConfig {
    let first = SharedConfig::genesis(ClusterId([7; 16]), alloc::vec![member(NodeId::new(1))]);
    let invite = Change::Invite {
        secret_hash: SECRET,
        role: Role::Voter,
        approve: true,
        ttl_ms: 1_000,
    };
    let join = Change::Join {
        secret_hash: SECRET,
        member: member(NEW),
    };
    let invited = changed(&first.unwrap(), level, &invite).unwrap();
    changed(&invited, level, &join).unwrap()
}

#[test]
fn no_change_but_an_approval_admits_a_server_that_waits() {
    let (waiting, node) = (joined(Level::SENDER_TIME), NEW);
    for role in [Role::Voter, Role::QuorumOnly, Role::Observer] {
        let refused = changed(&waiting, Level::SENDER_TIME, &Change::Role { node, role });
        assert!(refused.is_err(), "{role:?}");
    }
    let role = Change::Role {
        node,
        role: Role::Voter,
    };
    let refused = changed(&waiting, Level::SENDER_TIME, &role);
    assert_eq!(refused, Err(ChangeConflict::AwaitsApproval.into()));
    let drains = true;
    for other in [Change::Member(member(node)), Change::Drain { node, drains }] {
        let next = changed(&waiting, Level::SENDER_TIME, &other).unwrap();
        assert!(next.awaits_approval(node), "{other:?}");
    }
    let approved = changed(&waiting, Level::SENDER_TIME, &Change::Approve { node });
    assert!(!approved.unwrap().awaits_approval(node));
    // Servers of earlier releases apply the entry, and all must reach the same state.
    let lenient = changed(&joined(Level::IN_TIME), Level::IN_TIME, &role);
    assert!(!lenient.unwrap().awaits_approval(node));
}

#[test]
fn a_used_invitation_outlasts_the_history_but_not_its_end_or_its_server() {
    let used = Some(UsedInvite {
        secret_hash: SECRET,
        node: NEW,
        until: END,
    });
    assert_eq!(joined(Level::IN_TIME).used_invite(&SECRET), used);
    let (mut shared, other) = (
        joined(Level::SENDER_TIME),
        Change::Policy(Policy::default()),
    );
    for _ in 0..CONFIG_HISTORY_MAX {
        shared = changed(&shared, Level::SENDER_TIME, &other).unwrap();
    }
    assert_eq!(shared.used_invite(&SECRET), used);
    let removed = changed(&shared, Level::SENDER_TIME, &Change::Remove { node: NEW });
    assert_eq!(removed.unwrap().used_invite(&SECRET), None);
    let expired = shared.apply(Slot::new(999), END, "", shared.version().change, &other);
    assert_eq!(expired.unwrap().used_invite(&SECRET), None);
}

#[test]
fn only_a_configuration_with_a_used_invitation_has_version_4() {
    let (lenient, strict) = (joined(Level::IN_TIME), joined(Level::SENDER_TIME));
    assert_ne!(lenient.version(), strict.version());
    assert_eq!((lenient.encode()[0], strict.encode()[0]), (1, 4));
    // No closed zones, rates, rules or keys; one invitation, of server 2, until 1 s.
    let end = [
        &[0, 0, 0, 0, 0, 1][..],
        &SECRET,
        &[2, 0x80, 0x94, 0xeb, 0xdc, 0x03],
    ]
    .concat();
    assert!(strict.encode().ends_with(&end), "{:?}", strict.encode());
    assert_eq!(SharedConfig::parse(&strict.encode()), Ok(strict));
}
