//! The loop with a scripted node, a scripted disk and real time.

mod disconnects;
mod hung_disk;
mod shutdown;
mod snapshots;

use crate::{
    Appended, Conn, DiskJob, Host, HostError, HostOptions, Log, Metrics, NodeInterface, NodeSender,
    Peers, Replies, SealedGroup, SyncMode,
};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::{Ballot, Boot, NodeId, RecordNo, Slot, TraceId, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Membership, Principal};
use tenure_core::entry::Entry;
use tenure_core::node::input::{ClientRequest, DiskSpace, Input, Request, RequestTiming};
use tenure_core::node::output::{Failure, HaltReason, Output, Reply};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::replica::durable_state::Record;
use tenure_core::replica::message::Message;
use tenure_rt::{block_on, clock, spawn};

/// The events of a test, in order.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<String>>>);

impl Events {
    fn add(&self, event: impl Into<String>) {
        self.0
            .lock()
            .expect("no test panics in it")
            .push(event.into());
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().expect("no test panics in it").clone()
    }

    fn count(&self, expected: &str) -> usize {
        self.all().iter().filter(|event| *event == expected).count()
    }

    async fn wait_for(&self, expected: &str, count: usize) {
        let limit = Duration::from_secs(20);
        let seen = clock::timeout(limit, async {
            while self.count(expected) < count {
                clock::sleep(Duration::from_millis(1)).await;
            }
        });
        assert!(
            seen.await.is_some(),
            "no {count} x {expected}: {:?}",
            self.all()
        );
    }
}

/// For each request, appends a record and sends a message. Answers when the record is durable.
pub(crate) struct Script {
    events: Events,
    next: RecordNo,
    requests: Vec<(RecordNo, tenure_core::base::ids::Tag)>,
    /// Why it halts at request [`HALTING`], which it answers in the same step.
    halts: Option<HaltReason>,
    /// The time that it got with the latest request.
    request_time: Arc<Mutex<HostTime>>,
    /// The number of loaded pieces of the log since request [`LOADING`].
    pieces: u64,
}

const HALTING: u64 = 9;
/// It loads the log until a message of a peer arrives.
const LOADING: u64 = 1_000;
const PIECES_MAX: u64 = 10_000;

impl Script {
    fn load(&mut self, out: &mut Vec<Output>) {
        if self.events.count("heard") > 0 || self.pieces == PIECES_MAX {
            return self.events.add("loaded");
        }
        self.pieces += 1;
        let (from, upto) = (Slot::new(1), Slot::new(1));
        out.push(Output::Load { from, upto });
    }
}

impl NodeInterface for Script {
    fn step(&mut self, now: HostTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Request { tag, .. } => {
                *self.request_time.lock().expect("no test panics in it") = now;
                if let Some(reason) = self.halts.take_if(|_| tag.request == HALTING) {
                    let reply = Reply::Failed(Failure::Busy);
                    out.push(Output::Reply { tag, reply });
                    out.push(Output::Halt { reason });
                    return;
                }
                if tag.request == LOADING {
                    self.events.add("loads");
                    return self.load(out);
                }
                self.next = self.next.next();
                self.requests.push((self.next, tag));
                out.push(Output::Append {
                    number: self.next,
                    record: Record::DecidedHint { upto: Slot::new(1) },
                });
                out.push(Output::Send {
                    to: NodeId::new(2),
                    message: Message::CatchUp { from: Slot::new(1) },
                });
            }
            Input::Durable { through } => {
                self.events.add(format!("durable {through}"));
                for (number, tag) in &self.requests {
                    if *number <= through {
                        let reply = Reply::Failed(Failure::Busy);
                        out.push(Output::Reply { tag: *tag, reply });
                    }
                }
                self.requests.retain(|(number, _)| *number > through);
            }
            Input::Gone { tag, .. } => self.events.add(format!("gone {}", tag.request)),
            Input::Closed { .. } => self.events.add("closed"),
            Input::Promised { .. } => self.events.add("promised"),
            Input::Link { .. } => out.push(Output::Promise {
                ballot: Ballot::ZERO,
                membership: None,
            }),
            Input::Flush => self.events.add("flush"),
            Input::Space { space } => self.events.add(format!("space {space:?}")),
            Input::Peer { .. } => self.events.add("heard"),
            Input::Loaded { .. } => self.load(out),
            Input::Tick
            | Input::Congestion { .. }
            | Input::LevelStored { .. }
            | Input::ChunkStored { .. }
            | Input::HandOver { .. }
            | Input::WallClock { .. }
            | Input::Secrets { .. }
            | Input::Stop
            | Input::SnapshotDurable { .. }
            | Input::SnapshotFailed { .. }
            | Input::SnapshotRestored { .. }
            | Input::SnapshotBad { .. }
            | Input::ChunkLoaded { .. } => {}
        }
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

pub(crate) struct Disk {
    events: Events,
    /// Records in the open group, and how many fit.
    open: usize,
    open_max: usize,
    has_space: Arc<AtomicBool>,
    is_full: Arc<AtomicBool>,
    is_broken: Arc<AtomicBool>,
    /// One result for each sync that may end, if syncs must wait.
    gate: Option<Arc<Mutex<Receiver<io::Result<()>>>>>,
}

pub(crate) struct FakeGroup {
    events: Events,
    gate: Option<Arc<Mutex<Receiver<io::Result<()>>>>>,
}

impl Log for Disk {
    type Group = FakeGroup;
    type Truncation = ();

