//! The bytes of the messages between groups, which may run different versions during an upgrade.

use super::*;
use crate::base::ids::{NodeId, Slot};
use crate::base::time::TimeOfDay;
use crate::config::{Change, ElectionTimeout, GroupChange, KeyHash, SnapshotOffer};
use crate::protocol::history_record::LogPoint;
use alloc::{format, vec};

const SNAPSHOT: SnapshotId = SnapshotId {
    slot: Slot::new(300),
    hash: 0x0123_4567_89ab_cdef,
};

fn server(node: u64, peer: &str) -> Member {
    Member {
        node: NodeId::new(node),
        peer: peer.into(),
        ..Member::default()
    }
}

fn new_home() -> SharedConfig {
    SharedConfig::genesis(ClusterId([7; 16]), vec![server(1, "home")]).unwrap()
}

/// The golden configuration of a group whose zone is paused for a move.
fn paused_source() -> SharedConfig {
    let golden = include_str!("../../../../tests/vectors/config-6.hex");
    let hex = golden.lines().nth(1).unwrap();
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    SharedConfig::parse(&Vec::from_iter((0..hex.len()).step_by(2).map(byte))).unwrap()
}

fn encoded_config() -> EncodedConfig {
    EncodedConfig::new(&new_home(), ClusterTime::from_nanos(1 << 40))
}

/// One request of each kind, with its name in the golden file.
#[rustfmt::skip]
fn requests() -> Vec<(&'static str, GroupRequest)> {
    let (cluster, node) = (ClusterId([9; 16]), NodeId::new(2));
    let founder = |step| GroupMessage::Founder(Some((ChangeId::new(5), step)));
    let offer = SnapshotOffer { id: SNAPSHOT, http: "a:7600".into() };
    let point = |slot| LogPoint { slot: Slot::new(slot), time: TimeOfDay::from_millis(slot << 30) };
    let messages = [
        ("sync", GroupMessage::Sync(cluster, None)),
        ("sync_config", GroupMessage::Sync(cluster, Some(encoded_config()))),
        ("founder", GroupMessage::Founder(None)),
        ("founder_ready", founder(MoveStep::Ready(node))),
        ("founder_offer", founder(MoveStep::Offer(offer))),
        ("founder_copied", founder(MoveStep::Copied(node, 77))),
        ("snapshot", GroupMessage::Snapshot(SNAPSHOT)),
        ("read_config", GroupMessage::ReadConfig),
        ("restore", GroupMessage::Restore { group: ServerGroupId::new(1), backup: encoded_config(), cluster, server: server(3, "b") }),
        ("history", GroupMessage::History(ZoneId::new(1), LogSpan { after: point(8), through: point(300) })),
        ("founder_copied_offer", founder(MoveStep::CopiedOffer(node, SNAPSHOT.slot, 77))),
        ("cancel", founder(MoveStep::Cancel)),
        ("inquire", GroupMessage::Inquire(ServerGroupId::new(1))),
        ("chunks", GroupMessage::Chunks(SNAPSHOT, 3)),
        ("replace_offer", GroupMessage::ReplaceOffer(SNAPSHOT)),
        ("fence_if_empty", GroupMessage::FenceIfEmpty(cluster, ZoneId::new(1), ChangeId::new(5))),
        ("heartbeat", GroupMessage::Heartbeat(cluster, "a:7600".into())),
    ];
    Vec::from(messages.map(|(name, it)| (name, GroupRequest::new(ClusterId([7; 16]), it))))
}

