//! Streams of events, read like a browser does.

use super::test_server::{World, test};
use crate::transport::body::Body;
use http::{Method, Request};
use http_body_util::BodyExt;
use serde_json::Value;
use std::collections::VecDeque;
use tenure_core::base::ids::Slot;
use tenure_core::base::time::ClusterTime;
use tenure_core::node::output::{Failure, LogPoint, QueryResult, Reply};
use tenure_core::query::{DetailedEventPage, EventId, EventPage};

const ACCEPT: &str = "Accept: text/event-stream";

/// The events that a browser gets from a stream.
struct EventSource {
    body: Body,
    last_id: String,
    events: VecDeque<(String, Value)>,
}

impl EventSource {
    /// Opens a stream, and reads its first part.
    async fn open(world: &World, address: &str, last_id: Option<&str>) -> Self {
        let mut request = Request::get(address).header("accept", "text/event-stream");
        if let Some(id) = last_id {
            request = request.header("last-event-id", id);
        }
        let request = request.body(Body::empty()).expect("it is a request");
        let answer = world.begin(request).await;
        assert_eq!(answer.status(), 200);
        assert_eq!(answer.headers()["content-type"], "text/event-stream");
        let mut source = Self {
            body: answer.into_body(),
            last_id: String::new(),
            events: VecDeque::new(),
        };
        assert!(source.read().await, "it ended at once");
        source
    }

    /// The next event with its type. None when the stream ends.
    async fn next(&mut self) -> Option<(String, Value)> {
        while self.events.is_empty() && self.read().await {}
        self.events.pop_front()
    }

    /// The locks of the next `count` events.
    async fn locks(&mut self, count: usize) -> Vec<Value> {
        let mut locks = Vec::new();
        while locks.len() < count {
            let (_, event) = self.next().await.expect("it goes on");
            locks.push(event["lock"].clone());
        }
        locks
    }

    async fn read(&mut self) -> bool {
        let Some(frame) = self.body.frame().await else {
            return false;
        };
        let bytes = frame.expect("it is whole").into_data().expect("no trailer");
        let text = String::from_utf8(bytes.to_vec()).expect("it is UTF-8");
        for block in text.split_terminator("\n\n") {
            let (mut name, mut data) = (String::new(), None);
            for line in block.lines() {
                match line.split_once(": ") {
                    Some(("id", id)) => id.clone_into(&mut self.last_id),
                    Some(("event", event)) => event.clone_into(&mut name),
                    Some(("data", json)) => data = serde_json::from_str(json).ok(),
                    Some(("retry", _)) => {}
                    _ => assert_eq!(line, ":", "it is a comment"),
                }
            }
            self.events.extend(data.map(|data| (name, data)));
        }
        true
    }
}

async fn take(world: &World, locks: &[&str]) {
    for lock in locks {
        let taken = world.post(&format!("/v1/locks/{lock}")).await;
        assert_eq!(taken.status, 200, "{}", taken.text);
    }
}

#[test]
fn a_reconnected_listener_gets_each_event_exactly_once() {
    test(async {
        let world = World::real().await;
        // The listener got its position before there was any event.
        let before = EventSource::open(&world, "/v1/events", None).await.last_id;
        take(&world, &["a", "b", "c"]).await;
        let mut source = EventSource::open(&world, "/v1/events", Some(&before)).await;
        assert_eq!(source.locks(3).await, ["a", "b", "c"]);
        let last = source.last_id.clone();
        drop(source);
        take(&world, &["d"]).await;
        // The listener reconnects with its first address.
        let mut source = EventSource::open(&world, "/v1/events?since=0", Some(&last)).await;
        take(&world, &["e"]).await;
        assert_eq!(source.locks(2).await, ["d", "e"]);
    });
}

#[test]
fn a_stream_says_what_the_list_says() {
    test(async {
        let world = World::real().await;
        take(&world, &["a"]).await;
        let mut source = EventSource::open(&world, "/v1/events?since=0", None).await;
        let (name, mut streamed) = source.next().await.expect("it goes on");
        let mut listed = world.get("/v1/events?since=0").await.json()["events"][0].take();
        assert_eq!((&*name, &listed["event"]), ("granted", &"granted".into()));
        assert_eq!(source.last_id, listed["at"]);
        // The ages differ because time passes between the two requests.
        (streamed["age_ms"], listed["age_ms"]) = (0.into(), 0.into());
        assert_eq!(streamed, listed);
    });
}

#[test]
fn a_listener_gets_only_the_events_of_its_locks() {
    test(async {
        let world = World::real().await;
        let put = world.request(Method::PUT, "/v1/zones/b", &[], "").await;
        assert_eq!(put.status, 200, "{}", put.text);
        let mut some = EventSource::open(&world, "/v1/events?prefix=mine/", None).await;
        let mut one = EventSource::open(&world, "/v1/events?lock=mine/2", None).await;
        let mut there = EventSource::open(&world, "/v1/zones/b/events", None).await;
        take(&world, &["mine/1", "other", "mine/2", "mine/3"]).await;
        let taken = world.post("/v1/zones/b/locks/there").await;
        assert_eq!(taken.status, 200, "{}", taken.text);
        assert_eq!(some.locks(3).await, ["mine/1", "mine/2", "mine/3"]);
        assert_eq!(one.locks(1).await, ["mine/2"]);
        assert_eq!(there.locks(1).await, ["there"]);
    });
}

