//! A client that writes and removes the taints of locks and prefixes.

use super::operation::OpKind;
use super::{Client, ClientContext};
use bytes::Bytes;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{RetryIdentity, Write};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tags::Tags;

/// Prefixes of all locks, and of some. An operator that needs no rights writes their taints.
pub(super) const PREFIXES: [&str; 2] = ["sim/", "sim/lock-1"];
/// A prefix without locks, under which all users may lock, and some may force.
pub const SPARE_PREFIX: &str = "spare/";
/// A part of [`SPARE_PREFIX`].
pub const SPARE_SUBPREFIX: &str = "spare/eu/";

pub(super) const NIGHT: (&str, Value) = ("night", Value::U8(1));
pub(super) const FREEZE: (&str, Value) = ("freeze", Value::U8(1));

pub(super) fn tags(pairs: &[(&str, Value)]) -> Tags {
    Tags::of(pairs).expect("these are pairs with different names")
}

/// A taint that half of the clients tolerate.
pub(super) fn sample_taints() -> Tags {
    tags(&[NIGHT])
}

fn taint_write_request(key: Key, taints: Tags) -> ClientRequest {
    let write = Write {
        key,
        fence: None,
        expect: None,
        // The value keeps the version, also when there are no taints.
        value: Some(Bytes::from_static(b"inspected")),
        labels: None,
        taints: Some(taints),
    };
    ClientRequest::Write {
        write: Box::new(write),
        proof: None,
    }
}

impl Client {
    /// The taints that the client tolerates.
    pub(super) fn tolerated_taints(&self) -> Tags {
        match self.index % 4 {
            0 if self.knobs.environment_ppm > 0 => tags(&[FREEZE, NIGHT]),
            0 | 2 => sample_taints(),
            _ => Tags::NONE,
        }
    }

    fn random_taints(&mut self, ppm: u64, scene: &ClientContext<'_>) -> Tags {
        match self.rand.chance(ppm) && scene.checkers.replay.can_check_taints() {
            true if self.rand.chance(500_000) => tags(&[FREEZE]),
            true => sample_taints(),
            false => Tags::NONE,
        }
    }

    pub(super) fn write_lock_taints(&mut self, key: Key, scene: &mut ClientContext<'_>) {
        let request = taint_write_request(key, self.random_taints(400_000, scene));
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    /// Writes the taints of a prefix, as an operator or as a user that may lack the right. Sometimes the
    /// user tries a plain write instead.
    pub(super) fn write_prefix_taints(&mut self, scene: &mut ClientContext<'_>) {
        let as_operator = self.rand.chance(700_000);
        let prefix = match as_operator {
            true => self.random_element(&PREFIXES),
            false => self.random_element(&[SPARE_PREFIX, SPARE_SUBPREFIX]),
        };
        let prefix = Key::for_path_prefix(prefix).expect("this is a short prefix");
        let taints = self.random_taints(250_000, scene);
        let is_plain = !as_operator && self.rand.chance(300_000);
        let request = match is_plain && scene.checkers.replay.can_check_taints() {
            true => taint_write_request(prefix, taints),
            false => ClientRequest::TaintPrefix { prefix, taints },
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::TaintPrefix { as_operator }, name, request, scene);
    }
}
