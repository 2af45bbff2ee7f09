//! No request makes a round of the node long, however large the state is.
//!
//! Each native command and each route is sent once, and by a crowd at once. The work of each round is
//! counted by [`Node::total_work`](tenure_core::node::Node::total_work). `--nocapture` shows the
//! longest ones.

use std::sync::{Arc, Mutex};

mod commands;
mod rig;
mod routes;
mod state;

const IS_FULL_SIZE: bool = cfg!(feature = "long-tests");
const LOCKS: usize = if IS_FULL_SIZE { 1_000_000 } else { 25_000 };
const WAITERS: usize = LOCKS / 10;
const CHANNELS: usize = LOCKS / 10;
const LIMITS: usize = LOCKS / 100;
/// The requests that come at once.
const CROWD: usize = if IS_FULL_SIZE { 1_000 } else { 200 };

/// The most work of a round: the budgets of reads and of an entry, and a share for each request.
const ROUND_MAX: usize = 200_000 + 100 * CROWD;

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
    const fn round_max(self, requests: usize) -> usize {
        match self {
            Self::Point if requests == 1 => WAITERS / 4 * 3,
            Self::Point | Self::Sliced => ROUND_MAX,
            Self::AllOverrides => ROUND_MAX + 40 * LIMITS,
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
