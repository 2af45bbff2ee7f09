//! What the history on disk needs from the machine: the time of day, records of events, and the
//! grants that have not ended. No rule depends on any of it.

mod change_records;
mod item_records;
pub(in crate::machine) mod live_grants;
pub(in crate::machine) mod recorder;
pub(in crate::machine) mod wall_clock;
