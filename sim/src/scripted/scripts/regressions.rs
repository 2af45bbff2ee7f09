//! Scripts against bugs: each shows a situation that is easy to get wrong, and the correct
//! behaviour. The head of a page describes the bug. The transcript changes if the code has it.

use super::{Script, limit_to_one_open_slot, new_script, with_joining_servers, with_snapshots};
use crate::hardware::disk::CrashMode;
use crate::scripted::ScriptedCluster;

/// All pages about bugs, in the order of their numbers.
pub(super) const PAGES: &[Script] = &[
    new_script("0012-a-guess-is-no-word", 3, restarted_voter_counts_again),
    new_script("0013-read-what-is-applied", 3, read_in_idle_cluster),
    new_script("0014-late-accept", 5, late_accept),
    new_script("0015-slow-then-fast", 3, leader_clock_slow_then_fast),
    new_script("0016-black-hole", 3, leader_accepts_lost),
    with_snapshots(new_script(
        "0017-read-what-is-settled",
        5,
        catch_up_reads_only_durable,
    )),
    new_script("0018-slow-disks", 3, election_with_slow_disks),
    new_script("0019-promised-in-vain", 3, promise_to_failed_candidate),
    limit_to_one_open_slot(new_script(
        "0020-full-of-open-slots",
        3,
        acceptor_full_of_open_slots,
    )),
    new_script("0021-heard-again", 3, resend_when_leader_returns),
    new_script("0022-one-slow-voter", 3, one_slow_voter_clock),
    limit_to_one_open_slot(new_script(
        "0023-a-copy-waits-once",
        3,
        duplicate_command_queued_once,
    )),
    new_script("0024-whose-clock-is-wrong", 3, identify_wrong_clock),
    new_script("0025-written-alone", 3, isolated_leader_entry_is_void),
    with_joining_servers(
        new_script(
            "0026-newcomer-without-the-past",
            1,
            new_voter_lacks_old_slots,
        ),
        1,
    ),
    with_joining_servers(
        new_script("0027-wish-taken-back", 1, member_change_withdrawn),
        1,
    ),
    new_script("0028-all-drain", 3, only_draining_servers_left),
    new_script("0029-too-late", 5, late_promise_to_old_candidate),
    new_script(
        "0030-promised-and-started-again",
        3,
        restart_after_lost_promise,
    ),
    with_joining_servers(
        new_script("0031-not-on-the-disk-yet", 1, new_voter_log_not_durable),
        1,
    ),
    new_script("0032-soon-said-again", 3, resend_lost_forwarded_command),
    with_snapshots(new_script(
        "0033-kept-for-a-learner",
        3,
        snapshot_retained_for_fetch,
    )),
];

fn restarted_voter_counts_again(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.acquire("ann", 1, 5_000, 0);
    s.add_narration(
        "A guess is no word. Server 3 restarts; what it had acknowledged counts again once it says so.\n\
         The bug: the leader guessed that accepts were lost, sent them again from the first slot\n\
         on, and took its own guess for a report of 3 that its disk had lost all: 3 was never counted again.",
    );
    s.crash(3, CrashMode::Kept);
    s.power_on(3);
    s.add_narration(
        "No server asks it for anything, so it sends nothing, and after a while 1 sends again.",
    );
    s.advance_ms(200);
    s.add_narration(
        "It reported that it has all. Without 2, bob gets his lock by the votes of 1 and 3.",
    );
    s.crash(2, CrashMode::Kept);
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 1, 5_000, 0);
}

fn read_in_idle_cluster(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.acquire("ann", 1, 5_000, 0);
    s.advance_ms(50);
    s.add_narration(
        "Read what is applied. Bob asks server 3, which has applied all that was ever decided.\n\
         The bug: such a read waited for the next entry, which in an idle\n\
         cluster never came. Now it is answered as soon as the leader says up to where it must see.",
    );
    s.read_lock("bob", 3);
}

