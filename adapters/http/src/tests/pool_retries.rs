//! The retry of a claim for a pool searches nothing, and gets what the first attempt has got.

use super::test_server::{World, boot, config, test};
use super::users::add;
use crate::context::WAIT_MARGIN;
use http::Method;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tenure_core::base::time::HostTime;
use tenure_core::node::Node;
use tenure_core::node::input::{ClientRequest, Input, Query};
use tenure_core::node::output::Output;
use tenure_core::protocol::command::RetryIdentity;
use tenure_host::NodeInterface;
use tenure_rt::clock;

const CLAIM: &str = "/v1/locks?any=first&labels=os=13";
const KEY: &str = "idempotency-key: 1";
const PUBLIC_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

struct CountingNode {
    node: Node,
    /// The queries that visit devices, or other claims.
    search_count: Arc<AtomicUsize>,
    /// Whether only the leader knows of earlier attempts.
    is_behind: bool,
}

impl NodeInterface for CountingNode {
    fn step(&mut self, now: HostTime, mut input: Input, out: &mut Vec<Output>) {
        if let Input::Request { request, .. } = &mut input {
            match &mut request.body {
                ClientRequest::Stale(Query::RequestState(client)) if self.is_behind => {
                    *client = RetryIdentity::None
                }
                ClientRequest::Stale(query) | ClientRequest::Read(query) => {
                    let searches = query.is_list() || matches!(query, Query::Position { .. });
                    self.search_count.fetch_add(searches.into(), SeqCst);
                }
                _ => {}
            }
        }
        self.node.step(now, input, out);
    }

    fn wake_at(&self) -> Option<HostTime> {
        self.node.wake_at()
    }
}

/// A server with one device, and its count of searches.
async fn start(is_behind: bool) -> (World, Arc<AtomicUsize>) {
    let count = Arc::default();
    let node = CountingNode {
        node: boot(&config(1), clock::now()),
        search_count: Arc::clone(&count),
        is_behind,
    };
    let world = World::start(node, config(1), WAIT_MARGIN).await;
    assert_eq!(world.get("/v1/locks").await.status, 200);
    world.post_ok("/v1/locks/dev/1:label?set=os=13").await;
    (world, count)
}

#[test]
fn each_kind_of_claim_searches_once_and_gets_a_device_that_it_did_not_name() {
    let with_key = format!("async=true&public_key={PUBLIC_KEY}");
    for fields in [
        "ask_again=10ms",
        "async=true",
        "async=true&seq=1",
        &with_key,
        "detached=true&owner=bob&ttl=1h",
    ] {
        test(async {
            let (world, search_count) = start(false).await;
            let user = add(&world, "lab", "lock dev/*").await;
            let session = world
                .request(Method::POST, "/v1/sessions?ttl=1h", &[&user], "")
                .await;
            let session = format!("lock-session: {}", session.str("secret"));
            let headers: [&str; 2] = [
                &user,
                if fields.contains("seq") {
                    &session
                } else {
                    KEY
                },
            ];
            let address = format!("{CLAIM}&wait=30d&{fields}");
            let ask = async || world.request(Method::POST, &address, &headers, "").await;
            world.post_ok("/v1/locks/dev/1?ttl=1h").await;
            let ticket = ask().await.str("ticket");
            search_count.store(0, SeqCst);
            assert_eq!(ask().await.str("ticket"), ticket, "{fields}");
            world.post_ok("/v1/locks/dev/2:label?set=os=13").await;
            let mut granted = ask().await;
            if granted.json()["position"] == 0 {
                granted = ask().await; // confirms the offer
            }
            assert_eq!(granted.str("lock"), "dev/2", "{fields}");
            assert_eq!(ask().await.str("token"), granted.str("token"));
            assert_eq!(search_count.load(SeqCst), 0, "{fields}");
            let verify = format!("/v1/locks/dev/2:verify?token={}", granted.str("token"));
            assert_eq!(
                world.post_ok(&verify).await.json()["held"],
                true,
                "{fields}"
            );
        });
    }
}

#[test]
fn a_retry_gets_its_outcome_although_no_device_matches_any_more() {
    for is_behind in [false, true] {
        test(async {
            let (world, _) = start(is_behind).await;
            let ann = add(&world, "ann", "lock dev/*").await;
            let bob = add(&world, "bob", "lock dev/*").await;
            let ask = async |user: &str| world.request(Method::POST, CLAIM, &[user, KEY], "").await;
            let token = ask(&ann).await.str("token");
            world.post_ok("/v1/locks/dev/1:label?set=os=14").await;
            assert_eq!(ask(&ann).await.str("token"), token);
            assert_eq!(ask(&bob).await.str("code"), "not-found");
            world
                .request(
                    Method::DELETE,
                    &format!("/v1/locks/dev/1?token={token}"),
                    &[],
                    "",
                )
                .await;
            assert_eq!(ask(&ann).await.str("code"), "over");
        });
    }
}
