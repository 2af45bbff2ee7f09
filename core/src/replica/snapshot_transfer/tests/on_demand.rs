//! Servers that need a snapshot at a slot and have none ask their peers for it.

use super::*;

/// The servers that are asked for a snapshot, each with the lowest slot.
fn snapshot_requests(effects: &[Effect]) -> Vec<(u64, u64)> {
    let wishes = effects.iter().filter_map(|effect| match effect {
        Effect::Send {
            to,
            message: Message::SnapshotNeeded { from },
            ..
        } => Some((to.get(), from.get())),
        _ => None,
    });
    wishes.collect()
}

#[test]
fn one_that_is_due_is_asked_for_one_peer_after_another() {
    let mut witness = replica(1, 100);
    witness.request_snapshot(Slot::new(90));
    assert_eq!(snapshot_requests(&tick(&mut witness, 999)), []);
    assert_eq!(snapshot_requests(&tick(&mut witness, 1000)), [(2, 90)]);
    assert_eq!(
        snapshot_requests(&tick(&mut witness, 1999)),
        [],
        "and not more often"
    );
    assert_eq!(snapshot_requests(&tick(&mut witness, 2000)), [(3, 90)]);
    assert_eq!(snapshot_requests(&tick(&mut witness, 3000)), [(2, 90)]);
    // The snapshot is fetched although the log is here, and no other server is asked in the
    // meantime.
    let out = receive(&mut witness, 3001, 2, offer(ID, 2));
    assert_eq!(requested_chunks(&out), [(2, 0), (2, 1)]);
    assert!(witness.transfer.incoming.is_some());
    assert!(
        !witness.is_awaiting_snapshot(),
        "entries are asked for meanwhile"
    );
    assert_eq!(snapshot_requests(&tick(&mut witness, 3400)), []);
    assert!(
        witness.transfer.incoming.is_some(),
        "the log is no reason to leave it"
    );
    for index in 0..2 {
        receive(&mut witness, 3401, 2, chunk(ID, index));
    }
    witness.on_snapshot_durable(ID, 2);
    let mut out = Vec::new();
    assert!(!witness.install_snapshot(ID, Membership::default(), &mut out));
    assert_eq!(
        snapshot_requests(&tick(&mut witness, 9000)),
        [],
        "it has it"
    );
    assert_eq!(witness.decided(), Slot::new(100), "the log is as it was");
}

#[test]
fn an_older_one_than_is_due_is_not_fetched() {
    let mut witness = replica(1, 100);
    witness.request_snapshot(Slot::new(91));
    assert_eq!(snapshot_requests(&tick(&mut witness, 1000)), [(2, 91)]);
    let out = receive(&mut witness, 1001, 2, offer(ID, 2));
    assert_eq!(requested_chunks(&out), []);
}

/// Otherwise peers that make snapshots more slowly than they become due would never have the
/// requested one.
#[test]
fn the_next_one_is_wanted_after_the_one_before_it_came() {
    let mut witness = replica(1, 100);
    witness.request_snapshot(Slot::new(80));
    witness.request_snapshot(Slot::new(95));
    assert_eq!(snapshot_requests(&tick(&mut witness, 1000)), [(2, 80)]);
    receive(&mut witness, 1001, 2, offer(ID, 1));
    receive(&mut witness, 1002, 2, chunk(ID, 0));
    witness.on_snapshot_durable(ID, 1);
    witness.install_snapshot(ID, Membership::default(), &mut Vec::new());
    assert_eq!(snapshot_requests(&tick(&mut witness, 2100)), [(2, 95)]);
}

/// Otherwise a witness with a disk that is too small would fetch whole snapshots without a pause.
#[test]
fn one_that_can_not_be_kept_is_wished_for_ever_more_seldom() {
    let mut witness = replica(1, 100);
    witness.request_snapshot(Slot::new(90));
    let mut now = 1000;
    for wait in [1000, 2000, 4000, 8000, 16_000, 32_000, 64_000, 64_000] {
        assert_eq!(
            snapshot_requests(&tick(&mut witness, now)).len(),
            1,
            "after {now} ms"
        );
        let out = receive(&mut witness, now, 2, offer(ID, 1));
        assert_eq!(requested_chunks(&out), [(2, 0)]);
        receive(&mut witness, now, 2, chunk(ID, 0));
        witness.reject_snapshot(ID);
        // Any server may offer one to a server that asked for entries.
        let out = receive(&mut witness, now + wait - 1, 3, offer(ID, 1));
        assert_eq!(requested_chunks(&out), []);
        assert_eq!(snapshot_requests(&tick(&mut witness, now + wait - 1)), []);
        now += wait;
    }
    // A snapshot that could be kept ends this. The next one is requested without a delay.
    receive(&mut witness, now, 2, offer(ID, 1));
    witness.on_snapshot_durable(ID, 1);
    witness.install_snapshot(ID, Membership::default(), &mut Vec::new());
    witness.request_snapshot(Slot::new(95));
    assert_eq!(
        snapshot_requests(&tick(&mut witness, now + 1000)),
        [(2, 95)]
    );
}

#[test]
fn free_space_ends_the_pause_of_a_snapshot_request() {
    let mut witness = replica(1, 100);
    witness.request_snapshot(Slot::new(90));
    for ms in [1000, 2000, 4000] {
        tick(&mut witness, ms);
        receive(&mut witness, ms, 2, offer(ID, 1));
        witness.reject_snapshot(ID);
    }
    assert_eq!(snapshot_requests(&tick(&mut witness, 7999)), []);
    witness.retry_snapshot_request();
    assert_eq!(snapshot_requests(&tick(&mut witness, 7999)).len(), 1);
}

/// The log is not here, so nothing else helps this server.
#[test]
fn a_server_that_lacks_the_entries_asks_again_soon_though_it_could_not_keep_them() {
    let mut learner = replica(1, 7);
    learner.request_snapshot(Slot::new(90));
    for turn in 1..=3 {
        let now = 1000 * turn;
        let out = receive(&mut learner, now, 2, offer(ID, 1));
        assert_eq!(requested_chunks(&out), [(2, 0)], "try {turn}");
        learner.reject_snapshot(ID);
        let out = receive(&mut learner, now + 499, 2, offer(ID, 1));
        assert_eq!(requested_chunks(&out), [], "try {turn}");
    }
}

#[test]
fn a_server_without_a_snapshot_of_that_slot_offers_nothing() {
    let mut full = replica(2, 100);
    let wish = |from| Message::SnapshotNeeded {
        from: Slot::new(from),
    };
    assert!(receive(&mut full, 1, 1, wish(90)).is_empty());
    full.on_snapshot_durable(ID, 3);
    let offered = |out: &[Effect]| {
        let is_offer = |effect: &&Effect| matches!(effect, Effect::Send { message: Message::SnapshotOffer { id, .. }, .. } if *id == ID);
        out.iter().filter(is_offer).count()
    };
    assert_eq!(offered(&receive(&mut full, 2, 1, wish(90))), 1);
    assert!(receive(&mut full, 3, 1, wish(91)).is_empty());
}
