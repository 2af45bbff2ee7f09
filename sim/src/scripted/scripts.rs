//! Multi-Paxos in scripted schedules. Each page is a script over real nodes (`crate::scripted`), and
//! its transcript is in `tests/transcripts`. To add a page, write a function of a few lines and add
//! a row to `PAGES`.

mod regressions;

use crate::hardware::disk::CrashMode;
use crate::scenario::HostKnobs;
use crate::scripted::ScriptedCluster;
use std::fs;
use std::path::{Path, PathBuf};

/// A page: its name, which is also the name of its file, and its script.
#[derive(Clone, Copy, Debug)]
pub struct Script {
    /// The number and title of the page.
    pub name: &'static str,
    servers: usize,
    /// The number of servers that are added later.
    joining: usize,
    /// Sets the options of this page's servers: disk space, limits, snapshots.
    differ: fn(&mut HostKnobs),
    script: fn(&mut ScriptedCluster),
}

impl Script {
    /// Runs the script and returns its transcript.
    pub fn play(&self) -> String {
        let mut stage = ScriptedCluster::new(self.servers, self.joining, self.differ);
        (self.script)(&mut stage);
        stage.transcript()
    }
}

/// All pages about Multi-Paxos, in order.
pub const PAGES: &[Script] = &[
    page("0001-lost-promise", 3, lost_promise),
    page("0002-duelling-candidates", 3, duelling_candidates),
    page("0003-hole-in-the-log", 3, hole_in_the_log),
    page("0004-half-a-quorum-found", 5, half_a_quorum_found),
    page("0005-half-a-quorum-missed", 5, half_a_quorum_missed),
    page("0006-torn-tail", 3, torn_tail),
    page("0007-late-write-fenced-off", 3, late_write),
    forgetful(page("0008-cold-follower", 3, cold_follower)),
    page("0009-time-of-a-deposed-leader", 3, time_of_a_deposed_leader),
    growing(page("0010-stop-sign", 3, stop_sign), 1),
    page("0011-removed-leader", 3, removed_leader),
];

/// The pages about fixed bugs, in the order in which the bugs were found.
pub const BUGS: &[Script] = regressions::PAGES;

const fn page(name: &'static str, servers: usize, script: fn(&mut ScriptedCluster)) -> Script {
    Script {
        name,
        servers,
        joining: 0,
        differ: |_| {},
        script,
    }
}

/// A page on which servers make snapshots and discard the log below them.
const fn forgetful(page: Script) -> Script {
    let differ = |knobs: &mut HostKnobs| {
        knobs.snapshots.bytes = 2_000;
        knobs.snapshots.window_slots = 2;
        knobs.segment_bytes = 16 << 10;
    };
    Script { differ, ..page }
}

/// A page on which a leader may have only one open slot.
const fn narrow(page: Script) -> Script {
    let differ = |knobs: &mut HostKnobs| knobs.limits.open_slots = Some(1);
    Script { differ, ..page }
}

/// A page on which `joining` servers are added.
const fn growing(page: Script, joining: usize) -> Script {
    Script { joining, ..page }
}

fn lost_promise(s: &mut ScriptedCluster) {
    s.elect();
    s.say(
        "Lost promise. A promise binds as soon as it is on disk, even if no candidate receives it.",
    );
    s.say(
        "Server 1 is disconnected. Server 2 becomes a candidate, and the promise of 3 is lost on its way.",
    );
    s.isolate(1);
    s.lose(3, 2, "promise");
    s.pass(210);
    s.say("Server 3 restarts, and is now connected to 1 instead of 2. It keeps a promise that no other server knows.");
    s.crash(3, CrashMode::Lost);
    s.mend();
    s.isolate(2);
    s.power_on(3);
    s.acquire("ann", 1, 5_000, 0);
    s.say(
        "All servers are connected. The next leader has a higher ballot, and ann gets her answer.",
    );
    s.mend();
    s.elect();
    s.pass(300);
}

