//! Adds the part of the corpus that comes from the golden vectors and a few rules. Inputs that a
//! search found are added by hand.
//!
//! `cargo run -p tenure-fuzz --example corpus`

use bytes::Bytes;
use std::fs::{self, File};
use std::io::{self, Write};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{
    Ballot, Boot, ClusterId, Epoch, Fence, Incarnation, NodeId, RequestId, RequestSeq, Seed,
    SessionId, Slot, TicketId, ZoneId,
};
use tenure_core::base::rng::Rng;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::bootstrap::{BootstrapRecord, Founders};
use tenure_core::config::{
    Access, Change, Enforcement, KeyHash, Locks, Member, Policy, Quota, Retention, Right, Role,
    Rule, SharedConfig, UserQuota, Verb,
};
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity,
};
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::log_codec;
use tenure_core::wal::backup_header::HEADER_BYTES;
use tenure_core::wal::snapshot_file::SnapshotEncoder;

const SESSION: SessionId = SessionId::new(0x55);

fn main() -> io::Result<()> {
    add_peer_inputs()?;
    add_stream_inputs("requests", "client_requests.txt")?;
    add_stream_inputs("answers", "client_answers.txt")?;
    add_command_inputs()?;
    add_limit_and_queue_inputs()?;
    add_config_inputs()?;
    add_text_inputs()?;
    add_random_inputs("snapshot", 1, 12, 400)?;
    add_snapshot_inputs()?;
    add_random_inputs("superblock", 2, 16, 40)?;
    add_random_inputs("history", 4, 8, 24)?;
    add_random_inputs("wal", 6, 9, 220)?;
    add_level_inputs()?;
    add_released_inputs()?;
    for (name, bytes) in read_vectors("groups.txt")? {
        add_corpus_file("group_messages", &name, &bytes)?;
    }
    add_snapshot_file_inputs()
}

fn crate_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Adds an input. One that is there stays, because it may be in the format of an earlier version.
fn add_corpus_file(target: &str, name: &str, bytes: &[u8]) -> io::Result<()> {
    let folder = crate_root().join("fuzz/corpus").join(target);
    fs::create_dir_all(&folder)?;
    match File::create_new(folder.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        file => file?.write_all(bytes),
    }
}

/// The names and bytes in a file of golden vectors.
fn read_vectors(file: &str) -> io::Result<Vec<(String, Vec<u8>)>> {
    let text = fs::read_to_string(crate_root().join("tests/vectors").join(file))?;
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let named = lines.filter_map(|line| line.split_once(' '));
    Ok(named
        .map(|(name, hex)| (name.to_owned(), decode_hex(hex)))
        .collect())
}

fn decode_hex(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks(2);
    let byte = |pair: &[u8]| {
        let pair = str::from_utf8(pair).expect("vectors are ASCII");
        u8::from_str_radix(pair, 16).expect("vectors are hexadecimal")
    };
    digits.map(byte).collect()
}

/// All frames, each alone and together as one connection, with wrong lengths and lists.
fn add_peer_inputs() -> io::Result<()> {
    let frames = read_vectors("peer.txt")?;
    let mut stream = Vec::new();
    for (name, frame) in &frames {
        add_corpus_file("peer", name, frame)?;
        stream.extend_from_slice(frame);
    }
    add_corpus_file("peer", "a_connection", &stream)?;
    let mut huge = stream.clone();
    huge[..4].fill(0xff);
    add_corpus_file("peer", "length_of_4_gib", &huge)?;
    let (_, promise) = frames
        .iter()
        .find(|(name, _)| name == "promise")
        .expect("a promise is among the vectors");
    for at in 57..70 {
        let mut long = promise.clone();
        long.splice(at..=at, [0xff, 0xff, 0xff, 0xff, 0x0f]);
        add_corpus_file("peer", &format!("promise_long_number_at_{at}"), &long)?;
    }
    // A number in more bytes than necessary, which is another encoding of the same message.
    for (name, frame) in &frames {
        let small = (57..frame.len()).find(|at| frame[*at] < 0x80);
        if let Some(at) = small.filter(|_| !name.starts_with("hello")) {
            let mut needless = frame.clone();
            needless.splice(at..=at, [frame[at] | 0x80, 0]);
            add_corpus_file("peer", &format!("{name}_needless_byte"), &needless)?;
        }
    }
    Ok(())
}

