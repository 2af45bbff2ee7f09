//! Views of a lock with many expired claims that are not removed yet.

use super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{Ballot, Epoch, Fence};
use crate::machine::Limits;
use crate::protocol::log_codec;
use core::task::Poll;

const EXPIRED: u64 = 2_000;

fn apply(machine: &mut Machine, ms: u64, commands: &[Bytes]) {
    let stamp = ClusterTime::ZERO.plus(Duration::from_millis(ms));
    let entry = Entry::new(EntryKind::Batch, stamp, commands);
    machine.apply(machine.applied().next(), &entry, &mut Vec::new());
}

/// Three live holders of `a` among many expired ones, and many expired waits.
fn after_mass_expiry() -> Machine {
    let mut machine = Machine::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let leader = Ballot::epoch_floor(Epoch::new(1)).next_for(NodeId::new(1));
    let note = log_codec::encode_leader_start(Fence::default(), Level::LATEST);
    let start = Entry::leader_start(leader, ClusterTime::ZERO, &note);
    machine.apply(machine.applied().next(), &start, &mut Vec::new());
    let ttl_of = |seq| {
        if seq % (EXPIRED + 1) == 1 {
            60_000
        } else {
            5_000
        }
    };
    let holders = 3 * (EXPIRED + 1);
    for seq in 1..=holders {
        apply(
            &mut machine,
            0,
            &[acquire(seq, "a", Mode::Shared, ttl_of(seq))],
        );
    }
    let parts = LockSet::one(Key::from_path("a").unwrap(), Mode::Exclusive);
    let waits = Operation::Acquire(Acquire {
        wait_ms: 5_000,
        ..Acquire::of(parts, Lifetime::Lease { ttl_ms: 5_000 })
    });
    for seq in holders + 1..=holders + EXPIRED {
        apply(&mut machine, 0, &[command(seq, waits.clone())]);
    }
    apply(&mut machine, 10_000, &[]);
    assert!(machine.tickets_len() as u64 >= EXPIRED - 1);
    assert_eq!(machine.audit(), Ok(()));
    machine
}

/// Runs a query in slices, of which none visits all expired claims of one kind. Entries remove a few of
/// those in between.
fn in_slices<T>(
    machine: &mut Machine,
    query: impl Fn(QueryReader<'_>, &mut QueryProgress, &mut ReadBudget) -> Poll<T>,
) -> T {
    let mut progress = QueryProgress::default();
    loop {
        let visible = PermittedLocks::ALL;
        let reader = QueryReader::new(machine, ZoneId::default(), &visible, machine.stamp());
        let slice = || query(reader, &mut progress, &mut ReadBudget::new(256));
        let (result, visits) = machine.measure_record_visits(slice);
        assert!((visits as u64) < 3 * EXPIRED, "{visits}");
        if let Poll::Ready(result) = result {
            return result;
        }
        apply(machine, 10_000, &[]);
    }
}

#[test]
fn a_view_finds_the_live_holders_in_slices() {
    let (mut machine, key) = (after_mass_expiry(), Key::from_path("a").unwrap());
    let view = in_slices(&mut machine, |reader, progress, budget| {
        reader.poll_lock_view(&key, progress, budget)
    });
    let page = in_slices(&mut machine, |reader, progress, budget| {
        reader.poll_lock_list(&Listing::default(), None, progress, budget)
    });
    for view in [&view, &page.locks[0]] {
        let fences: Vec<u64> = view.holders.iter().map(|it| it.fence.get()).collect();
        assert_eq!(fences, [1, EXPIRED + 2, 2 * EXPIRED + 3]);
        assert_eq!(view.waiters, []);
    }
}

#[test]
fn a_list_finds_an_owner_behind_many_holders_in_slices() {
    let mut machine = after_mass_expiry();
    let parts = LockSet::one(Key::from_path("b").unwrap(), Mode::Shared);
    for number in 0..1_000 {
        let claim = Acquire {
            owner: Some(alloc::format!("o{number}").into()),
            ..Acquire::of(parts.clone(), Lifetime::Static)
        };
        apply(
            &mut machine,
            10_000,
            &[command(4 * EXPIRED + 4 + number, Operation::Acquire(claim))],
        );
    }
    for (owner, row) in [("o3", Some(3)), ("o999", Some(99)), ("o1000", None)] {
        let held_by = HeldBy {
            owner: Some(owner.into()),
            user: None,
        };
        let search = LockSearch::new(Listing::default(), "").with_holder(held_by);
        let page = in_slices(&mut machine, |reader, progress, budget| {
            reader.poll_lock_list(search.listing(), Some(&search), progress, budget)
        });
        assert_eq!(page.locks.len(), usize::from(row.is_some()));
        let mut holders = page.locks.iter().flat_map(|it| &it.holders);
        assert_eq!(holders.position(|it| it.owner == owner), row);
    }
}
