//! The order of snapshots, truncations and promises: which wait for others, and which never wait.

use super::{Events, FakeGroup, RecordingPeers, test};
use crate::{
    Appended, DiskJob, Host, HostError, HostOptions, Log, Metrics, NodeInterface, NodeSender,
    SnapshotOutcome, SnapshotStore, SyncMode,
};
use bytes::Bytes;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use tenure_core::base::ids::{Ballot, Epoch, NodeId, RecordNo, Seed, Slot, SnapshotId};
use tenure_core::base::time::HostTime;
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::machine::{Limits, StateScope};
use tenure_core::node::input::Input;
use tenure_core::node::output::{HaltReason, Output, SnapshotRestorePlan};
use tenure_core::replica::durable_state::Record;
use tenure_rt::spawn;

/// A node that requests what the test asks for, and records its inputs.
struct Script {
    events: Events,
    output_rx: Receiver<Output>,
}

impl NodeInterface for Script {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Flush => out.extend(self.output_rx.try_iter()),
            Input::ChunkStored { index, .. } => self.events.add(format!("stored {index}")),
            Input::SnapshotDurable { .. } => self.events.add("durable"),
            Input::SnapshotFailed { .. } => self.events.add("failed"),
            Input::SnapshotRestored { .. } => self.events.add("restored"),
            Input::SnapshotBad { .. } => self.events.add("bad"),
            Input::ChunkLoaded { bytes, .. } => self.events.add(format!("loaded {bytes:?}")),
            Input::Promised { .. } => self.events.add("promised"),
            Input::Link { .. } => self.events.add("link"),
            _ => {}
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

struct Disk {
    events: Events,
    keeper: Option<GatedSnapshots>,
}

/// A keeper that finishes each job when the test allows it.
struct GatedSnapshots {
    events: Events,
    may: Receiver<io::Result<SnapshotOutcome>>,
}

impl GatedSnapshots {
    fn wait(&self, name: &str) -> io::Result<SnapshotOutcome> {
        self.events.add(format!("begins {name}"));
        // After the test all jobs end.
        let outcome = self.may.recv().unwrap_or(Ok(SnapshotOutcome::Durable));
        self.events.add(format!("ends {name}"));
        outcome
    }
}

impl Drop for GatedSnapshots {
    fn drop(&mut self) {
        self.events.add("keeper ends");
    }
}

impl SnapshotStore<Slot> for GatedSnapshots {
    fn write_chunk(&mut self, _: Slot, index: u32, _: &Bytes) -> io::Result<()> {
        self.wait(&format!("chunk {index}")).map(drop)
    }

    fn begin_peer_snapshot(&mut self, received: SnapshotRestorePlan) {
        self.events.add(format!("receives {}", received.id.slot));
    }

    fn abort_snapshot(&mut self) -> io::Result<()> {
        self.wait("give up").map(drop)
    }

    fn finish_snapshot(
        &mut self,
        _: SnapshotId,
        _: u32,
        _: &[SnapshotId],
    ) -> io::Result<SnapshotOutcome> {
        self.wait("done")
    }

    fn load_chunk(&mut self, _: SnapshotId, _: u32) -> io::Result<Option<Bytes>> {
        self.wait("load").map(|_| Some(Bytes::from_static(b"it")))
    }

    fn commit_truncation(&mut self, upto: &mut Slot) -> io::Result<()> {
        self.wait(&format!("truncate {upto}")).map(drop)
    }

    fn remove_truncated(&mut self) -> io::Result<()> {
        self.wait("tidy").map(drop)
    }
}

impl Log for Disk {
    type Group = FakeGroup;
    type Truncation = Slot;

    fn append(&mut self, _: RecordNo, _: &Record) -> io::Result<Appended> {
        Ok(Appended::Added)
    }

    fn take_snapshot_store(&mut self) -> Option<Box<dyn SnapshotStore<Slot>>> {
        Some(Box::new(self.keeper.take()?))
    }

    fn begin_truncate(&mut self, upto: Slot, _: SnapshotId) -> io::Result<Option<Slot>> {
        Ok(Some(upto))
    }

    fn end_truncate(&mut self, upto: Slot) {
        self.events.add(format!("truncated {upto}"));
    }

    fn seal_group(&mut self) -> io::Result<FakeGroup> {
        Ok(FakeGroup {
            events: self.events.clone(),
            gate: None,
        })
    }

    fn store_promise(&mut self, ballot: Ballot, _: Option<Membership>) -> DiskJob<()> {
        self.events.add(format!("promise {}", ballot.round));
        Box::new(|| Ok(()))
    }

    fn close(&mut self) -> io::Result<()> {
        self.events.add("close");
        Ok(())
    }