fn duelling_candidates(s: &mut ScriptedCluster) {
    s.elect();
    s.say(
        "Duelling candidates. Server 1 dies, and the proposals of 2 and 3 to each other are lost.",
    );
    s.crash(1, CrashMode::Kept);
    s.lose(2, 3, "accept");
    s.lose(3, 2, "accept");
    s.pass(3_000);
    s.say("Each in turn got promises, and decided nothing. Then accepts arrive again.");
    s.mend();
    s.elect();
}

fn hole_in_the_log(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Hole in the log. The accept of one slot is lost on its way to 3, the next one arrives.");
    s.lose(1, 3, "accept");
    s.acquire("ann", 1, 5_000, 0);
    s.mend();
    s.acquire("bob", 1, 5_000, 5_000);
    s.say("Server 3 accepted nothing above the hole: it asked for the missing slot, and got both.");
    s.pass(200);
}

fn half_a_quorum(s: &mut ScriptedCluster) {
    for follower in 3..=5 {
        s.lose(1, follower, "accept");
    }
    s.acquire("ann", 1, 5_000, 0);
    s.crash(1, CrashMode::Kept);
    s.mend();
}

fn half_a_quorum_found(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Half a quorum. Ann's command reaches 1 and 2 of five servers, and 1 dies.");
    half_a_quorum(s);
    s.say("The next leader learns of it from 2, cannot know whether it was chosen, and proposes it again.");
    s.elect();
}

fn half_a_quorum_missed(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Half a quorum, missed. Ann's command reaches 1 and 2 of five servers, 1 dies, and 2 is disconnected.");
    half_a_quorum(s);
    s.isolate(2);
    s.say("The next leader's quorum does not have it. Its slot gets another value.");
    s.elect();
    s.say("Server 2 comes back, and accepts the later ballot's value over its own.");
    s.mend();
    s.pass(400);
}

fn torn_tail(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Torn tail. The power of 3 goes while a group of several sectors is on its way to its disk.");
    s.lock("long/".to_owned() + &"name".repeat(250));
    s.slow_disk(3);
    s.acquire("ann", 1, 5_000, 0);
    s.crash(3, CrashMode::Mixed);
    s.say("It had not acknowledged the group, so it may drop it. It gets the entry again.");
    s.power_on(3);
    s.pass(400);
}

fn late_write(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Late write, fenced off. Ann gets the lock, writes, and sleeps; bob waits in the queue.");
    s.acquire("ann", 1, 600, 0);
    s.write("ann");
    s.acquire("bob", 2, 600, 5_000);
    s.say(
        "Her lease ends in the log. Bob is offered the lock, his server confirms, and he holds it.",
    );
    s.pass(1_000);
    s.write("bob");
    s.say("Ann wakes up, and still relies on the lock.");
    s.write("ann");
}

fn cold_follower(s: &mut ScriptedCluster) {
    s.elect();
    s.crash(3, CrashMode::Kept);
    for number in 1..=60 {
        s.lock(format!("work/{number}"));
        s.acquire("ann", 1, 60_000, 0);
        s.pass(1);
    }
    s.say("Cold follower. Server 3 was down while ann took sixty locks, and the others truncated their logs.");
    s.power_on(3);
    s.keep(3, 1);
    s.keep(3, 2);
    s.pass(45);
    s.say("It asks for the slots after its last one. The others go on: two of three are enough for bob.");
    s.lock("bobs/lock".to_owned());
    s.acquire("bob", 2, 60_000, 0);
    s.say("Those slots were truncated: a snapshot replaces them. The slots above it come from the log.");
    s.let_go(3, 1);
    s.let_go(3, 2);
    s.pass(200);
    s.say("Server 3 votes again: together with the leader it is a quorum.");
    s.crash(2, CrashMode::Kept);
    s.lock("carols/lock".to_owned());
    s.acquire("carol", 3, 60_000, 0);
    s.pass(50);
}