    fn append(&mut self, number: RecordNo, _: &Record) -> io::Result<Appended> {
        if self.open == self.open_max {
            return Ok(Appended::GroupFull);
        }
        if self.is_full.load(Ordering::Relaxed) {
            return Ok(Appended::DiskFull);
        }
        self.open += 1;
        self.events.add(format!("append {number}"));
        Ok(Appended::Added)
    }

    fn disk_space(&mut self) -> io::Result<DiskSpace> {
        Ok(if self.has_space.load(Ordering::Relaxed) {
            DiskSpace::Enough
        } else {
            DiskSpace::Low
        })
    }

    fn seal_group(&mut self) -> io::Result<FakeGroup> {
        self.open = 0;
        self.events.add("seal");
        Ok(FakeGroup {
            events: self.events.clone(),
            gate: self.gate.clone(),
        })
    }

    fn store_promise(&mut self, _: Ballot, _: Option<Membership>) -> DiskJob<()> {
        self.events.add("promise");
        Box::new(|| Ok(()))
    }

    fn close(&mut self) -> io::Result<()> {
        self.events.add("close");
        let broken = || io::Error::other("what was prepared is gone");
        let is_broken = self.is_broken.load(Ordering::Relaxed);
        is_broken.then(broken).map_or(Ok(()), Err)
    }

    fn load_entries(&mut self, _: Slot, _: Slot) -> DiskJob<Vec<Entry>> {
        Box::new(|| Ok(Vec::new()))
    }
}

impl SealedGroup for FakeGroup {
    fn sync(self) -> io::Result<()> {
        if let Some(gate) = self.gate {
            let gate = gate.lock().expect("no test panics in it");
            // After the test all syncs end.
            gate.recv().unwrap_or(Ok(()))?;
        }
        self.events.add("sync");
        Ok(())
    }
}

pub(crate) struct RecordingPeers(Events);

impl Peers for RecordingPeers {
    fn send(&mut self, _: NodeId, _: &Message) {
        self.0.add("send");
    }

    fn flush(&mut self) {
        self.0.add("to peers");
    }
}

struct RecordingReplies(Events);

impl Replies for RecordingReplies {
    fn deliver(&mut self, request: u64, _: Reply) {
        self.0.add(format!("reply {request}"));
    }