    fn load_entries(&mut self, _: Slot, _: Slot) -> DiskJob<Vec<Entry>> {
        Box::new(|| Ok(Vec::new()))
    }
}

struct Rig {
    events: Events,
    sender: NodeSender,
    output_tx: Sender<Output>,
    may: Sender<io::Result<SnapshotOutcome>>,
    end: tenure_rt::JoinHandle<Result<(), HostError>>,
}

impl Rig {
    fn start() -> Self {
        let events = Events::default();
        let (output_tx, output_rx) = channel();
        let (let_end, may) = channel();
        let node = Script {
            events: events.clone(),
            output_rx,
        };
        let keeper = GatedSnapshots {
            events: events.clone(),
            may,
        };
        let log = Disk {
            events: events.clone(),
            keeper: Some(keeper),
        };
        let (sender, inbox) = NodeSender::new();
        let options = HostOptions {
            me: NodeId::new(1),
            sync: SyncMode::Inline,
            metrics: Metrics::default(),
        };
        let host = Host::new(node, log, RecordingPeers(events.clone()), inbox, options);
        Self {
            events,
            sender,
            output_tx,
            may: let_end,
            end: spawn(host.run()),
        }
    }

    /// Lets the node request these outputs in the next round.
    async fn emit(&self, outputs: Vec<Output>) {
        for output in outputs {
            self.output_tx.send(output).expect("the node lives");
        }
        let linked = self.sender.report_link_state(NodeId::new(2), true).await;
        linked.expect("the host runs");
    }

    fn finish_job(&self, outcome: io::Result<SnapshotOutcome>) {
        self.may.send(outcome).expect("the keeper lives");
    }
}

fn id() -> SnapshotId {
    let slot = Slot::new(7);
    SnapshotId { slot, hash: 1 }
}

fn chunk(index: u32) -> Output {
    Output::SnapshotChunk {
        slot: Slot::new(7),
        index,
        bytes: Bytes::from_static(b"chunk"),
        received: None,
    }
}

fn done() -> Output {
    Output::SnapshotDone {
        id: id(),
        chunks: 2,
        keep: Vec::new(),
    }
}

fn truncate(upto: u64) -> Output {
    Output::Truncate {
        upto: Slot::new(upto),
        snapshot: id(),
    }
}

fn promise(round: u64) -> Output {
    let mut ballot = Ballot::ZERO;
    for _ in 0..round {
        ballot = ballot.next_for(NodeId::new(1));
    }
    Output::Promise {
        ballot,
        membership: None,
    }
}

#[test]
fn a_snapshot_is_written_beside_the_loop() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![chunk(0), chunk(1), done()]).await;
        rig.events.wait_for("begins chunk 0", 1).await;
        // The disk is slow, and the loop does not wait for it.
        rig.emit(vec![promise(1)]).await;
        rig.events.wait_for("promised", 1).await;
        assert_eq!(rig.events.count("ends chunk 0"), 0);
        for _ in 0..3 {
            rig.finish_job(Ok(SnapshotOutcome::Durable));
        }
        rig.events.wait_for("durable", 1).await;
        let events = rig.events.all();
        let position = |name: &str| events.iter().position(|event| event == name);
        assert!(
            position("stored 0") < position("stored 1")
                && position("stored 1") < position("durable")
        );
        assert!(
            position("ends done") < position("durable"),
            "it is said only then"
        );
    });
}

#[test]
fn a_snapshot_that_was_given_up_stops_nothing() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![chunk(0), done()]).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.finish_job(Ok(SnapshotOutcome::Aborted("no room".to_owned())));
        rig.events.wait_for("failed", 1).await;
        // The same holds for a chunk for a peer that can't be read.
        let load = || Output::LoadChunk { id: id(), index: 0 };
        rig.emit(vec![load(), load()]).await;
        rig.finish_job(Err(io::Error::other("rotten")));
        rig.events.wait_for("loaded None", 1).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.events.wait_for("loaded Some(b\"it\")", 1).await;
        rig.sender.stop().await;
        assert!(matches!(rig.end.await, Ok(Ok(()))));
    });
}

