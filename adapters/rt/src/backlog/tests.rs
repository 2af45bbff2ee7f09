use super::*;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

const TENTH: usize = BACKLOG_BYTES_MAX / 10;

fn is_evicted(backlog: &Backlog) -> bool {
    let mut context = Context::from_waker(Waker::noop());
    let eviction = pin!(backlog.wait_until_evicted());
    eviction.poll(&mut context).is_ready()
}

#[test]
fn many_small_backlogs_of_one_user_go_before_a_large_one_of_another() {
    let limit = BacklogLimit::default();
    let user = limit.new_backlog();
    user.set_user(Principal::Certificate("cert:ann"));
    let _page = user.charge(4 * TENTH);
    let strangers = [(); 20].map(|()| limit.new_backlog());
    let _charges = strangers.each_ref().map(|it| it.charge(TENTH));
    assert!(!is_evicted(&user));
    assert_eq!(strangers.iter().filter(|it| is_evicted(it)).count(), 14);
}

#[test]
fn of_one_user_the_connection_goes_that_has_kept_much_for_long() {
    let limit = BacklogLimit::default();
    let backlogs = [(); 3].map(|()| limit.new_backlog());
    let [small, stalled, new] = &backlogs;
    let _old = [small.charge(100), stalled.charge(4 * TENTH)];
    for connection in lock(&limit.0.usage).connections.values_mut() {
        connection.since = connection.since.minus(Duration::from_secs(60));
    }
    let _new = new.charge(6 * TENTH);
    assert_eq!(backlogs.each_ref().map(is_evicted), [false, true, false]);
}

#[test]
fn nothing_stays_counted_after_the_last_charge() {
    let limit = BacklogLimit::default();
    let [kept, evicted] = [(); 2].map(|()| limit.new_backlog());
    let mut charges = [kept.charge(5), kept.charge(7), evicted.charge(1)];
    charges[2].resize(BACKLOG_BYTES_MAX);
    charges[2].resize(2 * BACKLOG_BYTES_MAX);
    assert_eq!(lock(&limit.0.usage).bytes, 12);
    drop(charges);
    let usage = lock(&limit.0.usage);
    assert_eq!((usage.bytes, usage.connections.len()), (0, 0));
}
