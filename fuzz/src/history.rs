//! The history on disk: its records, an extract from another server, and its files.
//!
//! The first byte of an input chooses the test. The rest describes changes of a valid sample, and may
//! replace any part of it by arbitrary bytes.

mod sample;

use crate::input_choices::Choices;
use crate::memory_limit::with_memory_limit;
use sample::{CLUSTER, END, ZONE};
use std::sync::Arc;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryBatch, LogPoint, LogSpan, RecordReader};
use tenure_core::query::{GrantPage, LiveClaims, Scope, WaitPage};
use tenure_history::{EventSearch, Extract, Files, Filter, MemoryFiles, Period, Store};

/// The bytes of a frame's length and checksum.
const FRAME_PREFIX: usize = 8;
/// The bytes of the manifest before its frame.
const MANIFEST_PREFIX: usize = 8;
/// The memory limit, as a multiple of the input and the sample. LZ4 may expand a block 255 times.
const MEMORY_FACTOR: u64 = 600;
const SAMPLE_BYTES: usize = 2 << 10;

/// Runs the test that the first byte chooses.
pub fn history(input: &[u8]) {
    let mut choices = Choices::new(input);
    let test = match choices.below(4) {
        0 => read_records,
        1 => fill_from_extract,
        2 => search_damaged_files,
        _ => search_forged_files,
    };
    with_memory_limit(input.len() + SAMPLE_BYTES, MEMORY_FACTOR, || test(choices));
}

/// What is read can be written, and read again.
fn read_records(mut choices: Choices<'_>) {
    let mut bytes = sample::records(1);
    change_bytes(&mut bytes, &mut choices);
    let mut again = Vec::new();
    RecordReader::new(&bytes).for_each(|record| record.append_to(&mut again));
    let is_same = RecordReader::new(&again).eq(RecordReader::new(&bytes));
    assert!(is_same, "what is read can be written, and read again");
}

/// An extract with a correct checksum is refused, or fills a gap and can be extracted again.
fn fill_from_extract(mut choices: Choices<'_>) {
    let extract = open(sample::files()).view(ZONE).extract(span_through(END));
    let mut frame = extract.expect("the sample has no gap").encode();
    forge_frame(&mut frame, 0, &mut choices);
    let Some(extract) = Extract::decode(&frame) else {
        return;
    };
    assert_eq!(Extract::decode(&extract.encode()).as_ref(), Some(&extract));
    let mut store = open(Arc::default());
    let through = extract.span().through;
    store.append(&HistoryBatch {
        span: LogSpan {
            after: through,
            through,
        },
        ..HistoryBatch::default()
    });
    assert!(store.fill(ZONE, &extract), "it fits the gap");
    search(&store);
    let again = store.view(ZONE).extract(extract.span());
    assert!(again.is_some(), "what was filled can be passed on");
}

/// After any damage of a file, an answer is as before, or says that it is incomplete.
fn search_damaged_files(mut choices: Choices<'_>) {
    let files = sample::files();
    let (expected, is_complete) = search(&open(Arc::clone(&files)));
    assert!(is_complete && !expected.claims().is_empty());
    change_file(&files, &mut choices, |_, bytes, choices| {
        change_bytes(bytes, choices);
    });
    if let Ok(store) = Store::open(files, CLUSTER) {
        let (found, is_complete) = search(&store);
        assert!(found == expected || !is_complete, "damage is noticed");
    }
}

/// A manifest or the head of a block says anything, under a correct checksum.
fn search_forged_files(mut choices: Choices<'_>) {
    let files = sample::files();
    change_file(&files, &mut choices, |name, bytes, choices| {
        let start = usize::from(name == "manifest") * MANIFEST_PREFIX;
        forge_frame(bytes, start, choices);
    });
    if let Ok(mut store) = Store::open(files, CLUSTER) {
        search(&store);
        store.view(ZONE).extract(span_through(END));
        store.enforce_retention(END.time);
        store.commit();
    }
}

fn open(files: Arc<MemoryFiles>) -> Store {
    Store::open(files, CLUSTER).expect("the files are intact")
}

fn span_through(through: LogPoint) -> LogSpan {
    let after = LogPoint::default();
    LogSpan { after, through }
}

/// Runs each kind of search. Returns all grants, and whether the history says that it is complete.
fn search(store: &Store) -> (GrantPage, bool) {
    let prefix = bytes::Bytes::new();
    let selector = None;
    let all = Filter::unrestricted(Scope::Locks { prefix, selector });
    let one = Filter::unrestricted(Scope::Lock(sample::lock(0)));
    let mut view = store.view(ZONE);
    let period = Period::ALWAYS;
    let grants = view.find_grants(&all, period, GrantPage::new(Fence::default(), 100));
    let is_complete = view.coverage(END).is_complete(TimeOfDay::ZERO, period.to);
    let events = EventSearch {
        period,
        is_newest_first: true,
        after: None,
        limit: 100,
    };
    view.find_events(&one, events);
    view.find_waits(&all, period, WaitPage::new(TicketId::default(), 100));
    let to = END.time;
    view.statistics(
        &all,
        Period { to, ..period },
        4,
        &LiveClaims::default(),
        TimeOfDay::MAX,
    );
    (grants, is_complete)
}

fn change_file(
    files: &MemoryFiles,
    choices: &mut Choices<'_>,
    change: impl FnOnce(&str, &mut Vec<u8>, &mut Choices<'_>),
) {
    let names = files.list().expect("it is in memory");
    let name = &names[choices.below(names.len())];
    let mut bytes = files.read(name).expect("it is listed");
    change(name, &mut bytes, choices);
    files.replace(name, &bytes).expect("it is in memory");
}

/// Changes the value in the frame at `start`, and gives it the correct length and checksum.
fn forge_frame(bytes: &mut Vec<u8>, start: usize, choices: &mut Choices<'_>) {
    let len = bytes[start..].first_chunk().expect("a frame has a length");
    let end = start + FRAME_PREFIX + u32::from_le_bytes(*len) as usize;
    let mut value = bytes[start + FRAME_PREFIX..end].to_vec();
    change_bytes(&mut value, choices);
    let len = u32::try_from(value.len()).expect("an input is small");
    let prefix = [len, crc32fast::hash(&value)].map(u32::to_le_bytes);
    bytes.splice(start..end, [prefix.as_flattened(), &value].concat());
}

/// Makes up to three changes: another byte, a varint in place of one, a cut, or another end.
fn change_bytes(bytes: &mut Vec<u8>, choices: &mut Choices<'_>) {
    for _ in 0..choices.below(4) {
        if bytes.is_empty() {
            return;
        }
        let at = choices.below(bytes.len().min(1 << 16));
        match choices.below(8) {
            0..3 => bytes[at] = choices.byte(),
            3..6 => drop(bytes.splice(at..=at, encode_varint(choices.boundary_number()))),
            6 => bytes.truncate(at),
            _ => return drop(bytes.splice(at.., choices.rest().iter().copied())),
        }
    }
}

fn encode_varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
    bytes
}
