//! Runs the committed corpus and small changes of it.

use std::fs;
use std::path::{Path, PathBuf};

/// A target, with the name of its program and of its folder in the corpus.
type Target = (&'static str, fn(&[u8]));

const TARGETS: [Target; 17] = [
    ("answers", crate::answers),
    ("apply_file", crate::apply_file),
    ("backup", crate::backup),
    ("certificate", crate::certificate),
    ("command", crate::command),
    ("config", crate::config),
    ("group_messages", crate::group_messages),
    ("history", crate::history),
    ("http_request", crate::http_request),
    ("id_token", crate::id_token),
    ("peer", crate::peer),
    ("requests", crate::requests),
    ("snapshot", crate::snapshot),
    ("snapshot_file", crate::snapshot_file),
    ("superblock", crate::superblock),
    ("text", crate::text),
    ("wal", crate::wal),
];

/// A target whose parser accepts each input of its corpus, unless the name of that begins with `refused_`.
type Parser = (&'static str, fn(&[u8]) -> bool);

const PARSERS: [Parser; 6] = [
    ("apply_file", crate::apply_file::is_accepted),
    ("backup", crate::backup::is_accepted),
    ("certificate", crate::certificate::is_accepted),
    ("group_messages", crate::group_messages::is_accepted),
    ("http_request", crate::http_request::is_accepted),
    ("id_token", crate::id_token::is_accepted),
];

/// How many bytes of a file are changed, and at how many offsets it is cut. A debug build does this
/// in seconds.
const NEIGHBOURS: usize = 12;

fn crate_root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The committed files of a target, by name.
fn read_corpus(target: &str) -> Vec<(String, Vec<u8>)> {
    let folder = crate_root().join("corpus").join(target);
    let files = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{target}: {error}"));
    let mut found: Vec<_> = files
        .map(|file| file.expect("the folder can be read").path())
        .filter(|path| !is_fuzzer_generated(path))
        .map(|path| {
            let bytes = fs::read(&path).expect("the file can be read");
            (path.display().to_string(), bytes)
        })
        .collect();
    found.sort();
    found
}

/// Whether `cargo fuzz` added the file. It names files by their SHA-1, and git ignores them. There
/// may be thousands.
fn is_fuzzer_generated(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    name.len() == 40 && name.iter().all(u8::is_ascii_hexdigit)
}

/// Runs an input, and prints its name if a property does not hold.
fn run_input(target: Target, name: &str, input: &[u8]) {
    struct Name<'a>(&'a str);
    impl Drop for Name<'_> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                eprintln!("the input was {}", self.0);
            }
        }
    }
    let _named = Name(name);
    target.1(input);
}

#[test]
fn every_file_of_the_corpus_holds() {
    for target in TARGETS {
        let files = read_corpus(target.0);
        assert!(files.len() >= 12, "{} has a corpus", target.0);
        for (name, input) in files {
            run_input(target, &name, &input);
        }
    }
}

/// A search seldom gets far into a parser without an input that it accepts.
#[test]
fn the_corpus_reaches_the_end_of_each_parser() {
    let mut surprises = Vec::new();
    for (target, is_accepted) in PARSERS {
        for (path, input) in read_corpus(target) {
            if is_accepted(&input) == path.contains("/refused_") {
                surprises.push(path);
            }
        }
    }
    assert!(surprises.is_empty(), "{surprises:#?}");
}

#[test]
fn every_cut_of_the_corpus_holds() {
    for target in TARGETS {
        for (name, input) in read_corpus(target.0) {
            let step = 1 + input.len() / NEIGHBOURS;
            for len in (0..input.len()).step_by(step) {
                run_input(target, &format!("{name}, cut at {len}"), &input[..len]);
            }
        }
    }
}

#[test]
fn every_changed_byte_of_the_corpus_holds() {
    for target in TARGETS {
        for (name, input) in read_corpus(target.0) {
            let step = 1 + input.len() / NEIGHBOURS;
            for at in (0..input.len()).step_by(step) {
                for change in [0x01, 0x80] {
                    let mut input = input.clone();
                    input[at] ^= change;
                    run_input(target, &format!("{name}, byte {at} ^ {change}"), &input);
                }
            }
        }
    }
}

#[test]
fn every_target_has_its_program() {
    let manifest = fs::read_to_string(crate_root().join("Cargo.toml")).expect("the crate has one");
    let names = manifest
        .lines()
        .filter_map(|line| line.strip_prefix("name = "));
    let programs: Vec<_> = names.map(|name| name.trim_matches('"')).skip(1).collect();
    assert_eq!(programs, TARGETS.map(|(name, _)| name), "in Cargo.toml");
    for (name, _) in TARGETS {
        let program = crate_root().join("fuzz_targets").join(format!("{name}.rs"));
        let text = fs::read_to_string(program).expect("a program has its file");
        let call = format!("program!({name});");
        assert!(text.contains(&call), "{name}.rs runs its own target");
    }
}
