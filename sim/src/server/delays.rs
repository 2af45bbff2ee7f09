//! What a process waits for: its own work, the sync of a fast disk, and reads.
//!
//! | in the host | here |
//! |---|---|
//! | the steps of the node | the process is busy for the price of their work |
//! | the write and sync of a group on a fast disk, with its page faults | it is busy until they end, or until the standby thread would take over |
//! | those on a slow disk, a missing segment, promises, snapshots, reads | it goes on, and gets the result later |

use super::{DiskDone, SLOW_DISK_MAX, ScheduledDiskOp, Server};
use crate::Nanos;
use crate::run::coverage::{Mark, Marks};
use std::time::Duration;
use tenure_core::base::ids::Slot;
use tenure_core::base::limits::SYNC_BLOCKS_MAX;
use tenure_core::base::time::HostTime;
use tenure_core::entry::Entry;
use tenure_core::node::input::Input;

impl Server {
    /// Whether the work of its last round is not done yet.
    pub fn is_busy_with_round(&self, now: Nanos) -> bool {
        let process = self.process_ref();
        process.is_some_and(|process| now < self.round_at + process.work_time)
    }

    /// Makes the process wait for a sync of the log that lasts until `ends`, if the host would.
    pub(super) fn wait_for_sync(&mut self, now: Nanos, ends: Nanos, marks: &mut Marks) {
        let disk_blocks = self.knobs.disk_blocks;
        let Some(process) = self.process().filter(|_| disk_blocks) else {
            return;
        };
        let takes = Duration::from_nanos(ends - now);
        let began_at = HostTime::from_nanos(now);
        if process
            .syncs
            .begin_sync(began_at, process.node.is_load_serial())
        {
            marks.hit_if(process.syncs.is_slow(), Mark::SerialSyncBlocks);
            marks.hit(Mark::SyncBlocks);
            marks.hit_if(takes > SYNC_BLOCKS_MAX, Mark::StandbyTakesOver);
            let until = now + takes.min(SYNC_BLOCKS_MAX).as_nanos() as Nanos;
            process.busy_until = process.busy_until.max(until);
        }
        process.syncs.record_sync(takes, HostTime::from_nanos(ends));
    }

    /// Until when a fault of the disk holds up a read that begins now.
    fn reads_blocked_until(&self, now: Nanos) -> Nanos {
        let slow_until = match self.knobs.disk_blocks {
            true => self.slow_disk_until.min(now + SLOW_DISK_MAX),
            false => 0,
        };
        slow_until.max(self.hangs_until)
    }

    /// Passes loaded entries to the node later.
    pub fn delay_loaded_entries(
        &mut self,
        now: Nanos,
        first: Slot,
        entries: Vec<Entry>,
    ) -> Option<ScheduledDiskOp> {
        let at = (now + self.knobs.sync_min).max(self.reads_blocked_until(now));
        let loading = &mut self.process()?.loading;
        let open = loading.replace(Input::Loaded { first, entries });
        assert!(open.is_none(), "the log is read one piece at a time");
        Some((at, DiskDone::Load))
    }

    /// Passes a loaded chunk to the node later, if the disk holds it up. Otherwise returns it.
    pub fn delay_loaded_chunk(
        &mut self,
        now: Nanos,
        loaded: Input,
    ) -> Result<ScheduledDiskOp, Box<Input>> {
        let at = self.reads_blocked_until(now);
        let Some(process) = self.process().filter(|_| at > now) else {
            return Err(Box::new(loaded));
        };
        let open = process.loading_chunk.replace(loaded);
        assert!(open.is_none(), "one chunk is read at a time");
        Ok((at, DiskDone::LoadChunk))
    }
}