/// All commands, each alone and together as one connection, in pieces of some bytes. Also long
/// strings.
fn add_stream_inputs(target: &str, file: &str) -> io::Result<()> {
    let mut stream = vec![13];
    for (index, (name, bytes)) in read_vectors(file)?.into_iter().enumerate() {
        let piece = u8::try_from(index * 7 % 64).expect("it is below 64");
        add_corpus_file(target, &name, &[&[piece], &*bytes].concat())?;
        stream.extend_from_slice(&bytes);
    }
    add_corpus_file(target, "a_connection", &stream)?;
    add_corpus_file(target, "string_of_4_gib", b"\x05\xa0\x01\xff\xff\xff\xff")?;
    add_corpus_file(
        target,
        "string_of_16_eib",
        &[&[5, 0xb0, 1], &[0xff; 8][..]].concat(),
    )?;
    add_corpus_file(target, "stream_64", b"\x05\x20\x02\0\0\0\x40")?;
    add_corpus_file(
        target,
        "later_commands",
        b"\x05\x3f\xff12345678\x7f\xff\xcf\xff\x70\x16",
    )
}

/// The golden requests, answers, commands and snapshot of limits and work queues.
fn add_limit_and_queue_inputs() -> io::Result<()> {
    let targets = ["requests", "answers"].into_iter().cycle();
    for (target, (name, bytes)) in targets.zip(read_vectors("client_work.txt")?) {
        add_corpus_file(target, &name, &[&[13], &*bytes].concat())?;
    }
    for (name, bytes) in read_vectors("work_queues.txt")? {
        match &*name {
            "snapshot" => add_corpus_file("snapshot", "work_queues", &[&[1], &*bytes].concat())?,
            name => add_corpus_file("command", name, &bytes)?,
        }
    }
    for (name, bytes) in read_vectors("commands_level_3.txt")? {
        add_corpus_file("command", &name, &bytes)?;
    }
    Ok(())
}

/// The golden commands, snapshots, requests and answers of each level that has files of its own.
fn add_level_inputs() -> io::Result<()> {
    for level in 4..Level::LATEST.get() {
        for (name, bytes) in read_vectors(&format!("level_{level}.txt"))? {
            let file = format!("level_{level}_{name}");
            match &*name {
                "snapshot" => add_corpus_file("snapshot", &file, &[&[1], &*bytes].concat())?,
                _ => add_corpus_file("command", &file, &bytes)?,
            }
        }
        let targets = ["requests", "answers"].into_iter().cycle();
        let vectors = read_vectors(&format!("client_level_{level}.txt"))?;
        for (target, (name, bytes)) in targets.zip(vectors) {
            let file = format!("level_{level}_{name}");
            add_corpus_file(target, &file, &[&[13], &*bytes].concat())?;
        }
    }
    Ok(())
}

/// Files that each release has written, from its archive of a cluster with users.
fn add_released_inputs() -> io::Result<()> {
    for release in fs::read_dir(crate_root().join("tests/released/data"))? {
        let release = release?;
        let archive = release.path().join("secure.tar.gz");
        let add = |target, name, member, part: fn(&[u8]) -> &[u8]| {
            let mut tar = process::Command::new("tar");
            let found = tar.arg("-xzOf").arg(&archive).arg(member).output()?;
            if !found.status.success() {
                return Ok(()); // this release has no such file
            }
            let name = format!("{name}_of_{}", release.file_name().display());
            add_corpus_file(target, &name, part(&found.stdout))
        };
        add("backup", "header", "tenure.backup", |file| {
            &file[..HEADER_BYTES]
        })?;
        add("backup", "log_end_1", "data-1/log-end", |file| file)?;
        add("backup", "log_end_2", "data-2/log-end", |file| file)?;
        add("config", "members", "data-1/members", |file| &file[8..])?; // after the checksum
        add("apply_file", "export", "cluster.toml", |file| file)?;
    }
    Ok(())
}