fn late_accept(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Late accept. Server 1 proposes ann's command for slot 2 and is disconnected; its messages are delayed.\n\
         The bug: a server that had learned another value for the slot, and promised nothing above\n\
         the old ballot, took the two for two values of one ballot, and stopped. Only such of one ballot contradict.",
    );
    for other in 2..=5 {
        s.hold_messages(1, other);
    }
    s.acquire("ann", 1, 5_000, 0);
    s.isolate(1);
    s.add_narration("Servers 2, 4 and 5 choose another value there. Server 3 gets no message of that ballot, and learns what was chosen.");
    s.drop_messages(2, 3, "prepare");
    s.drop_messages(2, 3, "accept");
    s.wait_for_leader();
    s.advance_ms(50);
    s.add_narration("Now the old accept arrives at 3. It keeps what was chosen, and need not answer 1. It serves all clients.");
    s.release_messages(1, 3);
    s.read_lock("bob", 3);
}

fn leader_clock_slow_then_fast(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Slow, then fast. The leader's clock runs at half speed for three seconds, and from ann's grant on at double.\n\
         The bug: agreed time was the smaller of what the leader's clock and the others' allow, and\n\
         what it had not used was kept: it ran at double, and ann's 2 s ended after one. Beyond T_e nothing is kept.",
    );
    s.set_clock_rate(1, -500_000);
    s.advance_ms(3_000);
    s.set_clock_rate(1, 1_000_000);
    s.acquire("ann", 1, 2_000, 0);
    s.acquire("bob", 1, 60_000, 60_000);
    s.add_narration(
        "Bob gets the lock when 2 s have passed, but for the T_e = 0.15 s that may be used.",
    );
    s.advance_ms(2_100);
    s.add_narration(
        "Between two rounds no server checks the leader's clock (a documented bound).\n\
         It jumps ahead by 0.1 s, and carol's 2 s are shorter by so much.",
    );
    s.set_clock_rate(1, 0);
    s.set_lock_path("another/lock".to_owned());
    s.acquire("carol", 1, 2_000, 0);
    s.acquire("dave", 1, 60_000, 60_000);
    s.jump_clock(1, 100);
    s.advance_ms(2_100);
}

fn leader_accepts_lost(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Black hole. Pings of server 1 arrive, its accepts vanish: it seems alive, so no other server becomes a candidate.\n\
         The bug: a leader that decides nothing for 2 s gives up, and since its log is the longest it\n\
         won again, and again. Now it lets others lead for a second.",
    );
    s.drop_messages(1, 2, "accept ");
    s.drop_messages(1, 3, "accept ");
    s.acquire("ann", 1, 5_000, 0);
    s.advance_silently(1_999);
    s.add_narration("Two seconds later its beats stop. The others become candidates, and their messages are delayed. It has the time to win again, and does not.");
    for (from, to) in [(2, 1), (2, 3), (3, 1), (3, 2)] {
        s.drop_messages(from, to, "would you");
    }
    s.advance_ms(210);
    s.repair_links();
    s.drop_messages(1, 2, "accept ");
    s.drop_messages(1, 3, "accept ");
    s.advance_ms(100);
}

fn catch_up_reads_only_durable(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    for other in 3..=5 {
        s.drop_messages(1, other, "accept ");
    }
    s.acquire("ann", 1, 60_000, 0);
    s.crash(1, CrashMode::Kept);
    s.repair_links();
    s.isolate(2);
    s.wait_for_leader();
    for number in 1..=4 {
        s.set_lock_path(format!("work/{number}"));
        s.acquire("bob", 3, 60_000, 0);
        s.advance_ms(1);
    }
    s.add_narration(
        "Read what is settled. The disk of 2 has ann's command for slot 2, which was never chosen. It learns what was.\n\
         The bug: it read its log for another one as far as it knew of decisions,\n\
         though the records about them were not on its disk yet, and sent ann's command as chosen.",
    );
    s.hang_disk(2);
    s.repair_links();
    s.drop_messages(3, 2, "accept ");
    s.advance_ms(80);
    s.add_narration("Server 1 is back, and connected only to 2. Its request must wait for the disk of 2, and it asks again.");
    for other in 3..=5 {
        for left in 1..=2 {
            s.cut_link(left, other);
            s.cut_link(other, left);
        }
    }
    s.power_on(1);
    s.advance_ms(90);
    s.add_narration("Now it is durable, and read.");
    s.resume_disk(2);
    s.advance_silently(225);
    s.advance_ms(30);
}

