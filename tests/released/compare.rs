//! Compares an answer with an earlier one: it may have more fields, and later times.

use serde_json::{Value, json};

/// How much earlier a time may be, because agreed time after the last entry of the log is lost.
const FORGOTTEN_MS: f64 = 5_000.0;
/// The most agreed time in milliseconds between the two answers: the rest of a test on a busy
/// machine.
const LATER_MS: f64 = 600_000.0;

/// Fields that a server measures from its own start.
const NOT_STORED: [&str; 2] = ["last_heard_ms", "lag_ms"];

/// Fields of an API key of level 6 that depend on today's date, or on its use by the test.
const OF_KEY_TODAY: [&str; 3] = ["ends_soon", "idle_ms", "refused"];

/// The whole lengths of grants and closures that the stored histories leave open.
const UNFINISHED: [&str; 2] = [".overlap.held.longest_ms", ".overlap.closed.longest_ms"];

/// Sentences for people that a release wrote differently.
const REWORDED: [(&str, &str); 1] = [(
    "nothing but a release ends it: if its holder is lost, an operator has to take it; `expires` gives it an end",
    "this lock never expires: if its holder crashes, someone must force-unlock it; set a deadline with `expires`",
)];

/// Asserts that everything in `old` is also in `new`, with the same meaning.
pub(crate) fn assert_includes(location: &str, old: &Value, new: &Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let is_past_event = old.contains_key("time");
            let is_key_with_date = location.contains(".api_keys[") && old.contains_key("id");
            // The size of the configuration depends on its format, and on the members.
            let is_size = location.contains(".bounds[") && old["name"] == "bytes";
            let is_compared = |name: &str| {
                !(NOT_STORED.contains(&name)
                    || (is_key_with_date && OF_KEY_TODAY.contains(&name))
                    || (is_size && name == "used"))
            };
            for (name, old) in old.iter().filter(|(name, _)| is_compared(name)) {
                let location = format!("{location}.{name}");
                let Some(new) = new.get(name) else {
                    panic!("{location} is gone: it was {old}");
                };
                let is_unfinished = UNFINISHED.iter().any(|it| location.ends_with(it));
                if is_unfinished || (is_past_event && name == "age_ms") {
                    // It grows with the time of day, also while no server runs.
                    assert!(new.as_u64() >= old.as_u64(), "{location}: {old}, {new}");
                } else if is_key_with_date && name == "remaining_ms" {
                    // It shrinks with the time of day. The stored file for `apply` has the exact end.
                    assert!(new.as_u64() <= old.as_u64(), "{location}: {old}, {new}");
                } else if name == "now" {
                    assert!(new.as_str() >= old.as_str(), "{location}: {old}, {new}");
                } else if !is_moved_by_time(&location, name, old, new) {
                    assert_includes(&location, old, new);
                }
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            assert_eq!(old.len(), new.len(), "{location}: {}", json!([old, new]));
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                assert_includes(&format!("{location}[{index}]"), old, new);
            }
        }
        (Value::String(old), Value::String(new)) if REWORDED.contains(&(old, new)) => {}
        _ => assert_eq!(old, new, "{location}"),
    }
}

/// Whether this is a time that grows or runs out. If it is, asserts that it changed by no more than
/// the time that may have passed.
fn is_moved_by_time(location: &str, name: &str, old: &Value, new: &Value) -> bool {
    let (Some(old), Some(new)) = (old.as_f64(), new.as_f64()) else {
        return false;
    };
    let passed = match name {
        "held_ms" | "waiting_ms" | "age_ms" | "oldest_ms" => new - old,
        "remaining_ms" | "lock_delay_remaining_ms" | "revoked_ms" => old - new,
        "wait_remaining_ms" | "earliest_start_ms" | "expected_end_ms" => old - new,
        _ => return false,
    };
    assert!(
        (-FORGOTTEN_MS..LATER_MS).contains(&passed),
        "{location} was {old}, and is {new}"
    );
    true
}
