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
    configure: fn(&mut HostKnobs),
    script: fn(&mut ScriptedCluster),
}

impl Script {
    /// Runs the script and returns its transcript.
    pub fn play(&self) -> String {
        let mut stage = ScriptedCluster::new(self.servers, self.joining, self.configure);
        (self.script)(&mut stage);
        stage.into_transcript()
    }
}

/// All pages about Multi-Paxos, in order.
pub const PAGES: &[Script] = &[
    new_script("0001-lost-promise", 3, lost_promise),
    new_script("0002-duelling-candidates", 3, duelling_candidates),
    new_script("0003-hole-in-the-log", 3, hole_in_the_log),
    new_script("0004-half-a-quorum-found", 5, minority_accept_found),
    new_script("0005-half-a-quorum-missed", 5, minority_accept_missed),
    new_script("0006-torn-tail", 3, torn_tail),
    new_script("0007-late-write-fenced-off", 3, late_write_fenced_off),
    with_snapshots(new_script("0008-cold-follower", 3, cold_follower)),
    new_script("0009-time-of-a-deposed-leader", 3, time_of_a_deposed_leader),
    with_joining_servers(new_script("0010-stop-sign", 3, stop_sign), 1),
    new_script("0011-removed-leader", 3, removed_leader),
];

/// The pages about fixed bugs, in the order in which the bugs were found.
pub const BUGS: &[Script] = regressions::PAGES;

const fn new_script(
    name: &'static str,
    servers: usize,
    script: fn(&mut ScriptedCluster),
) -> Script {
    Script {
        name,
        servers,
        joining: 0,
        configure: |_| {},
        script,
    }
}

/// A page on which servers make snapshots and discard the log below them.
const fn with_snapshots(page: Script) -> Script {
    let differ = |knobs: &mut HostKnobs| {
        knobs.snapshots.bytes = 2_000;
        knobs.snapshots.window_slots = 2;
        knobs.segment_bytes = 16 << 10;
    };
    Script {
        configure: differ,
        ..page
    }
}

/// A page on which a leader may have only one open slot.
const fn limit_to_one_open_slot(page: Script) -> Script {
    let differ = |knobs: &mut HostKnobs| knobs.limits.open_slots = Some(1);
    Script {
        configure: differ,
        ..page
    }
}

/// A page on which `joining` servers are added.
const fn with_joining_servers(page: Script, joining: usize) -> Script {
    Script { joining, ..page }
}

fn lost_promise(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Lost promise. A promise binds as soon as it is on disk, even if no candidate receives it.",
    );
    s.add_narration(
        "Server 1 is disconnected. Server 2 becomes a candidate, and the promise of 3 is lost on its way.",
    );
    s.isolate(1);
    s.drop_messages(3, 2, "promise");
    s.advance_ms(210);
    s.add_narration("Server 3 restarts, and is now connected to 1 instead of 2. It keeps a promise that no other server knows.");
    s.crash(3, CrashMode::Lost);
    s.repair_links();
    s.isolate(2);
    s.power_on(3);
    s.acquire("ann", 1, 5_000, 0);
    s.add_narration(
        "All servers are connected. The next leader has a higher ballot, and ann gets her answer.",
    );
    s.repair_links();
    s.wait_for_leader();
    s.advance_ms(300);
}

fn duelling_candidates(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Duelling candidates. Server 1 dies, and the proposals of 2 and 3 to each other are lost.",
    );
    s.crash(1, CrashMode::Kept);
    s.drop_messages(2, 3, "accept");
    s.drop_messages(3, 2, "accept");
    s.advance_ms(3_000);
    s.add_narration("Each in turn got promises, and decided nothing. Then accepts arrive again.");
    s.repair_links();
    s.wait_for_leader();
}

fn hole_in_the_log(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Hole in the log. The accept of one slot is lost on its way to 3, the next one arrives.",
    );
    s.drop_messages(1, 3, "accept");
    s.acquire("ann", 1, 5_000, 0);
    s.repair_links();
    s.acquire("bob", 1, 5_000, 5_000);
    s.add_narration(
        "Server 3 accepted nothing above the hole: it asked for the missing slot, and got both.",
    );
    s.advance_ms(200);
}

fn set_up_minority_accept(s: &mut ScriptedCluster) {
    for follower in 3..=5 {
        s.drop_messages(1, follower, "accept");
    }
    s.acquire("ann", 1, 5_000, 0);
    s.crash(1, CrashMode::Kept);
    s.repair_links();
}

fn minority_accept_found(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Half a quorum. Ann's command reaches 1 and 2 of five servers, and 1 dies.");
    set_up_minority_accept(s);
    s.add_narration("The next leader learns of it from 2, cannot know whether it was chosen, and proposes it again.");
    s.wait_for_leader();
}

fn minority_accept_missed(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Half a quorum, missed. Ann's command reaches 1 and 2 of five servers, 1 dies, and 2 is disconnected.");
    set_up_minority_accept(s);
    s.isolate(2);
    s.add_narration("The next leader's quorum does not have it. Its slot gets another value.");
    s.wait_for_leader();
    s.add_narration("Server 2 comes back, and accepts the later ballot's value over its own.");
    s.repair_links();
    s.advance_ms(400);
}

fn torn_tail(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Torn tail. The power of 3 goes while a group of several sectors is on its way to its disk.");
    s.set_lock_path("long/".to_owned() + &"name".repeat(250));
    s.hang_disk(3);
    s.acquire("ann", 1, 5_000, 0);
    s.crash(3, CrashMode::Mixed);
    s.add_narration(
        "It had not acknowledged the group, so it may drop it. It gets the entry again.",
    );
    s.power_on(3);
    s.advance_ms(400);
}

