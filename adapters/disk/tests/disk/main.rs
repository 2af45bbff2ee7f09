//! Tests of the disk adapter with real files.

mod cold;
mod common;
mod crash;
mod directory;
mod failing;
mod full;
mod images;
#[path = "../../../../tests/src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;
mod snapshots;