/// One reply of each kind, with its name in the golden file.
fn replies() -> Vec<(&'static str, GroupReply)> {
    let mut source = paused_source();
    let directory = Box::new(source.directory().clone());
    // The copies of both founders commit the move, whose outcome is then in the status.
    for node in [1, 2] {
        let step = MoveStep::Copied(NodeId::new(node), 7);
        let change = Change::Group(GroupChange::Move(ChangeId::new(9), step));
        let last = source.version().change;
        let slot = Slot::new(last.get() + 1);
        let time = ClusterTime::from_nanos(last.get() * 1_000_000_000);
        source = source.apply(slot, time, "", last, &change).unwrap();
    }
    vec![
        ("status", GroupReply::Status(source.group_status())),
        ("directory", GroupReply::Directory(directory)),
        ("config", GroupReply::Config(encoded_config())),
        ("done", GroupReply::Done),
        ("empty", GroupReply::FenceIfEmpty(Some(Fence::new(77)))),
        (
            "standing",
            GroupReply::Standing {
                cluster: source.cluster(),
                level: 4,
                standing: source.standing_of(ServerGroupId::new(2)),
            },
        ),
        (
            "last_chunks",
            GroupReply::Chunks {
                chunks: vec![vec![1, 2], vec![3]],
                is_last: true,
            },
        ),
    ]
}

#[test]
fn the_bytes_of_the_messages_are_the_golden_ones() {
    let requests = requests().into_iter().map(|(name, it)| (name, it.encode()));
    let replies = replies().into_iter().map(|(name, it)| (name, it.encode()));
    let found = Vec::from_iter(requests.chain(replies).map(|(name, bytes)| {
        let hex = String::from_iter(bytes.iter().map(|it| format!("{it:02x}")));
        format!("{name} {hex}")
    }));
    let golden = include_str!("../../../../tests/vectors/groups.txt").lines();
    let golden = Vec::from_iter(golden.filter(|line| !line.starts_with('#')));
    assert!(found == golden, "the bytes are:\n{}", found.join("\n"));
}

#[test]
fn a_message_reads_back_and_a_truncated_one_is_refused() {
    for (name, request) in requests() {
        let bytes = request.encode();
        assert_eq!(GroupRequest::parse(&bytes), Some(request), "{name}");
        let mut prefixes = (0..bytes.len()).map(|end| &bytes[..end]);
        assert_eq!(prefixes.find_map(GroupRequest::parse), None, "{name}");
    }
    for (name, reply) in replies() {
        let bytes = reply.encode();
        assert_eq!(GroupReply::parse(&bytes), Some(reply), "{name}");
        let mut prefixes = (0..bytes.len()).map(|end| &bytes[..end]);
        assert_eq!(prefixes.find_map(GroupReply::parse), None, "{name}");
    }
    let time = ClusterTime::from_nanos(1 << 40);
    assert_eq!(encoded_config().parse(), Some((new_home(), time)));
}

#[test]
fn other_groups_get_a_configuration_without_the_freeze_of_a_restore() {
    let (shared, time) = encoded_config().parse().unwrap();
    let frozen = shared.with_freeze(Some(time));
    assert_eq!(EncodedConfig::new(&frozen, time), encoded_config());
}

#[test]
fn other_groups_get_a_configuration_without_the_warning_times_of_keys() {
    let key = Change::ApiKey {
        user: "ci".into(),
        hash: KeyHash::of("key"),
        ttl_ms: 86_400_000,
        is_only: false,
        right: None,
    };
    let now = ClusterTime::ZERO;
    let plain = new_home()
        .apply(Slot::new(1), now, "olga", ChangeId::default(), &key)
        .unwrap();
    let mut stored = plain.clone();
    stored.set_warning_of_new_key(&new_home(), now);
    assert_ne!(stored, plain);
    assert_eq!(EncodedConfig::new(&stored, now).parse(), Some((plain, now)));
}

#[test]
fn the_settings_of_a_group_do_not_change_the_format_that_other_groups_get() {
    let timeout = Change::ElectionTimeout(ElectionTimeout::from_ms(1_000).unwrap());
    for change in [timeout, Change::Tunnel(true), Change::Tunnel(false)] {
        let now = ClusterTime::ZERO;
        let stored = new_home()
            .apply(Slot::new(1), now, "olga", ChangeId::default(), &change)
            .unwrap();
        let sent = EncodedConfig::new(&stored, now);
        assert_eq!(sent.0[0], encoded_config().0[0]);
        assert_eq!(sent.parse().unwrap().0.version(), stored.version());
        assert_eq!(SharedConfig::parse(&stored.encode()), Ok(stored));
    }
}
