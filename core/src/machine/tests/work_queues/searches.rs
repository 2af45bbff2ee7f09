//! The work that searches for channels cause in one entry.

use super::*;
use crate::limits::DEADLOCK_SEARCHES_MAX;

#[test]
fn pushes_of_one_entry_do_not_each_search_all_channels_that_a_limit_stops() {
    let mut world = World::with_limits(Limits {
        deadlock_visits: 1,
        ..Limits::default()
    });
    world.limit("closed", "name", 0);
    world.limit("closed/open", r#"name="open""#, 1);
    let item = |name: &str| (Client::None, push(name, "", How::default()));
    let stopped = (0..DEADLOCK_SEARCHES_MAX).map(|nth| item(&nth.to_string()));
    world.batch(&stopped.collect::<Vec<_>>());
    let (ticket, _) = world.queued(Client::None, wait(""));

    // The first search uses up the entry's budget. A new claim may still wait.
    let newcomer = (Client::None, acquire("a", Exclusive, LEASE, 1000));
    let events = world.batch(&[item("stopped"), item("open"), newcomer]);
    assert_eq!(offers(&events), []);
    assert_eq!(world.inspect("a").holders.len(), 1);
    assert_eq!(world.machine.next_deadline(), Some(world.machine.stamp()));
    assert_eq!(offers(&world.pass(0)), [ticket]);
}
