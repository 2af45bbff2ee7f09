//! When the command must end, so that it is gone before its lock can expire.
//!
//! The keeper sends each deadline to the supervisor, which enforces it with its own timer. So the
//! command also ends in time if the keeper is stopped or blocked.

use serde::{Deserialize, Serialize};
use std::future::pending;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lease_clock};

/// A deadline as one process sends it to another. Each process has its own [`lease_clock`], so the
/// end of the lease is a time of [`clock::now`], which they share. A delay on the way cannot extend it.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct SharedDeadline {
    lease_end_nanos: u64,
    margin: Duration,
}

/// The end of a lease on the [`lease_clock`] of this process.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeaseDeadline {
    lease_end: HostTime,
    /// How long before the end the command gets SIGTERM. It is killed at half of this time.
    margin: Duration,
}

// In both conversions the target clock is read first. A pause in between then shortens the lease.
impl From<LeaseDeadline> for SharedDeadline {
    fn from(deadline: LeaseDeadline) -> Self {
        let now = clock::now();
        let lease_end = now.plus(deadline.lease_end.since(lease_clock::now()));
        Self {
            lease_end_nanos: lease_end.as_nanos(),
            margin: deadline.margin,
        }
    }
}

impl From<SharedDeadline> for LeaseDeadline {
    fn from(shared: SharedDeadline) -> Self {
        let now = lease_clock::now();
        let remaining = HostTime::from_nanos(shared.lease_end_nanos).since(clock::now());
        Self::new(Some(now.plus(remaining)), shared.margin)
    }
}

impl LeaseDeadline {
    /// `lease_end` is `None` for a lock that does not expire.
    pub(super) fn new(lease_end: Option<HostTime>, margin: Duration) -> Self {
        Self {
            lease_end: lease_end.unwrap_or(HostTime::MAX),
            margin,
        }
    }

    /// Whether even the end of the lease has passed. A process that runs notices the deadline earlier.
    pub(super) fn has_lease_ended(&self) -> bool {
        self.lease_end <= lease_clock::now()
    }

    pub(super) fn kill_at(&self) -> HostTime {
        self.before_end(self.margin / 2)
    }

    fn terminate_at(&self) -> HostTime {
        self.before_end(self.margin)
    }

    fn before_end(&self, time: Duration) -> HostTime {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        HostTime::from_nanos(self.lease_end.as_nanos().saturating_sub(nanos))
    }
}

/// What the supervisor does to the command's processes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum ExpiryStep {
    Terminate,
    Kill,
}

/// The supervisor's timer.
#[derive(Default)]
pub(super) struct ExpiryTimer {
    deadline: Option<LeaseDeadline>,
    last_step: Option<ExpiryStep>,
}

impl ExpiryTimer {
    /// Moves the deadline. A renewal does not save a command that was already asked to end.
    pub(super) fn set(&mut self, deadline: SharedDeadline) {
        if self.last_step.is_none() {
            self.deadline = Some(deadline.into());
        }
    }

    /// Whether it is too late to start the command.
    pub(super) fn is_due(&self) -> bool {
        let now = lease_clock::now();
        self.deadline
            .is_some_and(|deadline| deadline.terminate_at() <= now)
    }

    /// Whether the command was asked to end.
    pub(super) const fn has_fired(&self) -> bool {
        self.last_step.is_some()
    }

    pub(super) fn has_killed(&self) -> bool {
        self.last_step == Some(ExpiryStep::Kill)
    }

    /// Waits until the next step is due. Dropping the future loses nothing.
    pub(super) async fn next_step(&mut self) -> ExpiryStep {
        let Some(deadline) = self.deadline else {
            return pending().await;
        };
        let step = match self.last_step {
            None => {
                lease_clock::sleep_until(deadline.terminate_at()).await;
                ExpiryStep::Terminate
            }
            Some(ExpiryStep::Terminate) => {
                lease_clock::sleep_until(deadline.kill_at()).await;
                ExpiryStep::Kill
            }
            Some(ExpiryStep::Kill) => return pending().await,
        };
        *self.last_step.insert(step)
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, ExpiryTimer, LeaseDeadline, SharedDeadline, clock};

    #[test]
    fn a_deadline_that_arrives_late_is_not_extended() {
        let margin = Duration::from_secs(1);
        let mut timer = ExpiryTimer::default();
        timer.set(LeaseDeadline::new(None, margin).into());
        assert!(!timer.is_due());
        timer.set(SharedDeadline {
            lease_end_nanos: clock::now().plus(margin / 2).as_nanos(),
            margin,
        });
        assert!(timer.is_due());
    }
}