fn late_write_fenced_off(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Late write, fenced off. Ann gets the lock, writes, and sleeps; bob waits in the queue.",
    );
    s.acquire("ann", 1, 600, 0);
    s.write_with_fence("ann");
    s.acquire("bob", 2, 600, 5_000);
    s.add_narration(
        "Her lease ends in the log. Bob is offered the lock, his server confirms, and he holds it.",
    );
    s.advance_ms(1_000);
    s.write_with_fence("bob");
    s.add_narration("Ann wakes up, and still relies on the lock.");
    s.write_with_fence("ann");
}

fn cold_follower(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.crash(3, CrashMode::Kept);
    for number in 1..=60 {
        s.set_lock_path(format!("work/{number}"));
        s.acquire("ann", 1, 60_000, 0);
        s.advance_ms(1);
    }
    s.add_narration("Cold follower. Server 3 was down while ann took sixty locks, and the others truncated their logs.");
    s.power_on(3);
    s.hold_messages(3, 1);
    s.hold_messages(3, 2);
    s.advance_ms(45);
    s.add_narration("It asks for the slots after its last one. The others go on: two of three are enough for bob.");
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 2, 60_000, 0);
    s.add_narration("Those slots were truncated: a snapshot replaces them. The slots above it come from the log.");
    s.release_messages(3, 1);
    s.release_messages(3, 2);
    s.advance_ms(200);
    s.add_narration("Server 3 votes again: together with the leader it is a quorum.");
    s.crash(2, CrashMode::Kept);
    s.set_lock_path("carols/lock".to_owned());
    s.acquire("carol", 3, 60_000, 0);
    s.advance_ms(50);
}

fn time_of_a_deposed_leader(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Time of a deposed leader. Nothing is written for 4 s. Then 1 is disconnected, and 2 and 3 restart.");
    s.advance_ms(4_000);
    s.isolate(1);
    s.crash(2, CrashMode::Kept);
    s.crash(3, CrashMode::Kept);
    s.power_on(2);
    s.power_on(3);
    s.advance_ms(600);
    s.wait_for_leader();
    s.add_narration("They forgot the agreed time, which continues from the last entry. Ann gets a lease of 2 s.");
    s.acquire("ann", 2, 2_000, 0);
    s.add_narration("Server 1 is back and leads. Its own time was 4 s ahead, and does not count for ann's lease.");
    s.repair_links();
    s.advance_ms(100);
    s.crash(2, CrashMode::Kept);
    s.wait_for_leader();
    s.acquire("bob", 1, 2_000, 0);
}

fn stop_sign(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Stop-sign. Server 4 joins. It gets the log like a follower, and has no vote.");
    s.drop_messages(1, 3, "accept 1.1.1: 3 stop");
    s.drop_messages(1, 4, "accept 1.1.1: 3 stop");
    s.drop_messages(2, 1, "accepted 1.1.1 to 3");
    s.add_voter(4, 1);
    s.advance_ms(242);
    s.add_narration("It has all, so 1 ended its epoch with a sign that names the next voters, and only 2 has it. Ann must wait: above a sign nothing is proposed.");
    s.acquire("ann", 1, 5_000, 0);
    s.add_narration("Then 1 dies. The next leader learns of the sign, and proposes it again, and nothing above it in this epoch.");
    s.crash(1, CrashMode::Kept);
    s.repair_links();
    s.wait_for_leader();
    s.add_narration(
        "Above it a new instance began, in which 4 votes: of four, three are a quorum.",
    );
    s.acquire("ann", 4, 5_000, 0);
    s.add_narration("Server 1 wakes up in the old epoch. It takes no accept of the new one before it has learned the sign, and all below it.");
    s.power_on(1);
    s.advance_ms(100);
}

fn removed_leader(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration("Removed leader. Server 1 leads, and is to be removed. It ends its epoch itself, and gets no answer.");
    s.drop_messages(2, 1, "accepted 1.1.1 to 3");
    s.drop_messages(3, 1, "accepted 1.1.1 to 3");
    s.remove_member(1, 1);
    s.isolate(1);
    s.add_narration("The sign is chosen, but 1 does not know that. It still leads, and proposes nothing above its sign. Bob has to wait.");
    s.advance_ms(100);
    s.acquire("bob", 1, 5_000, 0);
    s.advance_ms(80);
    s.add_narration("Server 2 led and found the sign; 2 and 3 vote from now on. What 3 accepts first is lost, so the new epoch does not work yet.");
    s.repair_links();
    s.drop_messages(3, 2, "accepted 2.1.2");
    s.advance_ms(60);
    s.add_narration("Now it works. Until then 2 also sent the log to 1, which forwarded bob's command, answers him, and stops.");
    s.repair_links();
    s.wait_for_leader();
    s.advance_ms(1_000);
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

fn transcript_path(page: &Script) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/transcripts");
    folder.join(format!("{}.txt", page.name))
}

/// Compares a page with its file.
pub fn compare_transcript(page: &Script) -> Result<TranscriptStatus, String> {
    let path = transcript_path(page);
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
pub fn write_transcript(page: &Script) -> Result<TranscriptStatus, String> {
    let path = transcript_path(page);
    let played = page.play();
    if fs::read_to_string(&path).is_ok_and(|known| known == played) {
        return Ok(TranscriptStatus::Same);
    }
    let written = fs::write(&path, played);
    written.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(TranscriptStatus::Written)
}
