//! The files on a real disk, and those that a store must not use.

use super::*;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

const MANIFEST_1: &str = "\
    544e524849535401570000005711984d0707070707070707070707070707070703b8b7f1c2b1348090fbd3098080\
    808004010000000001000000000100b6010103e8a7f1c2b134b8b7f1c2b134018080808080808002818080808080\
    8002e8a7f1c2b134fa0100";
const SEGMENT_1: &str = "\
    36000000369ec6bd0103e8a7f1c2b134b8b7f1c2b1340180808080808080028180808080808002e8a7f1c2b134fa\
    01088770020480001821788985d8b503c201e8a7f1c2b13400020100800100f71d020000040e5f70617468000b6a\
    6f62732f300013776f726b65722d37406275696c642d686f737402636900003e0015813e0014053e006f73746174\
    69633e00073103b8b77c0018037c0024d00f3f000f7d000d073f00067d00063f000f7e000760740263690000";

fn from_hex(text: &str) -> Vec<u8> {
    let byte = |index| u8::from_str_radix(&text[index..index + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

#[test]
fn the_files_of_version_1_open() {
    let log = Log::random(1, 3, 1, 1);
    let files = Arc::new(MemoryFiles::default());
    files.replace("manifest", &from_hex(MANIFEST_1)).unwrap();
    files
        .replace("zone-0-0000000000", &from_hex(SEGMENT_1))
        .unwrap();
    let store = open(&files);
    assert_eq!(all_records(&store), log.entries.concat());
    let (of_lock, _) = read_pages(&mut store.view(ZONE), Scope::Lock(key("static")), false, 10);
    assert_eq!(
        RecordReader::new(&of_lock).count(),
        2,
        "the filter has the same bits"
    );
    assert_eq!(log.ask_holders_at(&store, 2, 10), Some(log.holders_at(2)));
}

#[test]
fn a_history_that_can_not_be_used_is_left_as_it_is() {
    let (files, _) = Log::random(1, 3, 1, 1).stored();
    let (good, names) = (files.read("manifest").unwrap(), files.list().unwrap());
    let error = |cluster| Store::open(files.clone(), cluster).unwrap_err().to_string();
    assert!(error(ClusterId([8; 16])).starts_with("it belongs to cluster 0707"));
    for (index, cause) in [(0, "damaged"), (7, "version 254"), (20, "damaged")] {
        let mut bytes = good.clone();
        bytes[index] ^= 0xff;
        files.replace("manifest", &bytes).unwrap();
        assert!(error(CLUSTER).contains(cause), "{index}");
    }
    assert_eq!(files.list().unwrap(), names);
    files.remove("manifest").unwrap();
    assert_eq!(error(CLUSTER), "its manifest is missing");
    assert_eq!(files.list().unwrap(), names[1..]);
}

#[test]
fn a_restored_cluster_continues_a_copied_history() {
    let log = Log::random(1, 100, 3, 5);
    let (files, _) = log.stored();
    let mut store = Store::open(files, CLUSTER.successor([1; 8])).unwrap();
    store.append(&HistoryBatch {
        span: span(5000, 5001),
        ..HistoryBatch::default()
    });
    assert_eq!(all_records(&store), log.entries.concat());
    assert_eq!(store.missing_spans(ZONE), [span(100, 5000)]);
}

#[test]
#[cfg(feature = "threads")]
fn the_thread_commits_on_request_and_at_its_end_into_private_files() {
    let (data, log) = (tempfile::tempdir().unwrap(), Log::random(1, 100, 3, 5));
    let open = || Store::open(Arc::new(DiskFiles::in_data_dir(data.path())), CLUSTER).unwrap();
    let thread = HistoryThread::start(open()).unwrap();
    let batch = |after, through| {
        let retention = Retention {
            age_ms: u64::MAX,
            bytes: 1 << 30,
        };
        Box::new(HistoryBatch {
            retention,
            ..log.batch(after, through)
        })
    };
    thread.history().append(batch(0, 50));
    thread.history().commit_within(Duration::from_secs(600));
    assert_eq!(all_records(&open()), log.entries[..50].concat());
    thread.history().append(batch(50, 100));
    drop(thread);
    assert_eq!(all_records(&open()), log.entries.concat());
    let folder = data.path().join(FOLDER);
    let files = std::fs::read_dir(&folder)
        .unwrap()
        .map(|it| it.unwrap().path());
    for path in files.chain([folder.clone()]) {
        assert_eq!(
            path.metadata().unwrap().permissions().mode() & 0o077,
            0,
            "{path:?}"
        );
    }
}