    fn flush(&mut self) {
        self.0.add("to caller");
    }
}

pub(crate) struct Rig {
    events: Events,
    request_time: Arc<Mutex<HostTime>>,
    pub(crate) sender: NodeSender,
    has_space: Arc<AtomicBool>,
    is_full: Arc<AtomicBool>,
    /// Whether the file that is being prepared fails at the end.
    is_broken: Arc<AtomicBool>,
    pub(crate) let_sync: Sender<io::Result<()>>,
    pub(crate) end: HostTask,
}

fn start(sync: SyncMode, gated: bool) -> Rig {
    start_halting(sync, gated, None)
}

fn start_halting(sync: SyncMode, gated: bool, halts: Option<HaltReason>) -> Rig {
    start_with(sync, gated, halts, |host| spawn(host.run()))
}

type HostTask = tenure_rt::JoinHandle<Result<(), HostError>>;

pub(crate) fn start_with(
    sync: SyncMode,
    gated: bool,
    halts: Option<HaltReason>,
    run: impl FnOnce(Host<Script, Disk, RecordingPeers>) -> HostTask,
) -> Rig {
    let events = Events::default();
    let (let_sync, gate) = channel();
    let request_time = Arc::new(Mutex::new(clock::now()));
    let node = Script {
        request_time: Arc::clone(&request_time),
        events: events.clone(),
        next: RecordNo::new(0),
        requests: Vec::new(),
        halts,
        pieces: 0,
    };
    let has_space = Arc::new(AtomicBool::new(true));
    let is_full = Arc::new(AtomicBool::new(false));
    let is_broken = Arc::new(AtomicBool::new(false));
    let log = Disk {
        events: events.clone(),
        open: 0,
        open_max: 20,
        has_space: Arc::clone(&has_space),
        is_full: Arc::clone(&is_full),
        is_broken: Arc::clone(&is_broken),
        gate: gated.then(|| Arc::new(Mutex::new(gate))),
    };
    let (sender, inbox) = NodeSender::new();
    let me = NodeId::new(1);
    let words = RecordingPeers(events.clone());
    let host = Host::new(
        node,
        log,
        words,
        inbox,
        HostOptions {
            me,
            sync,
            metrics: Metrics::default(),
        },
    );

    Rig {
        events,
        request_time,
        sender,
        has_space,
        is_full,
        is_broken,
        let_sync,
        end: run(host),
    }
}

pub(crate) async fn caller(rig: &Rig) -> Conn {
    let ears = Box::new(RecordingReplies(rig.events.clone()));
    rig.sender
        .open_connection(ears)
        .await
        .expect("the host runs")
}

pub(crate) fn request() -> Request {
    Request {
        zone: ZoneId::new(0),
        principal: Principal::Local,
        on_behalf_of: None,
        client: RetryIdentity::None,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        body: ClientRequest::Me,
    }
}

pub(crate) fn test(body: impl Future<Output = ()>) {
    block_on(body).expect("the runtime starts");
}

#[test]
fn peer_messages_leave_before_the_sync_and_answers_after_it() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        conn.try_submit(7, request()).expect("there is room");
        rig.events.wait_for("to caller", 1).await;
        let events = rig.events.all();
        let expected = [
            "send",
            "to peers",
            "append 1",
            "seal",
            "sync",
            "durable 1",
            "reply 7",
            "to caller",
        ];
        let actual: Vec<&str> = events
            .iter()
            .map(String::as_str)
            .skip_while(|event| *event != "send")
            .filter(|event| expected.contains(event))
            .collect();
        // The round of the answer also flushes to the peers, without messages.
        assert_eq!(actual[..6], expected[..6]);
        assert_eq!(actual[6], "reply 7");
        rig.sender.stop().await;
        assert!(matches!(rig.end.await, Ok(Ok(()))));
    });
}

/// If the clock is read before the input arrives, every belief based on it lasts too long (rule
/// 23).
#[test]
fn the_clock_is_read_after_the_input_was_received() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        for number in 1..=3 {
            let before = clock::now();
            conn.try_submit(number, request()).expect("there is room");
            rig.events.wait_for(&format!("reply {number}"), 1).await;
            let request_time = *rig.request_time.lock().expect("no test panics in it");
            assert!(
                request_time >= before,
                "{request_time:?}, asked for at {before:?}"
            );
        }
        rig.sender.stop().await;
        assert!(matches!(rig.end.await, Ok(Ok(()))));
    });
}

/// After a restart the log may be long, and peers may need the server's vote meanwhile.
#[test]
fn a_peer_is_heard_between_two_pieces_of_the_log() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        conn.try_submit(LOADING, request()).expect("there is room");
        rig.events.wait_for("loads", 1).await;
        let word = Message::CatchUp { from: Slot::new(1) };
        let sent = rig
            .sender
            .send_peer_message(NodeId::new(2), Boot::new(1), word)
            .await;
        sent.expect("the host runs");
        rig.events.wait_for("loaded", 1).await;
        assert_eq!(rig.events.count("heard"), 1, "it was deaf until it had all");
    });
}

#[test]
fn what_comes_while_a_sync_is_on_its_way_shares_the_next_one() {
    test(async {
        let rig = start(SyncMode::Thread, true);
        let conn = caller(&rig).await;
        conn.try_submit(0, request()).expect("there is room");
        rig.events.wait_for("append 1", 1).await;
        for number in 1..=20 {
            conn.try_submit(number, request()).expect("there is room");
            // Each in its own round.
            let appended = format!("append {}", number + 1);
            rig.events.wait_for(&appended, 1).await;
        }
        assert_eq!(rig.events.count("seal"), 1, "the first is still on its way");
        for _ in 0..3 {
            rig.let_sync.send(Ok(())).expect("the disk lives");
        }
        rig.events.wait_for("reply 20", 1).await;
        assert_eq!(rig.events.count("durable 21"), 1);
        let durable = |event: &&String| event.starts_with("durable");
        assert_eq!(rig.events.all().iter().filter(durable).count(), 2);
    });
}

#[test]
fn what_does_not_fit_a_group_waits_for_the_next_one() {
    test(async {
        for mode in [SyncMode::Inline, SyncMode::Thread] {
            let rig = start(mode, false);
            let conn = caller(&rig).await;
            for number in 0..50 {
                conn.try_submit(number, request()).expect("there is room");
            }
            rig.events.wait_for("reply 49", 1).await;
            let durable = |event: &&String| event.starts_with("durable");
            let groups = rig.events.all().iter().filter(durable).count();
            assert!(
                (3..=4).contains(&groups),
                "50 records, 20 to a group: {groups}"
            );
            for number in 1..=50 {
                assert_eq!(rig.events.count(&format!("append {number}")), 1);
            }
        }
    });
}

