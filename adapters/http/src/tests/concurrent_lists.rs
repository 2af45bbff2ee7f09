//! Many lists at once.

use super::test_server::{World, bytes_of, test};
use crate::response::memory_limit::ZONE_BYTES_MAX;
use crate::transport::body::Body;
use http::Request;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_rt::{spawn, yield_now};

/// They congest the gateway several times.
#[test]
fn a_thousand_lists_at_once_are_answered_in_as_many_rounds_of_the_thread() {
    static ROUND: AtomicU64 = AtomicU64::new(0);
    test(async {
        let world = Arc::new(World::real().await);
        world.post("/v1/locks/a").await;
        let counter = spawn(async {
            loop {
                ROUND.fetch_add(1, Ordering::Relaxed);
                yield_now().await;
            }
        });
        let lists = (0..1000).map(|_| {
            let world = Arc::clone(&world);
            spawn(async move {
                let page = world.get("/v1/locks").await.json();
                assert_eq!(page["locks"].as_array().map(Vec::len), Some(1), "{page}");
                ROUND.load(Ordering::Relaxed)
            })
        });
        let mut rounds = Vec::new();
        for list in lists.collect::<Vec<_>>() {
            rounds.push(list.await.expect("it does not panic"));
        }
        counter.abort();
        // The counter runs before or after a page, so it may show one value to the pages of two rounds.
        rounds.sort_unstable();
        assert!(rounds.windows(3).all(|it| it[0] != it[2]), "{rounds:?}");
    });
}

#[test]
fn large_answers_wait_while_too_many_are_unread() {
    test(async {
        let world = Arc::new(World::real().await);
        for lock in 0..90 {
            let taken = world.post(&format!("/v1/locks/{lock:01000}")).await;
            assert_eq!(taken.status, 200);
        }
        let begin = |address: &'static str, accept: &'static str| {
            let request = Request::get(address).header("accept", accept);
            let request = request.body(Body::empty()).expect("it is a request");
            let world = Arc::clone(&world);
            spawn(async move { world.begin(request).await.into_body() })
        };
        let list = || begin("/v1/locks?stale=true", "application/json");
        // Each answer has more than 90,000 bytes. The last of these leaves no room for one.
        let (mut unread, mut budget) = (Vec::new(), ZONE_BYTES_MAX as u64);
        while budget >= 90_000 {
            let address = match budget {
                150_000.. => "/v1/locks?stale=true",
                _ => "/v1/locks?stale=true&limit=30",
            };
            let body = begin(address, "application/json").await;
            let body = body.expect("it does not panic");
            budget -= body.size_hint().exact().expect("its length is known");
            unread.push(body);
        }
        let (page, stream) = (list(), begin("/v1/events?since=0", "text/event-stream"));
        // Changes and small answers do not wait, and the large ones are built after them.
        for lock in ["/v1/locks/first", "/v1/locks/second", "/v1/locks/third"] {
            assert_eq!(world.post(lock).await.status, 200);
            assert_eq!(world.get(lock).await.status, 200);
        }
        drop(unread);
        let page = bytes_of(page.await.expect("it does not panic")).await;
        let frame = stream.await.expect("it does not panic").frame().await;
        let frame = frame.expect("it begins").expect("it is in memory");
        for bytes in [page, frame.into_data().expect("it is data")] {
            assert!(String::from_utf8_lossy(&bytes).contains("third"));
        }
    });
}