/// Files of snapshots, and copies with a wrong value in each number.
fn add_snapshot_file_inputs() -> io::Result<()> {
    let cluster = ClusterId(*b"0123456789abcdef");
    let file = |chunks: &[&[u8]]| {
        let (mut encoder, mut file) = SnapshotEncoder::begin(cluster, Slot::new(7));
        for chunk in chunks {
            file.extend_from_slice(&encoder.add_chunk(chunk));
            file.extend_from_slice(chunk);
        }
        let (end, _) = encoder.finish(0x0102_0304_0506_0708);
        file.extend_from_slice(&end);
        file
    };
    let whole = file(&[b"first", b"", &[0x5a; 300]]);
    add_corpus_file("snapshot_file", "no_chunks", &file(&[]))?;
    add_corpus_file("snapshot_file", "empty_chunks", &file(&[&[][..]; 40]))?;
    add_corpus_file("snapshot_file", "three_chunks", &whole)?;
    add_corpus_file("snapshot_file", "one_byte_more", &[&*whole, b"\0"].concat())?;
    // The kind, number and length of the first chunk, and the fields at the end.
    for at in [8, 16, 40, 52, 56, 60, whole.len() - 24, whole.len() - 8] {
        let mut lie = whole.clone();
        lie[at..at + 4].fill(0xff);
        add_corpus_file("snapshot_file", &format!("lie_at_{at}"), &lie)?;
    }
    Ok(())
}

// A table reads better with one operation a line.
#[rustfmt::skip]
fn sample_operations() -> Vec<(&'static str, Operation)> {
    let key = Key::from_path("deploy/prod").expect("it is a path");
    let (ticket, session, fence) = (TicketId::new(12), SESSION, Fence::new(17));
    let acquire = |mode, life, wait_ms| {
        let holder = Bytes::from_static(b"alice");
        Operation::Acquire(Acquire { wait_ms, holder, reentrant: life == Lifetime::Session, ..Acquire::of(LockSet::one(key.clone(), mode), life) })
    };
    let lease = Lifetime::Lease { ttl_ms: 10_000 };
    let identifier = Bytes::from_static(b"host-7");
    vec![
        ("acquire", acquire(Mode::Exclusive, lease, 0)),
        ("acquire_permits", acquire(Mode::Permits { n: 2, capacity: 5 }, lease, 0)),
        ("acquire_wait", acquire(Mode::Shared, Lifetime::Static, 30_000)),
        ("acquire_session", acquire(Mode::Shared, Lifetime::Session, 0)),
        ("release", Operation::Release { key: key.clone(), fence, all: false }),
        ("release_all", Operation::Release { key: key.clone(), fence, all: true }),
        ("renew", Operation::Renew { key: key.clone(), fence, ttl_ms: None }),
        ("renew_ttl", Operation::Renew { key: key.clone(), fence, ttl_ms: Some(60_000) }),
        ("cancel", Operation::Cancel { ticket }),
        ("confirm", Operation::Confirm { ticket }),
        ("open_session", Operation::OpenSession { ttl_ms: 10_000, identifier, threads: false, grace_ms: None }),
        ("keep_alive", Operation::KeepAlive { session }),
        ("close_session", Operation::CloseSession { session }),
        ("resize", Operation::Resize { key, capacity: 5 }),
    ]
}

