use super::*;
use crate::base::limits::DEDUPE_MS;

fn withdraw(world: &mut World, claim: u128) -> Answer {
    let claim = RequestId::new(claim);
    let operation = Operation::Withdraw { claim };
    world.execute_with_events(RetryIdentity::None, operation).0
}

fn is_nothing_left(answer: &Answer) -> bool {
    matches!(answer, Answer::Released { already: true, .. })
}

#[test]
fn a_withdrawal_ends_a_wait_an_offer_or_a_grant_of_its_claim_alone() {
    let mut world = World::new();
    let fence = world.granted(key(1), lease("a")).fence;
    let wait = || acquire("a", Exclusive, LEASE, 9000);
    let tickets = [2, 3, 4].map(|id| world.queued(key(id), wait()).0);
    let cancelled = |nth: usize| Answer::Cancelled {
        ticket: tickets[nth],
    };
    assert_eq!(withdraw(&mut world, 3), cancelled(1));
    assert_eq!(world.inspect("a").holders[0].fence, fence);
    let released = Answer::Released {
        fence,
        already: false,
        entered: 0,
    };
    assert_eq!(withdraw(&mut world, 1), released);
    let offered = |ticket| Answer::Offered { ticket };
    assert_eq!(world.execute(key(2), wait()), offered(tickets[0]));
    assert_eq!(withdraw(&mut world, 2), cancelled(0));
    assert_eq!(world.execute(key(4), wait()), offered(tickets[2]));
    for repeated in 1..=3 {
        assert!(is_nothing_left(&withdraw(&mut world, repeated)));
    }
}

#[test]
fn a_claim_that_arrives_after_its_withdrawal_takes_nothing() {
    let mut world = World::new();
    assert!(is_nothing_left(&withdraw(&mut world, 1)));
    let late = world.execute(key(1), lease("a"));
    assert_eq!(late, Answer::Refused(Refusal::RequestIdReused));
    world.advance(DEDUPE_MS + 1000);
    world.granted(key(1), lease("a"));
}

#[test]
fn unknown_keys_count_towards_the_limit_of_answers() {
    let mut world = World::with_limits(Limits {
        answers: 1,
        ..Limits::default()
    });
    let fence = world.granted(key(1), lease("a")).fence;
    assert!(is_nothing_left(&withdraw(&mut world, 2)));
    let refused = withdraw(&mut world, 3);
    assert!(matches!(refused, Answer::Refused(Refusal::Quota { .. })));
    assert!(matches!(withdraw(&mut world, 1), Answer::Released { fence: it, .. } if it == fence));
}