fn time_of_a_deposed_leader(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Time of a deposed leader. Nothing is written for 4 s. Then 1 is disconnected, and 2 and 3 restart.");
    s.pass(4_000);
    s.isolate(1);
    s.crash(2, CrashMode::Kept);
    s.crash(3, CrashMode::Kept);
    s.power_on(2);
    s.power_on(3);
    s.pass(600);
    s.elect();
    s.say("They forgot the agreed time, which continues from the last entry. Ann gets a lease of 2 s.");
    s.acquire("ann", 2, 2_000, 0);
    s.say("Server 1 is back and leads. Its own time was 4 s ahead, and does not count for ann's lease.");
    s.mend();
    s.pass(100);
    s.crash(2, CrashMode::Kept);
    s.elect();
    s.acquire("bob", 1, 2_000, 0);
}

fn stop_sign(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Stop-sign. Server 4 joins. It gets the log like a follower, and has no vote.");
    s.lose(1, 3, "accept 1.1.1: 3 stop");
    s.lose(1, 4, "accept 1.1.1: 3 stop");
    s.lose(2, 1, "accepted 1.1.1 to 3");
    s.let_in(4, 1);
    s.pass(242);
    s.say("It has all, so 1 ended its epoch with a sign that names the next voters, and only 2 has it. Ann must wait: above a sign nothing is proposed.");
    s.acquire("ann", 1, 5_000, 0);
    s.say("Then 1 dies. The next leader learns of the sign, and proposes it again, and nothing above it in this epoch.");
    s.crash(1, CrashMode::Kept);
    s.mend();
    s.elect();
    s.say("Above it a new instance began, in which 4 votes: of four, three are a quorum.");
    s.acquire("ann", 4, 5_000, 0);
    s.say("Server 1 wakes up in the old epoch. It takes no accept of the new one before it has learned the sign, and all below it.");
    s.power_on(1);
    s.pass(100);
}

fn removed_leader(s: &mut ScriptedCluster) {
    s.elect();
    s.say("Removed leader. Server 1 leads, and is to be removed. It ends its epoch itself, and gets no answer.");
    s.lose(2, 1, "accepted 1.1.1 to 3");
    s.lose(3, 1, "accepted 1.1.1 to 3");
    s.remove(1, 1);
    s.isolate(1);
    s.say("The sign is chosen, but 1 does not know that. It still leads, and proposes nothing above its sign. Bob has to wait.");
    s.pass(100);
    s.acquire("bob", 1, 5_000, 0);
    s.pass(80);
    s.say("Server 2 led and found the sign; 2 and 3 vote from now on. What 3 accepts first is lost, so the new epoch does not work yet.");
    s.mend();
    s.lose(3, 2, "accepted 2.1.2");
    s.pass(60);
    s.say("Now it works. Until then 2 also sent the log to 1, which forwarded bob's command, answers him, and stops.");
    s.mend();
    s.elect();
    s.pass(1_000);
}

/// The result of comparing a page with its file.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum TranscriptStatus {
    /// The file equals the transcript.
    Same,
    /// The file differed and was rewritten.
    Written,
    /// The file differs. Holds the first line that does.
    Differs(String),
}

fn path(page: &Script) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/transcripts");
    folder.join(format!("{}.txt", page.name))
}

/// Compares a page with its file.
pub fn compare(page: &Script) -> Result<TranscriptStatus, String> {
    let path = path(page);
    let known =
        fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let played = page.play();
    if known == played {
        return Ok(TranscriptStatus::Same);
    }
    let mut lines = known.lines().zip(played.lines()).zip(1..);
    let differs = lines.find(|((known, played), _)| known != played);
    Ok(TranscriptStatus::Differs(differs.map_or_else(
        || "one ends before the other".to_owned(),
        |((known, played), number)| format!("line {number}\n  file    {known}\n  played  {played}"),
    )))
}

/// Writes the transcript of a page to its file.
pub fn accept(page: &Script) -> Result<TranscriptStatus, String> {
    let (path, played) = (path(page), page.play());
    if fs::read_to_string(&path).is_ok_and(|known| known == played) {
        return Ok(TranscriptStatus::Same);
    }
    let written = fs::write(&path, played);
    written.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(TranscriptStatus::Written)
}
