//! Tests of the disk adapter with real files.

mod common;
mod crash;
mod crash_images;
mod directory;
mod full;
mod io_errors;
mod reclaimed_pages;
#[path = "../../../../tests/src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;
mod snapshots;
