//! Frames between servers.

use crate::memory_limit;
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Boot, ClusterId, Incarnation, NodeId};
use tenure_core::base::limits::FRAME_BYTES_MAX;
use tenure_core::config::bootstrap::{Bootstrap, BootstrapMessage, BootstrapStep};
use tenure_core::config::{Config, ConfigRelation, Member};
use tenure_core::entry::Entry;
use tenure_core::replica::message::{AcceptedReport, Message};
use tenure_core::wire::peer::{
    Frame, FrameBody, HEADER_BYTES, Hello, PeerHandshake, decode, encode, parse, peek_frame_len,
};

/// The memory limit, as a multiple of the input. The worst case is a report of an empty entry,
/// which has 24 bytes in the frame.
const MEMORY_FACTOR: u64 = 32;

/// Reads `bytes` as the input of a connection, and then as one frame with the right length and
/// checksum.
pub fn peer(bytes: &[u8]) {
    check_frame_stream(bytes);
    if (HEADER_BYTES..=FRAME_BYTES_MAX).contains(&bytes.len()) {
        let frame = fix_length_and_checksum(bytes);
        if let Ok(read) =
            memory_limit::with_memory_limit(frame.len(), MEMORY_FACTOR, || parse(&frame))
        {
            check_frame(&read, &frame);
        }
    }
}

fn check_frame_stream(bytes: &[u8]) {
    let mut buffer = BytesMut::from(bytes);
    let mut at = 0;
    loop {
        let length = peek_frame_len(&buffer);
        let read =
            memory_limit::with_memory_limit(buffer.len(), MEMORY_FACTOR, || decode(&mut buffer));
        match read {
            Ok(Some(frame)) => {
                let end = bytes.len() - buffer.len();
                assert_eq!(length, Ok(Some(end - at)), "the length was known before");
                check_frame(&frame, &bytes[at..end]);
                at = end;
            }
            Ok(None) => {
                let length = length.expect("a frame that is waited for has a good length");
                let short = length.is_none_or(|length| buffer.len() < length);
                assert!(short, "a whole frame is read at once");
                return;
            }
            Err(_) => return,
        }
    }
}

/// Corrects the length and the checksum, so that the code behind these checks is reached.
fn fix_length_and_checksum(bytes: &[u8]) -> Bytes {
    let mut frame = bytes.to_vec();
    let length = u32::try_from(frame.len() - 8).expect("frames are below 4 GiB");
    frame[..4].copy_from_slice(&length.to_le_bytes());
    let crc = crc32fast::hash(&frame[8..]);
    frame[4..8].copy_from_slice(&crc.to_le_bytes());
    frame.into()
}

fn check_frame(frame: &Frame, bytes: &[u8]) {
    let again = encode(&frame.header, &frame.body).to_bytes();
    assert_eq!(again, bytes, "one frame has one form");
    let read = parse(&again).expect("what was written can be read");
    assert_eq!(read, *frame, "what was written is read back");
    match &frame.body {
        FrameBody::Hello(hello) => check_hello(hello),
        FrameBody::Refused(refusal) => assert!(!refusal.to_string().is_empty()),
        FrameBody::Message(message) => entries_of(message).for_each(check_entry),
        FrameBody::Bootstrap(message) => check_bootstrap_message(message),
    }
}

/// Checks that the message of one other server does not make this one begin a cluster, and that an
/// existing cluster rejects it.
fn check_bootstrap_message(message: &BootstrapMessage) {
    let bootstrap =
        Bootstrap::start_or_resume(sample_config(), None, Incarnation::new(1)).expect("it begins");
    let step = bootstrap.decide_next_step(&BTreeMap::from([(message.node, message.clone())]));
    assert!(
        matches!(step, BootstrapStep::Wait(_)),
        "one of two others is silent"
    );
    let handshake = PeerHandshake::new(sample_config(), Incarnation::new(1), Boot::new(1));
    let answer = handshake.answer_bootstrap_message(message);
    assert!(answer.is_err(), "the cluster knows none of them");
}

fn sample_config() -> Config {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    Config::new(ClusterId([7; 16]), NodeId::new(1), members).expect("it is right")
}

/// Checks that only members are admitted, also when they connect again. A server with a newer
/// configuration may have joined while this one was away.
fn check_hello(hello: &Hello) {
    let mut handshake = PeerHandshake::new(sample_config(), Incarnation::new(1), Boot::new(1));
    if handshake.admit_peer(hello).is_ok() {
        let is_newer =
            sample_config().shared().relation_of(hello.config_version) == ConfigRelation::Ahead;
        let node = hello.node.get();
        assert!(
            [2, 3].contains(&node) || node > 3 && is_newer,
            "only members come in"
        );
        assert_eq!(handshake.admit_peer(hello), Ok(()), "and may come again");
    }
}

fn entries_of(message: &Message) -> impl Iterator<Item = &Entry> {
    let entries: &[Entry] =
        if let Message::Accept { entries, .. } | Message::Decided { entries, .. } = message {
            entries
        } else {
            &[]
        };
    let reports: &[AcceptedReport] = if let Message::Promise { reports, .. } = message {
        reports
    } else {
        &[]
    };
    entries.iter().chain(reports.iter().map(|one| &one.entry))
}

fn check_entry(entry: &Entry) {
    let again = Entry::parse(entry.bytes().clone());
    assert_eq!(again.as_ref(), Ok(entry), "an entry stays one");
    let bytes: usize = entry.commands().map(|command| command.len() + 4).sum();
    assert_eq!(bytes + 16, entry.bytes().len(), "commands fill an entry");
}
