//! Writing on locks.

use super::{Contention, Sender, ZONES, sender};
use proptest::option;
use proptest::prelude::*;

#[derive(Clone, Debug)]
pub(crate) struct WriteSpec {
    pub(crate) sender: Sender,
    pub(crate) zone: u8,
    pub(crate) key: u8,
    /// The grant that the writer proves. `None` writes without a proof, whichever client holds the
    /// lock.
    pub(crate) grant: Option<u8>,
    /// Whether the writer names the expected version, and whether it is right.
    pub(crate) seen: u8,
    pub(crate) value: Option<u8>,
    pub(crate) labels: Option<u8>,
    pub(crate) taints: Option<u8>,
}

pub(super) fn write_spec(mood: Contention) -> impl Strategy<Value = WriteSpec> {
    // Taints are often removed again, since little else happens while they keep claims out.
    let taints = prop_oneof![8 => Just(None), 4 => Just(Some(0)), 1 => (1u8..5).prop_map(Some)];
    let content = (option::of(0u8..5), option::of(0u8..4), taints);
    let on = (0u8..ZONES, 0u8..8, option::of(0u8..8), 0u8..12);
    (sender(mood), on, content).prop_map(
        |(sender, (zone, key, grant, seen), (value, labels, taints))| WriteSpec {
            sender,
            zone,
            key,
            grant,
            seen,
            value,
            labels,
            taints,
        },
    )
}

/// An operator replaces the taints of a lock or of a prefix.
#[derive(Clone, Debug)]
pub(crate) struct TaintSpec {
    pub(crate) sender: Sender,
    pub(crate) target: TaintTarget,
    /// Zero removes them.
    pub(crate) taints: u8,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TaintTarget {
    Lock(u8),
    /// A lock for which a claim waits.
    Awaited(u8),
    /// A lock that is offered to a claim.
    Offered(u8),
    /// A lock or a prefix that has taints.
    Tainted(u8),
    Prefix(u8),
    /// The lock that stands for a prefix. It refuses a plain write.
    KeyOfPrefix,
}

/// Most taints are soon removed, so that the claims that they have set aside still wait.
pub(super) fn taint_spec(mood: Contention) -> impl Strategy<Value = TaintSpec> {
    let target = prop_oneof![
        8 => (0u8..8).prop_map(TaintTarget::Awaited),
        8 => (0u8..4).prop_map(TaintTarget::Offered),
        2 => (0u8..8).prop_map(TaintTarget::Tainted),
        8 => (0u8..5).prop_map(TaintTarget::Prefix),
        1 => Just(TaintTarget::KeyOfPrefix),
    ];
    let change = prop_oneof![
        1 => (target, 1u8..5),
        3 => ((0u8..8).prop_map(TaintTarget::Tainted), Just(0)),
    ];
    (sender(mood), change).prop_map(|(sender, (target, taints))| TaintSpec {
        sender,
        target,
        taints,
    })
}
