//! What the history on disk needs from the machine: the time of day, records of events, and the
//! claims that have not ended. No rule depends on any of it, except that the origins of taints count
//! for the quota of their zone.

mod change_records;
mod closure_records;
pub(in crate::machine) mod explanation;
mod item_records;
pub(in crate::machine) mod live_claims;
pub(in crate::machine) mod recorder;
pub(in crate::machine) mod refusal_counts;
pub(in crate::machine) mod taint_origins;
pub(in crate::machine) mod wall_clock;