/// A reply without events up to this slot.
fn empty_page(upto: u64, is_cut: bool) -> Vec<Reply> {
    let slot = Slot::new(upto);
    let page = EventPage {
        upto: EventId::end_of(slot),
        is_cut,
        ..EventPage::default()
    };
    let stamp = ClusterTime::ZERO;
    let page = DetailedEventPage::new(page, Vec::new());
    vec![Reply::Read(
        LogPoint { slot, stamp },
        QueryResult::Events(page),
    )]
}

#[test]
fn a_listener_is_told_of_missed_events_and_a_failing_server_ends_the_stream() {
    test(async {
        let failed = vec![Reply::Failed(Failure::NoQuorum)];
        let world = World::scripted(vec![empty_page(7, false), empty_page(9, true), failed]).await;
        let mut source = EventSource::open(&world, "/v1/events?since=3", None).await;
        assert_eq!(source.last_id, "7");
        let (name, _) = source.next().await.expect("it goes on");
        assert_eq!((&*name, &*source.last_id), ("cut", "9"));
        assert_eq!(source.next().await, None);
    });
}

#[test]
fn a_refused_listener_is_told_why() {
    test(async {
        let world = World::scripted(vec![vec![Reply::Failed(Failure::Busy)]]).await;
        let send = async |address, more| {
            world
                .request(Method::GET, address, &[ACCEPT, more], "")
                .await
        };
        let refused = send("/v1/events", "X: y").await;
        refused.assert_problem(429, "busy", None);
        let refused = send("/v1/events", "Last-Event-ID: yesterday").await;
        refused.assert_problem(400, "bad-value", Some("Last-Event-ID"));
        let refused = send("/v1/events?wait=5s", "X: y").await;
        refused.assert_problem(400, "unknown-field", Some("wait"));
    });
}

/// Scripts see neither comments nor an `id` alone. They could not tell an idle cluster from a lost
/// connection.
#[test]
fn a_script_hears_the_heartbeat_that_it_asks_for() {
    test(async {
        let pages = [7, 8, 9].map(|slot| empty_page(slot, slot == 9));
        let world = World::scripted(pages.into()).await;
        let mut source = EventSource::open(&world, "/v1/events?heartbeat=true", None).await;
        for id in ["7", "8"] {
            let (name, event) = source.next().await.expect("it goes on");
            assert_eq!(
                (&*name, &event["event"]),
                ("heartbeat", &"heartbeat".into())
            );
            assert_eq!(source.last_id, id);
        }
        assert_eq!(source.next().await.expect("it goes on").0, "cut");
        assert_eq!(source.last_id, "9");
    });
}

/// The server asks the node for a page only when the previous one was sent.
#[test]
fn nothing_is_kept_for_a_slow_listener() {
    test(async {
        let pages = (1..=20).map(|slot| empty_page(slot, false)).collect();
        let world = World::scripted(pages).await;
        let _slow = EventSource::open(&world, "/v1/events", None).await;
        let mut last = Value::Null;
        for _ in 0..8 {
            last = world.get("/v1/events").await.json()["since"].take();
        }
        // The stream contains its first page, and another one that waits to be read.
        assert!(
            ["9", "10"].contains(&last.as_str().expect("it is text")),
            "{last}"
        );
    });
}

#[test]
fn listeners_at_the_same_position_share_a_page() {
    test(async {
        let pages = [7, 7, 9, 11].map(|slot| empty_page(slot, false));
        let world = World::scripted(pages.into()).await;
        let mut one = EventSource::open(&world, "/v1/events", None).await;
        let mut other = EventSource::open(&world, "/v1/events", None).await;
        for source in [&mut one, &mut other] {
            assert_eq!(source.last_id, "7");
            assert!(source.read().await);
            assert_eq!(source.last_id, "9", "there was one such page for both");
        }
    });
}

/// Otherwise the stream would repeat the page forever.
#[test]
fn a_page_that_leads_nowhere_is_asked_for_anew() {
    test(async {
        let pages = [7, 7, 8].map(|slot| empty_page(slot, false));
        let world = World::scripted(pages.into()).await;
        let mut source = EventSource::open(&world, "/v1/events", None).await;
        for id in ["7", "8"] {
            assert!(source.read().await);
            assert_eq!(source.last_id, id);
        }
    });
}

#[test]
fn a_listener_that_shares_its_request_may_hang_up() {
    test(async {
        let world = World::real().await;
        let first = EventSource::open(&world, "/v1/events", None).await;
        let mut second = EventSource::open(&world, "/v1/events", None).await;
        tenure_rt::yield_now().await;
        drop(first);
        take(&world, &["a"]).await;
        assert_eq!(second.locks(1).await, ["a"]);
    });
}
