//! Values on locks, elections, and claims for any of several locks.

use super::*;
use crate::{Failed, Fence, Leader, Tags, Value, Version, Write};
use bytes::Bytes;

fn fence_and_value(leader: Option<Leader>) -> Option<(Fence, Option<Bytes>)> {
    leader.map(|leader| (leader.fence, leader.value))
}

#[test]
fn one_leads_and_the_others_hear_of_it() {
    test(async {
        let server = Server::start().await;
        let (one, two) = (in_session(&server, 10_000), in_session(&server, 10_000));
        let watcher = client(&server);
        let election = watcher.election("shard/7").expect("it is a path");
        let mut observing = election.observe().await.expect("the server answers");
        assert_eq!(observing.next().await.expect("it answers"), None);
        let campaign = one.election("shard/7").expect("it is a path");
        let first = campaign.campaign("10.0.0.1").await.expect("it is free");
        let fence = first.guard().fence();
        // The leader may be visible before its value.
        loop {
            let leader = observing.next().await.expect("it answers");
            let (of, value) = fence_and_value(leader).expect("there is a leader");
            assert_eq!(of, fence);
            if value.is_some_and(|value| value == "10.0.0.1") {
                break;
            }
        }
        let next = two.election("shard/7").expect("it is a path");
        let next = spawn(async move { next.campaign("10.0.0.2").await });
        wait_for_lock(&watcher, "shard/7", |view| view.waiters.len() == 1).await;
        first.proclaim("10.0.0.9").await.expect("it leads");
        let leader = election.leader().await.expect("it answers");
        assert_eq!(
            fence_and_value(leader),
            Some((fence, Some("10.0.0.9".into())))
        );
        first.resign().await.expect("it answers");
        let second = next.await.expect("it ends").expect("it leads now");
        let leader = election.leader().await.expect("it answers");
        let expected = (second.guard().fence(), Some("10.0.0.2".into()));
        assert_eq!(fence_and_value(leader), Some(expected));
        drop(second);
        // The value of the former leader does not count.
        wait_for_lock(&watcher, "shard/7", |view| view.holders.is_empty()).await;
        assert_eq!(election.leader().await.expect("it answers"), None);
    });
}

#[test]
fn one_of_some_locks_is_enough() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let any = || client.lock("gpu/1").or("gpu/2").or("gpu/3");
        let first = any().acquire().await.expect("one is free");
        let second = any().acquire().await.expect("one is free");
        let names = [&first, &second].map(|guard| guard.grant().key().path());
        assert_eq!(names, [Some("gpu/1".into()), Some("gpu/2".into())]);
        let broken = Tags::of(&[("broken", Value::U8(1))]).expect("they are pairs");
        let taint = Write {
            taints: Some(broken.clone()),
            ..Write::on(path("gpu/3"))
        };
        client.write(taint).await.expect("the server answers");
        let refused = any().try_acquire().await.expect_err("it is broken");
        assert!(refused.is(codes::HELD), "{refused}");
        let third = any().tolerates(broken).acquire().await;
        let third = third.expect("that is no matter");
        assert_eq!(third.grant().key(), &path("gpu/3"));
    });
}

#[test]
fn a_write_that_comes_late_changes_nothing() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let write = |expect, value: &str| Write {
            expect: Some(expect),
            value: Some(Bytes::copy_from_slice(value.as_bytes())),
            ..Write::on(path("x"))
        };
        let first = client.write(write(Version::new(0), "one")).await;
        let first = first.expect("nothing was written");
        let late = client.write(write(Version::new(0), "two")).await;
        let late = late.expect_err("something is");
        assert!(late.is(codes::VERSION_MOVED), "{late}");
        let second = client.write(write(first, "three")).await;
        assert!(second.expect("it has seen it") > first);
        let long = client.write(write(first, &"x".repeat(4097))).await;
        assert!(matches!(long, Err(Error::Failed(Failed::Invalid(_)))));
    });
}

/// The time counts from the grant, however long the claim waited.
#[test]
fn a_static_lock_has_all_of_its_time_after_a_wait() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let first = client.lock("x").expires(Duration::from_millis(1500));
        let first = first.acquire().await.expect("it is free");
        let second = client.lock("x").expires(Duration::from_secs(1));
        let second = second.wait(Duration::from_secs(60)).acquire().await;
        let second = second.expect("the first one has ended");
        assert!(second.fence() > first.fence());
        assert!(second.until().is_some());
    });
}

/// The client trusts it until its end, and sends no renewal.
#[test]
fn a_static_lock_that_expires_is_lost_then() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let request = client.lock("x").expires(Duration::from_millis(700));
        let mut guard = request.acquire().await.expect("it is free");
        assert!(guard.until().is_some());
        assert_eq!(guard.lost().await, Loss::Time);
    });
}
