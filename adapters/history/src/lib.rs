//! The history of locks on a server's disk. It is outside the agreed state, and never delays a lock.
//!
//! ```text
//!  node ── batches ──> History ──> thread `history` ──> Store ──> segments, manifest
//!  HTTP ── searches ─> History ──> threads `history-read` <── ZoneView ──┘
//! ```
//! Data is only appended, and deleted in whole files. So it needs neither the indexes nor the
//! compaction of a database, which would take several times the space and the processor time.
//!
//! Each module uses only modules that are listed before it.
//!
//! | module | contents |
//! |---|---|
//! | `files` | the folder, on a disk or in memory |
//! | `format` | blocks, their summaries and filters; checksums |
//! | `zone_log` | the segments and gaps of one zone |
//! | `view` | reads the history of a zone as it was at one moment |
//! | `search` | events, grants, waits, closures, statistics, and extracts for other servers |
//! | `store` | appends, commits, fills gaps, and deletes what is too old or too much |
//! | `threads` | runs a store and its searches, with the feature of this name |

mod files;
mod format;
mod search;
mod store;
#[cfg(test)]
mod tests;
#[cfg(feature = "threads")]
mod threads;
mod view;
mod zone_log;

pub use files::{DiskFiles, DiskRoom, FOLDER, Files, MemoryFiles};
pub use search::deletion::estimate_deleted_events;
pub use search::events::{EventCursor, EventSearch, FoundEvents};
pub use search::extract::Extract;
pub use search::filter::{Filter, Period};
pub use search::statistics::{
    IntervalTotals, ItemCounts, LockWaits, Overlap, Percentiles, RefusalGroup, Refusals,
    Statistics, Step,
};
pub use store::{OpenError, Store};
#[cfg(feature = "threads")]
pub use threads::{History, HistoryThread, Unavailable};
pub use view::{Coverage, ZoneView};