/// One command of each kind, and entries with them.
fn add_command_inputs() -> io::Result<()> {
    let clients = [
        RetryIdentity::Key(RequestId::new(1 << 100)),
        RetryIdentity::None,
        RetryIdentity::Session {
            id: SESSION,
            seq: RequestSeq::new(300),
            done_through: RequestSeq::new(299),
        },
    ];
    let mut all = Vec::new();
    for (index, (name, operation)) in sample_operations().into_iter().enumerate() {
        let command_id = CommandId {
            node: NodeId::new(2),
            boot: Boot::new(3),
            seq: 70_000,
        };
        let bytes = log_codec::encode(&Command {
            validity: Validity::ALWAYS,
            zone: ZoneId::new(0),
            principal: Bytes::from_static(b"ci"),
            client: clients[index % 3],
            command_id,
            operation,
        });
        add_corpus_file("command", name, &bytes)?;
        all.push(bytes);
    }
    let start = log_codec::encode_leader_start(Fence::new(1 << 40), Level::LATEST);
    let by = Ballot::epoch_floor(Epoch::new(1)).next_for(NodeId::new(2));
    add_corpus_file("command", "start", &start)?;
    let stamp = ClusterTime::from_nanos(1 << 40);
    let entries = [
        ("entry_noop", Entry::new(EntryKind::Noop, stamp, &[])),
        ("entry_start", Entry::leader_start(by, stamp, &start)),
        ("entry_batch", Entry::new(EntryKind::Batch, stamp, &all)),
    ];
    for (name, entry) in entries {
        add_corpus_file("command", name, entry.bytes())?;
    }
    Ok(())
}

/// The configurations of one cluster after each of some changes, and what else describes a cluster.
fn add_config_inputs() -> io::Result<()> {
    let member = |node: u64| Member {
        node: NodeId::new(node),
        peer: format!("10.0.0.{node}:7602"),
        client: format!("10.0.0.{node}:7601"),
        http: format!("10.0.0.{node}:7600"),
        location: "au.perth.dh4".into(),
        ..Member::default()
    };
    let cluster = ClusterId(*b"0123456789abcdef");
    let genesis = SharedConfig::genesis(cluster, (1..=3).map(member).collect());
    let mut shared = genesis.expect("three members can form a cluster");
    add_corpus_file("config", "founded", &shared.encode())?;
    add_corpus_file("config", "voters", &shared.membership().encode())?;
    for (slot, (name, change)) in (1..).zip(sample_changes(member(4))) {
        let (at, stamp) = (Slot::new(slot), ClusterTime::from_nanos(slot << 30));
        let next = shared.apply(at, stamp, "ann", shared.version().change, &change);
        shared = next.expect("each change is possible after those before it");
        add_corpus_file("config", name, &shared.encode())?;
    }
    let founders = vec![
        (NodeId::new(1), Incarnation::new(7)),
        (NodeId::new(2), Incarnation::new(8)),
    ];
    let agreed = Founders::try_from(founders).expect("they are in order");
    for (name, agreed) in [("record", None), ("record_agreed", Some(agreed))] {
        let incarnation = Incarnation::new(7);
        let record = BootstrapRecord {
            config_hash: 5,
            incarnation,
            agreed,
        };
        add_corpus_file("config", name, &record.encode())?;
    }
    Ok(())
}

// A table reads better with one change a line.
#[rustfmt::skip]
fn sample_changes(new: Member) -> Vec<(&'static str, Change)> {
    let (user, zone) = (String::from("ci"), String::from("acme"));
    let locks = Locks::Under(encode_path_prefix("deploy/").into());
    let limits = UserQuota { locks: NonZeroU32::new(9), rate: None };
    let right = Right { verb: Verb::Lock, locks, quota: limits, ..Right::ADMIN };
    let quota = Quota { locks: Some(1000), ..Quota::default() };
    let secret_hash = [3; 32];
    vec![
        ("zone", Change::Zone { name: zone.clone(), quota }),
        ("policy", Change::Policy(Policy { members_min: 2, leader_location: "au".into() })),
        ("add", Change::Add(new)),
        ("remove", Change::Remove { node: NodeId::new(2) }),
        ("drain", Change::Drain { node: NodeId::new(3), drains: true }),
        ("invite", Change::Invite { secret_hash, role: Role::Voter, approve: true, ttl_ms: 60_000 }),
        ("access", Change::Access { name: zone.clone(), access: Access::Draining }),
        ("rate", Change::Rate { name: zone, rate: NonZeroU32::new(50) }),
        ("enforce", Change::Enforce(Enforcement::Warn)),
        ("api_key", Change::ApiKey { user: user.clone(), hash: KeyHash::of("tnr_"), ttl_ms: 60_000, is_only: false, right: None }),
        ("allow", Change::Allow(Rule { user, right })),
        ("retention", Change::Retention(Retention { age_ms: 60_000, bytes: 1 << 20 })),
    ]
}

