//! Log entries, and the commands and notices in them.

use crate::memory_limit;
use bytes::Bytes;
use tenure_core::entry::{Entry, EntryBuilder};
use tenure_core::protocol::log_codec;

/// Reads `bytes` as an entry, as a single command, and as a notice.
pub fn command(bytes: &[u8]) {
    let whole = Bytes::copy_from_slice(bytes);
    if let Ok(entry) =
        memory_limit::with_memory_limit(whole.len(), 2, || Entry::parse(whole.clone()))
    {
        let mut builder = EntryBuilder::default();
        for command in entry.commands() {
            assert!(builder.push(command), "what was in an entry fits in one");
            check_command(&Bytes::copy_from_slice(command));
        }
        let again = builder.finish(entry.kind(), entry.stamp());
        assert_eq!(again, entry, "an entry is its kind, stamp and commands");
    }
    check_command(&whole);
    if let Ok((floor, level)) = log_codec::decode_leader_start(&whole) {
        let again = log_codec::encode_leader_start(floor, level);
        assert_eq!(log_codec::decode_leader_start(&again), Ok((floor, level)));
    }
    if let Some(notice) = log_codec::decode_level_notice(&whole) {
        let again = log_codec::encode_level_notice(notice);
        assert_eq!(log_codec::decode_level_notice(&again), Some(notice));
    }
}

fn check_command(bytes: &Bytes) {
    let Ok(command) = memory_limit::with_memory_limit(bytes.len(), 8, || log_codec::decode(bytes))
    else {
        return;
    };
    assert_eq!(command.check(), Ok(()), "what was read is within limits");
    let again = log_codec::encode(&command);
    // The first format of a claim had one key and no count of keys.
    assert!(
        again.len() <= bytes.len() + 1,
        "no form is shorter than ours"
    );
    let read = log_codec::decode(&again);
    assert_eq!(read.as_ref(), Ok(&command), "written and read back");
    let header = log_codec::decode_header(&again).expect("a command has a header");
    assert_eq!(
        header.command_id, command.command_id,
        "the header alone says the same"
    );
}