fn election_with_slow_disks(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Slow disks. Server 1 dies, and on the remaining disks a promise takes 0.6 s.\n\
         The bug: an attempt was given up after 0.45 s, however long the disks took, so no server was ever\n\
         elected. An attempt waits for its own promise, and then twice as long as that took.",
    );
    s.crash(1, CrashMode::Kept);
    s.drop_messages(3, 2, "would you");
    s.hang_disk(2);
    s.hang_disk(3);
    s.advance_ms(152);
    s.advance_silently(600);
    s.resume_disk(2);
    s.add_narration(
        "Its own promise is on disk after 0.6 s. That of 3 takes as long, and it waits.",
    );
    s.advance_ms(1);
    s.advance_silently(600);
    s.resume_disk(3);
    s.power_on(1);
    s.advance_silently(300);
    s.add_narration(
        "The disks are fast again. Server 1 becomes a candidate when 2 dies, and the promise of 3 is lost.\n\
         The bug: 3 would wait for a candidate for as long as its last promise took, twice. It waits T_e.",
    );
    s.repair_links();
    s.crash(2, CrashMode::Kept);
    s.drop_messages(3, 1, "promise");
    s.advance_ms(160);
    s.crash(1, CrashMode::Kept);
    s.power_on(2);
    s.advance_ms(135);
}

fn promise_to_failed_candidate(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Promised in vain. For a moment 1 is disconnected. Server 3 becomes a candidate, and its prepare is lost.\n\
         The bug: then 1 continues, and for 3, which has promised more, the reports of 2 about that leader were\n\
         no evidence, for ever. Now 2 tells the leader of the promise, and the leader takes a higher ballot.",
    );
    s.isolate(1);
    s.drop_messages(2, 3, "would you");
    s.drop_messages(3, 2, "prepare");
    s.advance_ms(190);
    s.add_narration("Server 1 is back, but its link to 3 is cut for good. It goes on with 2, which hears what 3 promised.");
    s.repair_links();
    s.cut_link(1, 3);
    s.cut_link(3, 1);
    s.drop_messages(3, 2, "prepare");
    s.advance_ms(60);
    s.add_narration("A candidate gets 0.3 s to be elected. Then 1 takes a higher ballot than was promised, and 3 has a leader again.");
    s.advance_silently(300);
    s.advance_ms(600);
}

fn acceptor_full_of_open_slots(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.advance_ms(100);
    s.add_narration(
        "Full of open slots. A leader of this cluster has one slot open at most, so an acceptor keeps room for two.\n\
         The bug: each leader that fails leaves its first entry open, and an acceptor that was full\n\
         accepted nothing any more, not even what it had: no leader ever decided anything again.\n\
         What is accepted is not heard of, and one leader after another dies.",
    );
    for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        s.drop_messages(from, to, "accepted");
    }
    s.crash(1, CrashMode::Kept);
    s.advance_ms(150);
    s.power_on(1);
    s.advance_silently(100);
    s.crash(2, CrashMode::Kept);
    s.advance_ms(120);
    s.power_on(2);
    s.advance_silently(100);
    s.add_narration("The third one is heard again, with three open slots. The first undecided one is always taken, and what is held takes no more room.");
    s.crash(1, CrashMode::Kept);
    s.repair_links();
    s.advance_ms(400);
}

fn resend_when_leader_returns(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Heard again. The link between 1 and 3 is cut, and 2 tells 3 that 1 leads. Bob's command is lost on its way to 1.\n\
         The bug: the command waited for its next attempt, and the return of the leader changed\n\
         nothing. Now the command is sent again at once.",
    );
    s.cut_link(1, 3);
    s.cut_link(3, 1);
    s.advance_ms(100);
    s.acquire("bob", 3, 5_000, 0);
    s.advance_ms(1_760);
    s.add_narration(
        "3 holds back its retries, since 1 answers no ping. The next one would be in 240 ms.",
    );
    s.repair_links();
    s.advance_ms(100);
}

