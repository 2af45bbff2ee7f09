//! What surrounds a run: its trace, coverage and report, and how a failure is replayed and reduced.

pub mod case_file;
pub mod coverage;
pub mod report;
pub mod shrink;
pub mod trace;
pub mod transcript;