#[test]
fn the_node_hears_of_the_room_before_it_is_asked() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        rig.has_space.store(false, Ordering::Relaxed);
        conn.try_submit(1, request()).expect("there is room");
        rig.events.wait_for("reply 1", 1).await;
        let events = rig.events.all();
        let position = |name: &str| events.iter().position(|event| event == name);
        assert!(position("space Low") < position("append 1"), "{events:?}");
        rig.has_space.store(true, Ordering::Relaxed);
        conn.try_submit(2, request()).expect("there is room");
        rig.events.wait_for("reply 2", 1).await;
        assert_eq!(rig.events.count("space Low"), 1, "once");
        assert_eq!(rig.events.count("space Enough"), 1);
    });
}

/// A record without room is not acknowledged, and the server continues.
#[test]
fn a_record_without_room_waits_for_room() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        conn.try_submit(1, request()).expect("there is room");
        rig.events.wait_for("reply 1", 1).await;
        rig.is_full.store(true, Ordering::Relaxed);
        conn.try_submit(2, request()).expect("there is room");
        rig.events.wait_for("space Full", 1).await;
        conn.try_submit(3, request()).expect("there is room");
        rig.events.wait_for("send", 3).await;
        assert_eq!(rig.events.count("append 2"), 0);
        assert_eq!(rig.events.count("reply 2"), 0);
        rig.is_full.store(false, Ordering::Relaxed);
        // Any input wakes the loop. A real server gets messages of its peers all the time.
        let reported = rig.sender.report_link_state(NodeId::new(2), true).await;
        reported.expect("the host runs");
        rig.events.wait_for("reply 3", 1).await;
        rig.events.wait_for("space Enough", 1).await;
        assert_eq!(rig.events.count("append 2"), 1, "in their order");
        assert_eq!(rig.events.count("durable 3"), 1);
        assert_eq!(rig.events.count("space Full"), 1, "said once");
    });
}

#[test]
fn the_last_group_gets_a_trailing_seal() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        conn.try_submit(1, request()).expect("there is room");
        rig.events.wait_for("seal", 2).await;
        rig.events.wait_for("sync", 2).await;
        let events = rig.events.all();
        let answered = events.iter().position(|event| event == "reply 1");
        let trailing = events.iter().rposition(|event| event == "seal");
        assert!(answered < trailing, "no client waits for it: {events:?}");
        // There is no third seal: an empty group needs none.
        clock::sleep(Duration::from_millis(30)).await;
        assert_eq!(rig.events.count("seal"), 2);
    });
}

#[test]
fn the_node_hears_of_each_request_whose_caller_went_away() {
    test(async {
        let rig = start(SyncMode::Thread, true);
        let (one, other) = (caller(&rig).await, caller(&rig).await);
        for number in [10, 11, 12] {
            one.try_submit(number, request()).expect("there is room");
        }
        other.try_submit(20, request()).expect("there is room");
        one.abandon_request(11, false).await;
        one.abandon_request(99, false).await;
        one.close().await;
        rig.events.wait_for("gone 12", 1).await;
        for number in ["gone 10", "gone 11", "gone 12"] {
            assert_eq!(rig.events.count(number), 1, "{number}");
        }
        assert_eq!(rig.events.count("gone 99") + rig.events.count("gone 20"), 0);
        // The replies of the closed connection are dropped, and those of the other arrive.
        for _ in 0..4 {
            rig.let_sync.send(Ok(())).expect("the disk lives");
        }
        rig.events.wait_for("reply 20", 1).await;
        assert_eq!(rig.events.count("reply 10"), 0);
    });
}

#[test]
fn a_full_inbox_is_an_answer() {
    test(async {
        let rig = start(SyncMode::Inline, false);
        let conn = caller(&rig).await;
        // The host does not run in this loop, which never waits.
        let mut taken = 0;
        while conn.try_submit(taken, request()).is_ok() {
            taken += 1;
            assert!(taken < 100_000, "the queue has no end");
        }
        rig.events
            .wait_for(&format!("reply {}", taken - 1), 1)
            .await;
        assert!(taken > 1000);
        let again = conn.try_submit(taken, request());
        again.expect("there is room again");
        // All replies of a round are one write.
        let writes = u64::try_from(rig.events.count("to caller")).expect("it is small");
        assert!(writes * 100 < taken, "{writes} writes for {taken} replies");
    });
}