fn one_slow_voter_clock(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "One slow voter. The clock of 2 runs at half speed, and 2 answers pings before 3 does.\n\
         The bug: the slower of two voters, or the first that answered, decided how far agreed time\n\
         may go, and leases ended late. All that answered lately count, and one wrong clock is outvoted.",
    );
    s.set_clock_rate(2, -500_000);
    s.acquire("ann", 1, 2_000, 0);
    s.acquire("bob", 1, 60_000, 60_000);
    s.add_narration("Ann's 2 s end in time, and bob is next.");
    s.advance_ms(2_200);
}

fn duplicate_command_queued_once(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.advance_ms(100);
    s.add_narration(
        "A copy waits once. A leader of this cluster has one slot open at most; its accepts are lost, so bob's command waits.\n\
         The bug: server 2 sends the command again and again, and each copy got a slot, so that the queue\n\
         grew and drew more copies. A command waits in the leader's queue once.",
    );
    s.drop_messages(1, 2, "accept ");
    s.drop_messages(1, 3, "accept ");
    s.acquire("ann", 1, 5_000, 0);
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 2, 5_000, 0);
    s.advance_silently(1_500);
    s.add_narration("Accepts pass again, after three copies more. One gets a slot.");
    s.repair_links();
    s.advance_ms(200);
}

fn identify_wrong_clock(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.advance_ms(9_900);
    s.add_narration(
        "Whose clock is wrong? Clocks are compared over ten seconds. In the next ten the leader's runs at double speed for two,\n\
         in which it does not hear 3. The bug: it compared what each clock had gained since it was first\n\
         heard, so its own was wrong beside that of 2 and right beside that of 3; and of 2 or 3, which are right, one was named.",
    );
    s.cut_link(3, 1);
    s.set_clock_rate(1, 1_000_000);
    s.advance_ms(2_000);
    s.set_clock_rate(1, 0);
    s.repair_links();
    s.advance_ms(7_000);
    s.add_narration(
        "It named no server: over the whole time it heard one clock besides its own, and of two either may be wrong.\n\
         Then its own runs too fast again, and it hears all. Only that one is named (the bug: two were), and 2 leads.",
    );
    s.set_clock_rate(1, 500_000);
    s.advance_ms(7_500);
}

fn isolated_leader_entry_is_void(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.advance_ms(2_000);
    s.add_narration(
        "Written alone. Server 1 is cut off after two idle seconds, and writes on: it is on its disk alone, with its time.\n\
         The bug: after a power cut it was proposed again with its stamp, and a lease\n\
         that another leader had granted meanwhile ended early. Logs tell who began last, and where: the rest is void.",
    );
    s.isolate(1);
    for number in 1..=4 {
        s.set_lock_path(format!("alone/{number}"));
        s.acquire("ann", 1, 5_000, 0);
        s.advance_ms(5);
    }
    s.add_narration("Servers 2 and 3 restart, and know no later time than the log's. Server 2 leads, and bob gets a lease of 1 s.");
    s.crash(2, CrashMode::Kept);
    s.crash(3, CrashMode::Kept);
    s.power_on(2);
    s.power_on(3);
    s.wait_for_leader();
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 2, 1_000, 0);
    s.add_narration("A power cut, after which 3 stays away. Server 2 began at slot 2, so what 1 wrote from there on is void, and its time with it.");
    for server in 1..=3 {
        s.crash(server, CrashMode::Kept);
    }
    s.repair_links();
    s.power_on(1);
    s.power_on(2);
    s.wait_for_leader();
    s.add_narration("Bob's second has not passed, in any time that its log has seen.");
    s.acquire("carol", 1, 5_000, 0);
}

