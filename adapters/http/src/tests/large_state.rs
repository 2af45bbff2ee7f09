//! No request makes a round of the node long, however large the state is.
//!
//! Each native command and each route is sent once, and by a crowd at once. The work of each round is
//! counted by [`Node::total_work`](tenure_core::node::Node::total_work). `--nocapture` shows the
//! longest ones.

use std::sync::{Arc, LazyLock, Mutex};

mod commands;
mod rig;
mod routes;
mod state;

/// How many records of each kind the state has.
struct Size {
    locks: usize,
    waiters: usize,
    channels: usize,
    limits: usize,
    /// The requests that come at once.
    crowd: usize,
}

pub(super) fn is_full_size() -> bool {
    std::env::var_os("TENURE_FULL_SIZE").is_some_and(|value| value == "1")
}

static SIZE: LazyLock<Size> = LazyLock::new(|| {
    let is_full = is_full_size();
    let locks = if is_full { 1_000_000 } else { 25_000 };
    Size {
        locks,
        waiters: locks / 10,
        channels: locks / 10,
        limits: locks / 100,
        crowd: if is_full { 1_000 } else { 200 },
    }
});

/// What a request may cost.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Cost {
    /// It concerns a few records. Alone it visits fewer than there are of any large kind.
    Point,
    /// It concerns many records, and takes as many rounds as it needs.
    Sliced,
    /// It removes the overrides of a limit in one round.
    AllOverrides,
}

impl Cost {
    /// The most work of a round, if so many requests came at once.
    fn round_max(self, requests: usize) -> usize {
        // The budgets of reads and of an entry, and a share for each request.
        let budget = 200_000 + 100 * SIZE.crowd;
        match self {
            Self::Point if requests == 1 => SIZE.waiters / 4 * 3,
            Self::Point | Self::Sliced => budget,
            Self::AllOverrides => budget + 40 * SIZE.limits,
        }
    }
}

#[test]
fn no_command_or_route_makes_a_round_long() {
    let mut large = state::LargeState::new();
    commands::send_all(&mut large);
    let large = Arc::new(Mutex::new(large));
    routes::send_all(&large);
    let mut large = tenure_rt::lock(&large);
    commands::end_all(&mut large);
    assert_eq!(large.rig.audit(), Ok(()));
    let faults = large.rig.faults();
    assert!(faults.is_empty(), "{faults:#?}");
}
