//! Workers whose wait ends during their search.

use super::*;

const WAIT_MS: u64 = 1000;

fn short_wait() -> Operation {
    take_by(r#"host="up""#, ChannelOrder::Oldest, WAIT_MS)
}

/// Workers that wait, and have just begun a search of many entries for two items.
fn searching(expiry_batch: usize, workers: u128) -> (World, Vec<TicketId>) {
    let mut world = World::with_limits(Limits {
        search_steps: 1,
        expiry_batch,
        ..Limits::default()
    });
    world.principal = "";
    world.set_limit("per-tenant", "tenant", 0);
    let tickets = (0..workers).map(|n| world.queued(key(n), short_wait()).0);
    let tickets = tickets.collect();
    world.push_unwanted(0..20);
    for n in 0..2 {
        world.run(&push_to(&format!(r#"host="up", tenant={n}u8"#), 0));
    }
    world.execute(RetryIdentity::None, set("per-tenant", "tenant", Some(1)));
    assert!(world.has_work());
    (world, tickets)
}

#[test]
fn workers_whose_wait_ends_during_their_search_get_what_it_finds() {
    for (expiry_batch, gap_ms) in [(1, 1), (2, 7), (256, 50)] {
        let (mut world, workers) = searching(expiry_batch, 3);
        let mut events = world.advance(WAIT_MS);
        world.restart();
        let mut confirmed = 0;
        for _ in 0..200 {
            events.extend(world.advance(gap_ms));
            while let Some(&ticket) = offers(&events).get(confirmed) {
                events.extend(
                    world
                        .execute_with_events(RetryIdentity::None, Operation::Confirm { ticket })
                        .1,
                );
                confirmed += 1;
            }
        }
        let (mut ended, no_item) = (ended_tickets(&events), Answer::Refused(Refusal::NoItem));
        assert_eq!(offers(&events), workers[..2], "{expiry_batch}");
        ended.retain(|(_, answer)| *answer == no_item);
        assert_eq!(ended, [(workers[2], no_item)]);
    }
}

#[test]
fn a_retry_is_not_told_of_the_end_of_a_wait_that_goes_on() {
    let (mut world, workers) = searching(1, 4);
    world.ms += WAIT_MS;
    let (answer, _) = world.execute_with_events(key(3), short_wait());
    assert!(matches!(answer, Answer::Queued { ticket, .. } if ticket == workers[3]));
}