fn new_voter_lacks_old_slots(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    for number in 1..=300 {
        s.set_lock_path(format!("work/{number}"));
        s.acquire("ann", 1, 60_000, 0);
        s.advance_ms(1);
    }
    s.crash(1, CrashMode::Kept);
    s.power_on(1);
    s.wait_for_leader();
    s.add_narration(
        "Newcomer without the past. Server 1 leads anew, and knows that 256 slots were decided before. 2 is let in.\n\
         The bug: what 2 acknowledges is what that leader proposed, above 256. An epoch could begin\n\
         over voters that lack the rest, and no server serves while they fetch it. So 2 must report that it has that, too.",
    );
    s.drop_messages(1, 2, "chosen");
    s.add_voter(2, 1);
    s.advance_ms(50);
    s.advance_silently(1_000);
    s.add_narration("What is chosen does not reach it: no stop-sign, and bob is served.");
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 1, 60_000, 0);
    s.add_narration("It learns the past, and then it votes.");
    s.repair_links();
    s.advance_ms(120);
}

fn member_change_withdrawn(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Wish taken back. Server 2 is added, and removed by the operator before it has sent anything.\n\
         The bug: a leader takes no proposals while it waits for the next voters to have everything.\n\
         If the change is withdrawn in that moment, it waited for ever. Now it checks again while it waits.",
    );
    s.cut_link(2, 1);
    s.add_voter(2, 1);
    s.add_narration("The removal of 2 is on its way to a slow disk when 2 connects. Server 1 begins to wait for it.");
    s.hang_disk(1);
    s.remove_member(2, 1);
    s.repair_links();
    s.advance_ms(150);
    s.acquire("ann", 1, 5_000, 0);
    s.add_narration("Now the change is withdrawn, and there is nothing to wait for.");
    s.resume_disk(1);
    s.advance_ms(100);
}

fn only_draining_servers_left(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "All drain. Servers 1 and 2 are draining: they transfer the lead, and serve no clients.\n\
         The bug: when the last other server dies, the remaining ones are a healthy quorum,\n\
         and served no client. A draining server refuses clients only while it is connected to one that is not draining.",
    );
    s.drain_member(2, 1);
    s.drain_member(1, 1);
    s.advance_silently(700);
    s.acquire("ann", 1, 5_000, 0);
    s.add_narration("Then 3 dies. Service outranks the drain, or all grants would end.");
    s.crash(3, CrashMode::Kept);
    s.advance_silently(1_000);
    s.acquire("ann", 2, 5_000, 0);
}

fn late_promise_to_old_candidate(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.crash(5, CrashMode::Kept);
    s.drop_messages(1, 5, "accept");
    s.power_on(5);
    s.advance_ms(100);
    s.add_narration(
        "Too late. Server 1 dies, and 2 becomes a candidate; the promise of 4 is delayed, and no other server learns of it.\n\
         The bug: meanwhile another leader begins and decides. What a voter then reports to 2 as decided,\n\
         behind a hole, counted as void, since that leader had begun below it: 2 proposed something else there.",
    );
    s.crash(1, CrashMode::Kept);
    s.drop_messages(2, 3, "prepare");
    s.drop_messages(2, 5, "prepare");
    s.advance_ms(125);
    s.hold_messages(4, 2);
    s.advance_ms(10);
    s.add_narration("Then 2 is disconnected, and 1 is back. Server 3 takes a higher ballot than 2; its first entry is chosen for slot 2, and 5 learns of it.");
    s.isolate(2);
    s.drop_messages(3, 5, "prepare");
    s.drop_messages(3, 5, "accept ");
    s.power_on(1);
    s.wait_for_leader();
    s.advance_silently(40);
    s.advance_ms(45);
    s.add_narration("Server 5 restarts, and hears only 2. It knows what is decided for slot 2, and not that slot 1 is decided too: a hole.");
    s.crash(5, CrashMode::Kept);
    s.repair_links();
    for other in [1, 3, 4] {
        for late in [2, 5] {
            s.cut_link(late, other);
            s.cut_link(other, late);
        }
    }
    s.power_on(5);
    s.advance_ms(40);
    s.add_narration(
        "The promise of 4 arrives. Server 2 proposes what is decided, under an outdated ballot.",
    );
    s.release_messages(4, 2);
}

