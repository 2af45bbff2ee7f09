//! A disk that hangs in any of its jobs. The loop goes on, and the node gets each result only when
//! the job has ended.

use super::{Events, RecordingPeers};
use crate::{
    Appended, DiskJob, Host, HostError, HostOptions, Log, Metrics, NodeInterface, NodeSender,
    SealedGroup, SyncMode,
};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, Epoch, NodeId, RecordNo, Slot, SnapshotId};
use tenure_core::base::time::HostTime;
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::node::input::Input;
use tenure_core::node::output::{HaltReason, Output};
use tenure_core::replica::durable_state::Record;
use tenure_rt::{blocking_calls, lock, select, yield_now};

/// A node that requests what the test asks for, and records the results.
struct Script(Events, Receiver<Output>);

impl NodeInterface for Script {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Link { up: true, .. } => {
                out.extend(self.1.try_iter());
                self.0.add("link");
            }
            // Begins a chain: each further output follows when the one before is durable.
            Input::Link { up: false, .. } => {
                out.extend(self.1.try_recv());
                self.0.add("chain");
            }
            Input::Promised { .. } => self.0.add("done promise"),
            Input::LevelStored { .. } => self.0.add("done level"),
            Input::Loaded { .. } => self.0.add("done load"),
            Input::Durable { .. } => {
                if self.0.count("chain") == 1 {
                    out.extend(self.1.try_recv());
                }
                self.0.add("done sync");
            }
            _ => {}
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

/// Each job waits for its result from the test.
#[derive(Clone)]
struct Disk {
    events: Events,
    results: Arc<Mutex<Receiver<io::Result<()>>>>,
    lacks_segment: Arc<AtomicBool>,
}

impl Disk {
    fn job<T: Default>(&self, name: &'static str) -> DiskJob<T> {
        let disk = self.clone();
        Box::new(move || {
            disk.events.add(format!("begins {name}"));
            let result = lock(&disk.results).recv_timeout(Duration::from_secs(20));
            result.map_err(io::Error::other)?.map(|()| T::default())
        })
    }
}

impl SealedGroup for DiskJob<()> {
    fn sync(self) -> io::Result<()> {
        self()
    }
}

impl Log for Disk {
    type Group = DiskJob<()>;
    type Truncation = ();

    fn append(&mut self, _: RecordNo, _: &Record) -> io::Result<Appended> {
        self.events.add("append");
        Ok(Appended::Added)
    }

    fn is_awaiting_segment(&mut self, _: Option<&Record>) -> bool {
        self.lacks_segment.load(Ordering::Relaxed)
    }

    fn begin_truncate(&mut self, _: Slot, _: SnapshotId) -> io::Result<Option<()>> {
        self.events.add("truncate");
        Ok(None)
    }

    fn seal_group(&mut self) -> io::Result<DiskJob<()>> {
        Ok(self.job("sync"))
    }

    fn store_promise(&mut self, _: Ballot, _: Option<Membership>) -> DiskJob<()> {
        self.job("promise")
    }

    fn store_level(&mut self, _: Level) -> DiskJob<()> {
        self.job("level")
    }

    fn load_entries(&mut self, _: Slot, _: Slot) -> DiskJob<Vec<Entry>> {
        self.job("load")
    }
}

struct Rig {
    events: Events,
    sender: NodeSender,
    output_tx: Sender<Output>,
    results: Sender<io::Result<()>>,
    lacks_segment: Arc<AtomicBool>,
}

impl Rig {
    /// Lets the node request these outputs, and waits for that round.
    async fn round(&self, outputs: impl IntoIterator<Item = Output>) {
        let links = self.events.count("link");
        for output in outputs {
            self.output_tx.send(output).expect("the node lives");
        }
        let linked = self.sender.report_link_state(NodeId::new(2), true).await;
        linked.expect("the host runs");
        self.events.wait_for("link", links + 1).await;
    }

