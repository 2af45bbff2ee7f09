//! Callers that go away.

use super::{caller, request, start, test};
use crate::SyncMode;
use tenure_core::base::ids::{Boot, NodeId, Slot};
use tenure_core::replica::message::Message;

/// Otherwise a grant that is decided in the round in which its caller hangs up would be answered,
/// and stay held without an owner.
#[test]
fn the_node_learns_of_hang_ups_before_the_decisions_of_the_same_round() {
    test(async {
        let rig = start(SyncMode::Thread, true);
        let conn = caller(&rig).await;
        conn.try_submit(1, request()).expect("there is room");
        rig.events.wait_for("seal", 1).await;
        // The host does not run before this task waits, so all of this is one round.
        let word = Message::CatchUp { from: Slot::new(1) };
        let sent = rig
            .sender
            .send_peer_message(NodeId::new(2), Boot::new(1), word)
            .await;
        sent.expect("the host runs");
        conn.try_submit(2, request()).expect("there is room");
        conn.abandon_request(2, false).await;
        conn.abandon_request(1, false).await;
        rig.events.wait_for("gone 2", 1).await;
        let events = rig.events.all().into_iter();
        let events = events.filter(|event| event.starts_with("gone") || event == "heard");
        let events: Vec<String> = events.collect();
        // The second request is in this round too, and must come before its end.
        assert_eq!(events, ["gone 1", "heard", "gone 2"]);
    });
}
