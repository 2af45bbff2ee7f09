//! The three kinds of time. Time is always an argument in the core, never read.
//!
//! A [`HostTime`] is the time of the host's clock. It controls elections and retries, and has no
//! meaning on another server. A [`ClusterTime`] is the cluster's time. The leader writes it into every
//! log entry, and it is the only time that the lock machine uses. A [`TimeOfDay`] is for people: the
//! history shows it, and no decision about a lock depends on it.

use core::time::Duration;
use serde::{Deserialize, Serialize};

/// The nanoseconds of a duration, at most 2^64 - 1, which are 584 years.
fn saturating_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

macro_rules! instant {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            /// The beginning of time.
            pub const ZERO: Self = Self(0);
            /// The latest possible time.
            pub const MAX: Self = Self(u64::MAX);

            /// The time this many nanoseconds after the beginning.
            pub const fn from_nanos(nanos: u64) -> Self {
                Self(nanos)
            }

            /// The nanoseconds since the beginning.
            pub const fn as_nanos(self) -> u64 {
                self.0
            }

            /// The time `delay` later, at most [`Self::MAX`].
            #[must_use]
            pub fn plus(self, delay: Duration) -> Self {
                Self(self.0.saturating_add(saturating_nanos(delay)))
            }

            /// The time `age` earlier, at least [`Self::ZERO`].
            #[must_use]
            pub fn minus(self, age: Duration) -> Self {
                Self(self.0.saturating_sub(saturating_nanos(age)))
            }

            /// The time since `earlier`. Zero if `earlier` is later.
            pub const fn since(self, earlier: Self) -> Duration {
                Duration::from_nanos(self.0.saturating_sub(earlier.0))
            }
        }
    };
}

instant!(
    /// A time of the host's clock. It never goes back on one server, and has no meaning on another.
    HostTime
);
instant!(
    /// A time that the log has agreed on, counted from the founding of the cluster. It never goes
    /// back, and stands still while no quorum serves.
    ClusterTime
);

/// A time of day, in milliseconds since 1970 in UTC. It may jump in both directions.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TimeOfDay(u64);

impl TimeOfDay {
    /// The beginning of 1970.
    pub const ZERO: Self = Self(0);
    /// The latest possible time.
    pub const MAX: Self = Self(u64::MAX);

    /// The time this many milliseconds after the beginning of 1970.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// The milliseconds since the beginning of 1970.
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// The time `delay` later, at most [`Self::MAX`].
    #[must_use]
    pub fn plus(self, delay: Duration) -> Self {
        Self(self.0.saturating_add(saturating_millis(delay)))
    }

    /// The time `age` earlier, at least [`Self::ZERO`].
    #[must_use]
    pub fn minus(self, age: Duration) -> Self {
        Self(self.0.saturating_sub(saturating_millis(age)))
    }

    /// The time since `earlier`. Zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// The time between the two, in whichever order they are.
    pub const fn distance_to(self, other: Self) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }
}

fn saturating_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
