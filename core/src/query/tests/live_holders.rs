//! Views of a lock with many expired claims that are not removed yet.

use super::*;
use crate::config::Reach;
use crate::query::{Listing, Progress, Reader};
use core::task::Poll;

const EXPIRED: usize = 2_000;

/// Three live holders of `a` among many expired ones, and many expired waits. Returns their fences.
fn after_mass_expiry() -> (World, Vec<Fence>) {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    let shared = |ttl_ms| acquire("a", Shared, Life::Lease { ttl_ms }, 0);
    let many = |operation| alloc::vec![(Client::None, operation); 100];
    let mut live = Vec::new();
    for _ in 0..3 {
        live.push(world.granted(Client::None, shared(60_000)).fence);
        (0..EXPIRED / 100).for_each(|_| world.batch_unaudited(&many(shared(5_000))));
    }
    let waits = many(acquire("a", Exclusive, LEASE, 5_000));
    (0..EXPIRED / 100).for_each(|_| world.batch_unaudited(&waits));
    world.pass(10_000);
    assert!(world.machine.tickets_len() >= EXPIRED - 1);
    (world, live)
}

/// Runs a query in slices, of which none visits all expired claims of one kind. Entries remove a few of
/// those in between.
fn in_slices<T>(
    world: &mut World,
    query: impl Fn(Reader<'_>, &mut Progress, &mut ReadBudget) -> Poll<T>,
) -> T {
    world.audits = false;
    let mut progress = Progress::default();
    loop {
        let (machine, sight) = (&world.machine, Reach::ALL);
        let reader = Reader {
            machine,
            zone: ZoneId::default(),
            sight: &sight,
            now: machine.stamp(),
        };
        let slice = || query(reader, &mut progress, &mut ReadBudget::new(256));
        let (result, visits) = machine.count_visits(slice);
        assert!(visits < 3 * EXPIRED, "{visits}");
        if let Poll::Ready(result) = result {
            return result;
        }
        world.pass(0);
    }
}

#[test]
fn a_view_finds_the_live_holders_in_slices() {
    let (mut world, live) = after_mass_expiry();
    let view = in_slices(&mut world, |reader, progress, budget| {
        reader.lock(&path("a"), progress, budget)
    });
    let page = in_slices(&mut world, |reader, progress, budget| {
        reader.locks(&Listing::default(), progress, budget)
    });
    for view in [&view, &page.locks[0]] {
        let fences: Vec<Fence> = view.holders.iter().map(|it| it.fence).collect();
        assert_eq!((&fences, view.waiters.len()), (&live, 0));
    }
}