/// Restoring a peer's snapshot takes a second for a million locks, and so does dropping a machine.
/// Both run beside the loop.
#[test]
fn a_snapshot_of_a_peer_is_read_back_beside_the_loop() {
    test(async {
        let rig = Rig::start();
        let Output::SnapshotChunk {
            slot, index, bytes, ..
        } = chunk(0)
        else {
            panic!("it is a chunk");
        };
        let received = Some(SnapshotRestorePlan {
            id: id(),
            limits: Limits::default(),
            seed: Seed::new(1),
            scope: StateScope::Full,
        });
        let first = Output::SnapshotChunk {
            slot,
            index,
            bytes,
            received,
        };
        rig.emit(vec![first, chunk(1), done()]).await;
        for _ in 0..2 {
            rig.finish_job(Ok(SnapshotOutcome::Durable));
        }
        rig.events.wait_for("begins done", 1).await;
        rig.emit(vec![promise(1)]).await;
        rig.events.wait_for("promised", 1).await;
        assert_eq!(rig.events.count("receives 7"), 1, "with its first chunk");
        rig.finish_job(Ok(SnapshotOutcome::Restored(Box::default())));
        rig.events.wait_for("restored", 1).await;
        rig.emit(vec![chunk(0), done()]).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.finish_job(Ok(SnapshotOutcome::Bad("it is none".to_owned())));
        rig.events.wait_for("bad", 1).await;
        assert_eq!(rig.events.count("durable"), 0);
    });
}

#[test]
fn a_disk_that_fails_under_a_snapshot_stops_the_server() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![chunk(0), done()]).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.finish_job(Err(io::Error::other("no more")));
        let ended = rig.end.await.expect("it does not panic");
        let message = ended.expect_err("it must not go on").to_string();
        assert_eq!(
            message,
            "stopped, because the log can't be made durable: no more"
        );
        assert_eq!(rig.events.count("durable"), 0);
    });
}

/// Before the same process opens the disk again for another role, it checks for failures. By then
/// no job may be under way, since its failure would be missed.
#[test]
fn a_disk_is_closed_when_no_thread_makes_a_snapshot_there_any_more() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![chunk(0)]).await;
        rig.events.wait_for("begins chunk 0", 1).await;
        let epoch = Epoch::new(2);
        let reason = HaltReason::Role { epoch };
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.emit(vec![Output::Halt { reason }]).await;
        let end = rig.end.await.expect("the task lives");
        assert!(matches!(end, Err(HostError::Halt(_))), "{end:?}");
        let events = rig.events.all();
        let position = |name: &str| events.iter().position(|event| event == name);
        let ended = position("keeper ends").expect("it is waited for");
        assert!(Some(ended) < position("close"), "{events:?}");
    });
}

/// At most one change of the superblock is in flight (rule 4).
#[test]
fn a_promise_waits_for_a_truncation_and_the_next_one_for_both() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![truncate(5)]).await;
        rig.events.wait_for("begins truncate 5", 1).await;
        rig.emit(vec![promise(1), truncate(6)]).await;
        // Only the last one counts.
        rig.emit(vec![truncate(7)]).await;
        rig.events.wait_for("link", 3).await;
        assert_eq!(rig.events.count("promise 1"), 0);
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        // The promise does not wait for the removal of files.
        rig.events.wait_for("promise 1", 1).await;
        rig.events.wait_for("begins tidy", 1).await;
        assert_eq!(rig.events.count("ends tidy"), 0);
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.events.wait_for("begins truncate 7", 1).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.events.wait_for("truncated 7", 1).await;
        let events = rig.events.all();
        let position = |name: &str| events.iter().position(|event| event == name);
        assert!(position("truncated 5") < position("promise 1"));
        assert!(position("promise 1") < position("begins truncate 7"));
        assert_eq!(rig.events.count("begins truncate 6"), 0);
    });
}

/// A promise waits for the four syncs of a truncation, but never for earlier jobs.
#[test]
fn a_truncation_begins_when_nothing_stands_before_it() {
    test(async {
        let rig = Rig::start();
        rig.emit(vec![chunk(0), truncate(5)]).await;
        rig.events.wait_for("begins chunk 0", 1).await;
        rig.emit(vec![promise(1)]).await;
        rig.events.wait_for("promised", 1).await;
        assert_eq!(rig.events.count("begins truncate 5"), 0);
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.events.wait_for("begins truncate 5", 1).await;
        rig.finish_job(Ok(SnapshotOutcome::Durable));
        rig.events.wait_for("truncated 5", 1).await;
    });
}

/// Chunks beyond the limit are dropped, and each is answered.
#[test]
fn a_full_queue_is_an_answer() {
    test(async {
        let rig = Rig::start();
        let max =
            u32::try_from(tenure_core::base::limits::SNAPSHOT_CHUNKS_OPEN).expect("it is small");
        rig.emit((0..=max).map(chunk).collect()).await;
        rig.events.wait_for(&format!("stored {max}"), 1).await;
        assert_eq!(rig.events.count("stored 0"), 0);
        rig.emit(vec![done(), done()]).await;
        rig.events.wait_for("failed", 1).await;
        for _ in 0..=max {
            rig.finish_job(Ok(SnapshotOutcome::Durable));
        }
        rig.events.wait_for("durable", 1).await;
    });
}
