//! What the history on disk needs from the machine: the time of day, records of events, and the
//! claims that have not ended. No rule depends on any of it.

mod change_records;
pub(in crate::machine) mod explanation;
mod item_records;
pub(in crate::machine) mod live_claims;
pub(in crate::machine) mod recorder;
pub(in crate::machine) mod wall_clock;
