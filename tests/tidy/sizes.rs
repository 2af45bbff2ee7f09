//! Limits the size of files and folders. Clippy limits that of functions (`too_many_lines`).

use crate::source;
use std::collections::{BTreeMap, BTreeSet};

/// High enough that a file is split by topic, and not by length.
const FILE_LINES_MAX: usize = 800;
/// A file and the folder of its modules are two entries.
const FOLDER_ENTRIES_MAX: usize = 25;

#[test]
fn files_can_be_read_in_one_sitting() {
    let offences: Vec<String> = source::all()
        .iter()
        .map(|file| (file.text.lines().count(), &file.path))
        .filter(|(lines, _)| *lines > FILE_LINES_MAX)
        .map(|(lines, path)| format!("{path}: {lines} lines"))
        .collect();
    assert!(
        offences.is_empty(),
        "over {FILE_LINES_MAX} lines:\n{}",
        offences.join("\n")
    );
}

#[test]
fn folders_of_production_code_fit_on_a_screen() {
    let files = source::all();
    let mut folders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for file in &files {
        let mut path = file.path.as_str();
        while let Some((folder, entry)) = path.rsplit_once('/') {
            folders.entry(folder).or_default().insert(entry);
            path = folder;
        }
    }
    let offences: Vec<String> = folders
        .iter()
        .filter(|(folder, entries)| !source::is_test(folder) && entries.len() > FOLDER_ENTRIES_MAX)
        .map(|(folder, entries)| format!("{folder}: {} entries", entries.len()))
        .collect();
    assert!(
        offences.is_empty(),
        "group these by topic, so that each has at most {FOLDER_ENTRIES_MAX} entries:\n{}",
        offences.join("\n")
    );
}
