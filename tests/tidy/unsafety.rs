//! Checks that `unsafe` is used in one file only, which explains why it is sound.

use crate::source;

/// The file that may use `unsafe`. It maps segments of the log.
const ALLOWED: &str = "adapters/disk/src/mmap.rs";

#[test]
fn unsafe_is_only_where_the_log_is_mapped() {
    let mut offences = Vec::new();
    for file in source::all() {
        if file.path == ALLOWED {
            continue;
        }
        for (index, line) in file.text.lines().enumerate() {
            let words = |c: char| !c.is_alphanumeric() && !matches!(c, '_' | '-');
            let code = source::code(line);
            if code.split(words).any(|word| word == "unsafe") || code.contains("(unsafe_code") {
                offences.push(format!("{}:{}: {}", file.path, index + 1, line.trim()));
            }
        }
    }
    assert!(
        offences.is_empty(),
        "only {ALLOWED} may be unsafe:\n{}",
        offences.join("\n")
    );
}
