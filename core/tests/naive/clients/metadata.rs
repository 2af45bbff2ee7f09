//! What is written on locks.

use super::{Clients, zone_of};
use crate::strategy::WriteSpec;
use bytes::Bytes;
use tenure_core::base::ids::{Fence, Version, ZoneId};
use tenure_core::protocol::command::{Command, Operation, Write};
use tenure_core::protocol::key::Value;
use tenure_core::protocol::tags::Tags;

impl Clients {
    pub(super) fn write_command(&mut self, spec: &WriteSpec) -> Option<Command> {
        let (zone, fence, key) = match spec.grant {
            Some(nth) => {
                let (zone, fence, key) = self.pick_grant(nth, spec.key)?;
                (zone, Some(fence), key)
            }
            None => {
                let key = self.known.keys[usize::from(spec.key) % 4].clone();
                (zone_of(spec.zone), None, key)
            }
        };
        let mut written = self.written.iter();
        let now = written.find(|(of, on, _)| (*of, on) == (zone, &key));
        let now = now.map_or(0, |(.., version)| version.get());
        let expect = match spec.seen {
            0 => Some(0),
            1 => Some(now + 1),
            2..=5 => Some(now),
            _ => None,
        };
        let write = Write {
            key,
            fence,
            expect: expect.map(Version::new),
            value: spec.value.map(value_of),
            labels: spec.labels.map(tags_of),
            taints: spec.taints.map(tags_of),
        };
        Some(self.command_from(&spec.sender, zone, Operation::Write(write)))
    }

    /// Mostly a fence of this lock or of another one. Rarely none, which removes the gate, or zero.
    pub(super) fn gate_operation(
        &self,
        grant: u8,
        key: u8,
        fence: u8,
    ) -> Option<(ZoneId, Operation)> {
        let (zone, own, of_grant) = self.pick_grant(grant, key)?;
        let key = if key < GATES {
            self.known.keys[usize::from(key)].clone()
        } else {
            of_grant
        };
        let fence = match fence {
            0 | 1 => None,
            2 => Some(Fence::new(0)),
            _ => Some(own),
        };
        Some((zone, Operation::Pass { key, fence }))
    }
}

/// Few locks, so that low fences meet higher gates.
const GATES: u8 = 2;

/// From an empty value to one that leaves room for little else.
fn value_of(choice: u8) -> Bytes {
    Bytes::from(vec![b'v'; 40 * usize::from(choice)])
}

/// Few tags, so that they meet, some with the same name and another value.
pub(super) fn tags_of(choice: u8) -> Tags {
    let (down, old) = (
        |n| ("down", Value::U8(n)),
        ("old", Value::Bytes(Vec::new())),
    );
    let pairs = match choice {
        1 => vec![down(1)],
        2 => vec![down(2)],
        3 => vec![down(1), old],
        4 => vec![old],
        _ => Vec::new(),
    };
    Tags::of(&pairs).expect("few pairs")
}
