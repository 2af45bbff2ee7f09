//! Counts the faults and cases of a run. One that never occurs tests nothing.

use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;

macro_rules! marks {
    ($($name:ident,)*) => {
        #[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
        pub(crate) enum Mark {
            $($name,)*
        }

        impl Mark {
            pub(crate) const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

marks! {
    LeaderKilled,
    FollowerKilled,
    AllKilled,
    ServerPaused,
    PairPartitioned,
    ServerIsolated,
    ClientsIsolated,
    SlowNetwork,
    Crowd,
    FaultsOverlap,
    UnsyncedDataLost,
    TornLogFound,
    LogTruncated,
    StartFromSnapshot,
    CatchUpBySnapshot,
    MemberReplaced,
    LockLost,
    GrantOverHttp,
    GrantThroughTunnel,
    GrantFromPool,
    ClaimForbidden,
}

pub(crate) type Marks = BTreeMap<Mark, u64>;

thread_local! {
    /// Each run has a thread of its own.
    static MARKS: RefCell<Marks> = RefCell::default();
}

impl Mark {
    pub(crate) fn hit(self) {
        MARKS.with_borrow_mut(|marks| *marks.entry(self).or_default() += 1);
    }

    pub(crate) fn hit_if(self, has_occurred: bool) {
        if has_occurred {
            self.hit();
        }
    }
}

pub(crate) fn of_this_run() -> Marks {
    MARKS.with_borrow(Marks::clone)
}
