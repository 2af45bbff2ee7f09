//! The versions of the rules by which the log is applied. `machine/execute/level_upgrade.rs` tells
//! how a cluster goes from one to the next.

/// A version of the rules by which the log is applied. A higher level includes those below.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Level(u16);

impl Level {
    /// The rules of the first release.
    pub const FIRST: Self = Self(1);
    /// Requests take effect in time or never, waiting claims know the servers of their clients, work
    /// on one lock is bounded, and there are users with rights, limits and work queues.
    pub const IN_TIME: Self = Self(2);
    /// Time counts from the sender: a request can carry its client's deadline, and only a renewal
    /// that names its predecessor shortens a lease. The log has the time of day, for the history.
    pub const SENDER_TIME: Self = Self(3);
    /// The time for the answer to an offer starts when the offer is decided.
    pub const VERSION_0_3: Self = Self(4);
    /// The rules of version 0.4.
    pub const VERSION_0_4: Self = Self(5);
    /// The rules of version 0.5.
    pub const VERSION_0_5: Self = Self(6);
    /// The rules of version 0.6.
    pub const VERSION_0_6: Self = Self(7);
    /// The newest level that this program knows. A new cluster begins with it.
    pub const LATEST: Self = Self::VERSION_0_6;

    /// The level with this number, if this program knows it.
    pub const fn new(number: u16) -> Option<Self> {
        if number >= Self::FIRST.0 && number <= Self::LATEST.0 {
            Some(Self(number))
        } else {
            None
        }
    }

    /// Whether servers store this level before it begins.
    pub const fn needs_storing(self) -> bool {
        self.0 >= Self::SENDER_TIME.0
    }

    /// The number of the level.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::LATEST
    }
}