/// A text of each kind.
fn add_text_inputs() -> io::Result<()> {
    let secret = "0123456789abcdef".repeat(4);
    let (half, _) = secret.split_at(32);
    let texts: &[(&str, &str)] = &[
        ("path", "deploy/prod"),
        ("path_in_quotes", r#""{a*\n""#),
        ("pattern", "deploy/*"),
        ("pattern_of_pairs", r#"{_queue="deploys", *}"#),
        ("group", r#"user, kind="build""#),
        (
            "pairs",
            r#"{env="prod", shard=5u8, load=1.5f32, id=0x00ff}"#,
        ),
        ("pairs_in_quotes", r#"{"a b"=-7i64, "\n"=1e300f64}"#),
        ("pair_alone", "{\"_:env\"=5i8}"),
        (
            "selector",
            "(env = any and shard:u8..u64) or _pairs <= 3 or a != 2i8",
        ),
        ("order", "shard,-env"),
        ("order_random", "random(7)"),
        ("order_waiting", "waiting(3)"),
        ("address", "[::1]:7600"),
        ("address_of_name", "locks.example:7600"),
        ("span", "1m30.5s"),
        ("number", "5.0"),
        ("moment", "4711.2"),
        ("token", &format!("17.{secret}")),
        ("token_bound", &format!("17.{secret}.{secret}")),
        ("session", &format!("{half}.{secret}")),
        ("signature", &secret.repeat(2)),
        (
            "signed_key",
            "tnr_715c1a55010203046b00000049915e0d7d4b402e3017d01029ba665f5f5f5f5f5f5f5f5f5f5f5f5f5f5f5f616e6e_20cd20cd20cd20cd20cd20cd20cd20cd",
        ),
        ("invitation", &format!("tnr_{half}_{half}")),
    ];
    for (name, text) in texts {
        add_corpus_file("text", name, text.as_bytes())?;
    }
    let key = Key::from_text(r#"{env="prod", shard=5u8, load=1.5f32}"#);
    add_corpus_file("text", "canonical", key.expect("it is a key").as_bytes())
}

/// The golden snapshots of all formats, and copies of the latest one with wrong counts.
fn add_snapshot_inputs() -> io::Result<()> {
    let text = fs::read_to_string(crate_root().join("tests/vectors/snapshot.txt"))?;
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split(' ');
        let (Some(name), Some(_id), Some(hex)) = (words.next(), words.next(), words.next()) else {
            continue;
        };
        let golden = [&[1], &*decode_hex(hex)].concat();
        add_corpus_file("snapshot", name, &golden)?;
        if name != "one_of_each" {
            continue;
        }
        // Overwrites places where a count, or the mask of a full group, may be.
        for at in (60..golden.len() - 8).step_by(97).take(32) {
            let mut many = golden.clone();
            many[at..at + 4].fill(0xff);
            add_corpus_file("snapshot", &format!("{name}_many_at_{at}"), &many)?;
        }
    }
    Ok(())
}

/// Random inputs, whose first byte chooses among `kinds` tests.
fn add_random_inputs(target: &str, kinds: u8, of_each: u64, len: u64) -> io::Result<()> {
    for kind in 0..kinds {
        for number in 0..of_each {
            let mut rng = Rng::new(Seed::new(u64::from(kind) << 32 | number));
            let random = (0..=len / 4 + rng.below(len)).map(|_| rng.next().to_le_bytes()[0]);
            let bytes: Vec<u8> = std::iter::once(kind).chain(random).collect();
            add_corpus_file(target, &format!("kind_{kind}_draw_{number}"), &bytes)?;
        }
    }
    Ok(())
}
