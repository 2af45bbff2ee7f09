//! The snapshot outputs of servers.

use super::World;
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use crate::server::FetchedChunk;
use tenure_core::base::ids::{Boot, SnapshotId};
use tenure_core::machine::StateScope;
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::replica::message::Message;

/// A server that received a chunk less than this ago is still fetching the snapshot. Servers wait
/// longer than this for a chunk.
const FRESH: Nanos = 400 * MS;
/// How many snapshots in a row may be replaced while a server fetches them.
const TAKEN_AWAY_MAX: u32 = 3;

impl World {
    pub(super) fn handle_snapshot_output(&mut self, index: usize, output: Output) {
        let now = self.now;
        let marks = &mut self.marks;
        let server = &mut self.servers[index];
        let begun = match output {
            Output::SnapshotChunk {
                slot,
                index: chunk,
                bytes,
                received,
            } => server.append_snapshot_chunk(now, slot, chunk, &bytes, received, marks),
            Output::SnapshotDone { id, chunks, keep } => {
                // No note follows for a snapshot that is kept only for others, so its fetch ends
                // here.
                let process = server.process_ref();
                let fetched = process.and_then(|process| process.fetched);
                let is_fetched = fetched.is_some_and(|fetched| fetched.id == id);
                let begun = server.begin_snapshot_sync(now, id, chunks, keep, marks);
                if is_fetched {
                    self.on_fetch_ended(index, true);
                }
                begun
            }
            Output::SnapshotAbandoned => return server.abort_snapshot(),
            Output::Truncate { upto, snapshot } => {
                server.begin_truncate(now, upto, snapshot, marks)
            }
            Output::LoadChunk { id, index: chunk } => {
                let bytes = server.load_snapshot_chunk(id, chunk);
                let view = server.process_ref().map(|process| process.node.view());
                let is_witness =
                    view.is_some_and(|view| view.machine.scope() == StateScope::Witness);
                marks.hit_if(is_witness && bytes.is_some(), Mark::OpaqueServed);
                let loaded = Input::ChunkLoaded {
                    id,
                    index: chunk,
                    bytes,
                };
                match server.delay_loaded_chunk(now, loaded) {
                    Ok(begun) => Some(begun),
                    Err(loaded) => return self.push_input(index, *loaded),
                }
            }
            Output::Send { .. }
            | Output::Reply { .. }
            | Output::Append { .. }
            | Output::Promise { .. }
            | Output::Load { .. }
            | Output::StoreLevel { .. }
            | Output::History(_)
            | Output::Retire(_)
            | Output::Configured { .. }
            | Output::Event(_)
            | Output::Halt { .. } => return,
        };
        self.schedule_disk_op(index, begun);
    }

    /// Marks what arrives at a server.
    pub(super) fn observe_snapshot_message(
        &mut self,
        to: usize,
        from: usize,
        boot: Boot,
        message: &Message,
    ) {
        let at = self.now;
        let Some(process) = self.servers[to].process() else {
            return;
        };
        if let Message::SnapshotOffer { id, .. } = message {
            let view = process.node.view();
            let leads = view.role == "leader" && id.slot > view.decided;
            self.marks.hit_if(leads, Mark::OfferedWhileLeading);
        }
        if let Message::SnapshotChunk { id, .. } = message
            && !process.snapshots.is_busy()
            && process.requested_snapshot == Some(*id)
        {
            let resumed = |last: FetchedChunk| last.id == *id && last.source.0 != from;
            let resumed = process.fetched.is_some_and(resumed);
            self.marks.hit_if(resumed, Mark::TransferResumed);
            let id = *id;
            process.fetched = Some(FetchedChunk {
                id,
                source: (from, boot),
                at,
            });
        }
    }

    /// Notes that a server asks `source` for a chunk. A fetch may begin again with a newer snapshot
    /// because messages overtake each other, but not again and again: under load it would never
    /// finish.
    pub(super) fn on_chunk_requested(&mut self, index: usize, source: usize, id: SnapshotId) {
        let now = self.now;
        let source_boot = self.servers[source].boot_number();
        let has_space = self.servers[source]
            .process_ref()
            .is_some_and(|process| !process.snapshots.was_pruned);
        let Some(process) = self.servers[index].process() else {
            return;
        };
        process.requested_snapshot = Some(id);
        let is_cut = |last: &mut FetchedChunk| {
            last.source == (source, source_boot) && last.id.slot < id.slot && now - last.at < FRESH
        };
        let Some(last) = process.fetched.take_if(is_cut) else {
            return;
        };
        process.fetch_restarts += u32::from(has_space);
        self.checkers.errors.check(
            process.fetch_restarts <= TAKEN_AWAY_MAX,
            "a server that fetches a snapshot completes it",
            || {
                format!(
                    "server {} asks server {} for snapshot {id} after a part of {}",
                    index + 1,
                    source + 1,
                    last.id
                )
            },
        );
    }

    /// A fetch ended, successfully or not. A later offer does not interrupt it.
    pub(super) fn on_fetch_ended(&mut self, index: usize, is_whole: bool) {
        if let Some(process) = self.servers[index].process() {
            process.fetched = None;
            process.requested_snapshot = None;
            if is_whole {
                process.fetch_restarts = 0;
            }
        }
    }
}