fn restart_after_lost_promise(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.acquire("ann", 1, 5_000, 0);
    s.advance_ms(4_500);
    s.add_narration(
        "Promised and started again. Ann's lease of 5 s has half a second left, which the log does not show. Server 1 dies,\n\
         2 stands, and the promise of 3 is lost. The bug: 3 starts again, and says that it may have followed\n\
         the candidate that it promised, which is 2 itself. So 2 used the time in the log of 3: what followed was counted again.",
    );
    s.crash(1, CrashMode::Kept);
    s.drop_messages(3, 2, "promise");
    s.advance_ms(215);
    s.crash(3, CrashMode::Kept);
    s.repair_links();
    s.power_on(3);
    s.wait_for_leader();
    s.add_narration("The log of 3 names the leader that it followed: server 1, whose time 2 knows and continues. Ann's lease ends.");
    s.advance_ms(1_000);
}

fn new_voter_log_not_durable(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    for number in 1..=300 {
        s.set_lock_path(format!("work/{number}"));
        s.acquire("ann", 1, 60_000, 0);
        s.advance_ms(1);
    }
    s.crash(1, CrashMode::Kept);
    s.power_on(1);
    s.wait_for_leader();
    s.add_narration(
        "Not on the disk yet. Server 1 leads anew, above what was decided before. 2 is let in, and has on its disk what 1\n\
         proposed since, before it learns the rest.\n\
         The bug: what it learned it told at once, while that was on its way to its disk, and the next\n\
         epoch could begin over voters of whom one more lost disk takes the past along.",
    );
    s.drop_messages(1, 2, "chosen");
    s.add_voter(2, 1);
    s.advance_ms(50);
    s.add_narration("It learns the past now, and its disk takes its time: no stop-sign.");
    s.hang_disk(2);
    s.repair_links();
    s.advance_ms(120);
    s.add_narration("The disk has it all, the next pong says so, and 2 votes.");
    s.resume_disk(2);
    s.advance_ms(120);
}

fn resend_lost_forwarded_command(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.add_narration(
        "Soon said again. What server 2 forwards is lost, though its pings pass: the pauses between its tries grow.\n\
         The bug: the repaired link changed nothing, and ann waited for the pause to end.",
    );
    s.drop_messages(2, 1, "forward");
    s.acquire("ann", 2, 60_000, 0);
    s.advance_silently(8_000);
    s.add_narration("The link works again. Bob's command is answered, and ann's was sent before it: it was lost, and is soon sent again.");
    s.repair_links();
    s.set_lock_path("bobs/lock".to_owned());
    s.acquire("bob", 2, 60_000, 0);
    s.advance_ms(2_000);
}

fn snapshot_retained_for_fetch(s: &mut ScriptedCluster) {
    s.wait_for_leader();
    s.crash(3, CrashMode::Kept);
    let mut numbers = 1..;
    let mut take = |s: &mut ScriptedCluster, count| {
        for number in numbers.by_ref().take(count) {
            s.set_lock_path(format!("work/{number}"));
            s.acquire("ann", 1, 60_000, 0);
            s.advance_ms(1);
        }
    };
    take(s, 60);
    s.add_narration(
        "Kept for a learner. Server 3 was down, and fetches a snapshot of 1; some of its chunks are lost.\n\
         The bug: a server that was fetching one found it replaced by the next, again and again, and\n\
         the slots above it gone with that.",
    );
    s.power_on(3);
    s.drop_messages(1, 3, "chunk 1");
    s.advance_ms(45);
    s.add_narration("Others go on, and 1 makes newer snapshots. It keeps the one that 3 fetches, and the log above that.");
    take(s, 60);
    s.add_narration("Asked again, 1 still has the chunk, and 3 goes on from the log.");
    s.repair_links();
    s.drop_messages(3, 2, "asks for chunk");
    s.advance_ms(1_200);
}
