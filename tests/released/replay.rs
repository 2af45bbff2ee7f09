//! Applies a log to a lock machine. `build` compiles this program with the core of the last release, and
//! `core/tests/naive/last_release.rs` includes it to do the same with this source.

use bytes::{Buf, Bytes};
use std::io::Read;
use std::str::FromStr;
use tenure_core::config::SharedConfig;
use tenure_core::entry::Entry;
use tenure_core::machine::{Limits, Machine};

/// Reads the `Debug` text of limits. Those that no generated log changes keep this version's default.
fn parse_limits(text: &str) -> Limits {
    fn number<T: FromStr>(text: &str, name: &str) -> Option<T> {
        let (_, rest) = text.split_once(&format!(" {name}: "))?;
        rest.split([',', ' ']).next()?.parse().ok()
    }
    macro_rules! limits {
        ($($field:ident)*) => {
            Limits {
                $($field: number(text, stringify!($field)).expect(stringify!($field)),)*
                ..Limits::default()
            }
        };
    }
    limits! {
        answers deadlock_visits entries expiry_batch locks metadata_bytes overdue_batch queue_items
        rules search_steps selectors session_window sessions taken tickets zones
    }
}

fn next_record(input: &mut Bytes) -> Bytes {
    let length = usize::try_from(input.get_u32()).expect("the record is in memory");
    input.split_to(length)
}

/// Returns a line with the digest, and one for each event of the last entry.
///
/// The input consists of records, each after its length: the limits, the first configuration, and the entries.
pub(crate) fn replay(mut input: Bytes) -> String {
    let limits = parse_limits(&String::from_utf8_lossy(&next_record(&mut input)));
    let genesis = SharedConfig::parse(&next_record(&mut input)).expect("a configuration");
    let mut machine = Machine::with_limits(limits).with_genesis(genesis);
    let mut events = Vec::new();
    while input.has_remaining() {
        let entry = Entry::parse(next_record(&mut input)).expect("an entry");
        events.clear();
        machine.apply(machine.applied().next(), &entry, &mut events);
    }
    let events = String::from_iter(events.iter().map(|event| format!("\n      {event:?}")));
    format!("{:016x}{events}", machine.digest())
}

#[cfg_attr(test, expect(dead_code, reason = "the test calls `replay`"))]
fn main() -> std::io::Result<()> {
    let mut input = Vec::new();
    std::io::stdin().read_to_end(&mut input)?;
    println!("{}", replay(input.into()));
    Ok(())
}
