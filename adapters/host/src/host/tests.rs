//! Single steps of the loop, where their order matters.

use crate::SyncMode;
use crate::tests::{start_with, test};
use std::time::Duration;
use tenure_core::ids::Epoch;
use tenure_core::node::output::Halt;
use tenure_rt::{clock, spawn};

/// The sync ends after the host checked whether it may stop, and before it gathers input. A
/// trailing seal is no input for the node, and no other event wakes a halted host.
#[test]
fn a_halted_host_goes_when_its_last_sync_ends_between_two_of_its_steps() {
    test(async {
        let rig = start_with(SyncMode::Thread, true, None, |mut host| {
            spawn(async move {
                let epoch = Epoch::new(2);
                host.halt(Halt::Role { epoch })?;
                host.sync_group(None)?;
                assert!(!host.may_go(), "its disk is busy");
                host.syncer.ended().await;
                let gathered = clock::timeout(Duration::from_secs(5), host.gather()).await;
                gathered.expect("there is nothing to wait for")?;
                assert!(host.may_go());
                Ok(())
            })
        });
        rig.let_sync.send(Ok(())).expect("the disk lives");
        rig.end.await.expect("no panic").expect("no error");
    });
}

/// A server without clients and peers may have no other event for a long time.
#[test]
fn a_query_about_age_is_answered_by_an_idle_server() {
    test(async {
        let rig = start_with(SyncMode::Inline, false, None, |host| spawn(host.run()));
        for _ in 0..3 {
            let asked = clock::timeout(Duration::from_secs(5), rig.sender.age(None));
            let answer = asked.await.expect("it does not wait for another event");
            assert!(answer.is_err(), "the node of this test shows no state");
        }
    });
}