    /// Checks that the loop runs while the job hangs, and lets the job end.
    async fn finish(&self, name: &str) {
        let done = format!("done {name}");
        self.events.wait_for(&format!("begins {name}"), 1).await;
        self.round([]).await;
        assert_eq!(self.events.count(&done), 0);
        self.results.send(Ok(())).expect("the disk lives");
        self.events.wait_for(&done, 1).await;
    }
}

/// Runs a host as a server does, until it or `body` ends. Returns the host's result in the first case.
fn run<F: Future<Output = ()> + Send>(
    body: impl FnOnce(Rig) -> F,
) -> Option<Result<(), HostError>> {
    let events = Events::default();
    let ((output_tx, output_rx), (results, gate)) = (channel(), channel());
    let (sender, inbox) = NodeSender::new();
    let disk = Disk {
        events: events.clone(),
        results: Arc::new(Mutex::new(gate)),
        lacks_segment: Arc::default(),
    };
    let options = HostOptions {
        me: NodeId::new(1),
        sync: SyncMode::Adaptive,
        metrics: Metrics::default(),
    };
    let body = body(Rig {
        events: events.clone(),
        sender,
        output_tx,
        results,
        lacks_segment: Arc::clone(&disk.lacks_segment),
    });
    let node = Script(events.clone(), output_rx);
    let host = Host::new(node, disk, RecordingPeers(events), inbox, options);
    let ran = blocking_calls::block_on(async {
        select! { biased;
            ended = host.run() => Some(ended),
            () = body => None,
        }
    });
    ran.expect("the runtime starts")
}

/// The output that makes the disk do this job.
fn output(job: &str) -> Output {
    let (ballot, membership, slot) = (Ballot::ZERO, None, Slot::new(1));
    let (level, number) = (Level::LATEST, RecordNo::new(1));
    let (record, snapshot) = (
        Record::DecidedHint { upto: slot },
        SnapshotId { slot, hash: 1 },
    );
    let (from, upto) = (slot, slot);
    match job {
        "promise" => Output::Promise { ballot, membership },
        "level" => Output::StoreLevel { level },
        "load" => Output::Load { from, upto },
        "sync" => Output::Append { number, record },
        "truncate" => Output::Truncate { upto, snapshot },
        _ => panic!("there is no job {job}"),
    }
}

/// A new disk counts as fast, so the sync begins on the node's thread.
const JOBS: [&str; 4] = ["promise", "level", "load", "sync"];

#[test]
fn the_loop_runs_while_any_job_hangs() {
    for job in JOBS {
        let ended = run(async |rig| {
            rig.round([output(job)]).await;
            rig.finish(job).await;
        });
        assert!(ended.is_none(), "{job}: {ended:?}");
    }
}

#[test]
fn tasks_and_inputs_get_their_turn_in_a_chain_of_fast_syncs() {
    const SYNCS: usize = 100;
    let ended = run(async |rig| {
        for _ in 0..SYNCS {
            rig.output_tx.send(output("sync")).expect("the node lives");
            rig.results.send(Ok(())).expect("the disk lives");
        }
        let (events, sender) = (rig.events.clone(), rig.sender.clone());
        let task = tenure_rt::spawn(async move {
            for next in ["done sync", "chain"] {
                let linked = sender.report_link_state(NodeId::new(2), false).await;
                linked.expect("the host runs");
                let before = events.count(next);
                while events.count(next) == before {
                    yield_now().await;
                }
            }
            events.count("done sync")
        });
        let syncs = task.await.expect("no panic");
        assert!(syncs < 10, "{syncs} syncs");
    });
    assert!(ended.is_none(), "{ended:?}");
}

#[test]
fn any_job_that_fails_stops_the_server() {
    for job in JOBS {
        let ended = run(async |rig| {
            rig.round([output(job)]).await;
            let failed = rig.results.send(Err(io::Error::other("it is gone")));
            failed.expect("the disk lives");
            rig.events.wait_for("never", 1).await;
        });
        let error = ended.expect("the host ends").expect_err("it failed");
        assert!(error.to_string().ends_with("it is gone"), "{job}: {error}");
    }
}

#[test]
fn a_record_waits_for_its_segment_and_the_loop_does_not() {
    let ended = run(async |rig| {
        rig.lacks_segment.store(true, Ordering::Relaxed);
        rig.round([output("sync")]).await;
        rig.round([]).await;
        assert_eq!(rig.events.count("append"), 0);
        // No input follows: the host looks by itself.
        rig.lacks_segment.store(false, Ordering::Relaxed);
        rig.finish("sync").await;
    });
    assert!(ended.is_none(), "{ended:?}");
}

/// The superblock has one change at a time (rule 4), and a load may need the oldest segments.
#[test]
fn a_truncation_waits_for_a_promise_a_level_and_a_load() {
    for jobs in [&["promise", "level"][..], &["load"]] {
        let ended = run(async |rig| {
            let outputs = jobs.iter().map(|job| output(job));
            rig.round(outputs.chain([output("truncate")])).await;
            for job in jobs {
                assert_eq!(rig.events.count("truncate"), 0, "before the {job}");
                rig.finish(job).await;
            }
            rig.events.wait_for("truncate", 1).await;
        });
        assert!(ended.is_none(), "{jobs:?}: {ended:?}");
    }
}

/// The same process opens the disk again, and would miss the failure.
#[test]
fn a_server_of_another_role_waits_for_its_promise() {
    let ended = run(async |rig| {
        let epoch = Epoch::new(2);
        let reason = HaltReason::Role { epoch };
        rig.round([output("promise"), Output::Halt { reason }])
            .await;
        rig.round([]).await;
        let failed = rig.results.send(Err(io::Error::other("it is gone")));
        failed.expect("the disk lives");
        rig.events.wait_for("never", 1).await;
    });
    assert!(
        matches!(ended, Some(Err(HostError::Disk { .. }))),
        "{ended:?}"
    );
}
