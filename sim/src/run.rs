//! What surrounds a run: its start, trace and coverage, the totals and report of many runs, and how
//! a failure is replayed and reduced.

pub mod arguments;
pub mod case_file;
pub mod coverage;
pub mod report;
pub mod runner;
pub mod shrink;
pub mod totals;
pub mod trace;
pub mod transcript;
