//! How a host ends: after a request to stop, or because it must not continue.

use super::{HALTING, Rig, caller, request, start, start_halting, test};
use crate::{Conn, HostError, SyncMode};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_core::base::ids::{ChangeId, Epoch, NodeId, Slot};
use tenure_core::node::output::HaltReason;
use tenure_rt::{clock, spawn};

/// A host that is asked to stop while its disk is busy with a request.
async fn stopping_host() -> (Rig, Conn) {
    let rig = start(SyncMode::Thread, true);
    let conn = caller(&rig).await;
    conn.try_submit(1, request()).expect("there is room");
    rig.events.wait_for("append 1", 1).await;
    rig.sender.stop().await;
    (rig, conn)
}

/// A request that was taken gets its answer, if that comes soon.
#[test]
fn a_server_that_stops_owes_no_answers() {
    test(async {
        let (rig, _conn) = stopping_host().await;
        // The request to stop is taken before this.
        let reported = rig.sender.report_link_state(NodeId::new(2), true).await;
        reported.expect("it still runs");
        rig.events.wait_for("promised", 1).await;
        assert!(!rig.end.is_finished(), "the disk has not answered yet");
        rig.let_sync.send(Ok(())).expect("the disk lives");
        assert!(matches!(rig.end.await, Ok(Ok(()))));
        assert_eq!(rig.events.count("reply 1"), 1);
    });
}

/// It does not wait without limit.
#[test]
fn a_server_that_stops_waits_a_second_at_most() {
    test(async {
        let (rig, _conn) = stopping_host().await;
        let begun = clock::now();
        // The syncing thread is waited for at the very end.
        let let_sync = rig.let_sync.clone();
        drop(spawn(async move {
            clock::sleep(Duration::from_secs(5)).await;
            drop(let_sync);
        }));
        drop(rig.let_sync);
        assert!(matches!(rig.end.await, Ok(Ok(()))));
        let waited = clock::now().since(begun);
        assert!(waited >= Duration::from_millis(900), "{waited:?}");
        assert!(waited < Duration::from_secs(4), "{waited:?}");
        assert_eq!(rig.events.count("reply 1"), 0);
    });
}

#[test]
fn a_failed_sync_stops_the_server() {
    test(async {
        let rig = start(SyncMode::Thread, true);
        let conn = caller(&rig).await;
        conn.try_submit(1, request()).expect("there is room");
        let broken = io::Error::other("the disk is gone");
        rig.let_sync.send(Err(broken)).expect("the disk lives");
        let end = rig.end.await.expect("the task lives");
        let message = end.expect_err("it must not go on").to_string();
        assert!(message.contains("the log can't be synced"), "{message}");
        assert!(message.contains("the disk is gone"), "{message}");
        assert_eq!(rig.events.count("reply 1"), 0, "no client heard of it");
        assert!(conn.try_submit(2, request()).is_err());
    });
}

#[test]
fn a_halt_that_could_break_a_promise_lets_nothing_out() {
    test(async {
        let slot = Slot::new(3);
        let rig = start_halting(
            SyncMode::Inline,
            false,
            Some(HaltReason::Unreadable { slot }),
        );
        let conn = caller(&rig).await;
        conn.try_submit(HALTING, request()).expect("there is room");
        let end = rig.end.await.expect("the task lives");
        assert!(matches!(
            end,
            Err(HostError::Halt(HaltReason::Unreadable { .. }))
        ));
        assert_eq!(rig.events.count("to caller"), 0);
    });
}

/// A host that gets another role while its last group is being synced.
async fn host_changing_role(reason: HaltReason) -> Rig {
    let rig = start_halting(SyncMode::Thread, true, Some(reason));
    let conn = caller(&rig).await;
    conn.try_submit(1, request()).expect("there is room");
    rig.events.wait_for("append 1", 1).await;
    conn.try_submit(HALTING, request()).expect("there is room");
    rig.events.wait_for("to caller", 1).await;
    rig
}

/// The messages of its last step are sent, and its disk is idle before it is opened again.
#[test]
fn a_server_of_another_role_answers_and_waits_for_its_disk() {
    test(async {
        let epoch = Epoch::new(2);
        let change = ChangeId::new(7);
        for reason in [HaltReason::Role { epoch }, HaltReason::Removed { change }] {
            let rig = host_changing_role(reason).await;
            assert_eq!(rig.events.count(&format!("reply {HALTING}")), 1);
            // It still takes input, and does not stop.
            let reported = rig.sender.report_link_state(NodeId::new(2), true).await;
            reported.expect("it still runs");
            rig.events.wait_for("promised", 1).await;
            assert!(!rig.end.is_finished(), "the disk has not answered yet");
            // The group, its trailing seal, and more if a slow machine splits them.
            for _ in 0..8 {
                rig.let_sync.send(Ok(())).expect("the disk lives");
            }
            let end = rig.end.await.expect("the task lives");
            assert!(matches!(end, Err(HostError::Halt(_))), "{end:?}");
            assert!(rig.events.count("sync") > 0);
        }
    });
}

/// A failed sync must not be forgotten by opening the disk again.
#[test]
fn a_server_of_another_role_whose_disk_fails_is_not_opened_again() {
    test(async {
        let epoch = Epoch::new(2);
        let rig = host_changing_role(HaltReason::Role { epoch }).await;
        let broken = io::Error::other("the disk is gone");
        rig.let_sync.send(Err(broken)).expect("the disk lives");
        let end = rig.end.await.expect("the task lives");
        assert!(matches!(end, Err(HostError::Disk { .. })), "{end:?}");
    });
}

/// The same holds for the sync of a file that was being prepared.
#[test]
fn a_server_of_another_role_hears_of_all_that_its_disk_was_doing() {
    test(async {
        let epoch = Epoch::new(2);
        let rig = host_changing_role(HaltReason::Role { epoch }).await;
        rig.is_broken.store(true, Ordering::Relaxed);
        for _ in 0..8 {
            rig.let_sync.send(Ok(())).expect("the disk lives");
        }
        let end = rig.end.await.expect("the task lives");
        assert!(matches!(end, Err(HostError::Disk { .. })), "{end:?}");
        assert_eq!(rig.events.count("close"), 1);
    });
}
