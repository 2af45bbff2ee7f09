//! Readiness of a server.

use super::test_server::{World, test};
use http::Method;
use tenure_core::base::ids::Slot;
use tenure_core::base::time::ClusterTime;
use tenure_core::node::output::{Failure, LogPoint, NotReady, QueryResult, Reply};
use tenure_core::protocol::key::Key;
use tenure_core::query::LockView;

#[test]
fn only_a_server_that_serves_is_ready() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.get("/healthz").await.status, 200);
        let got = world.get("/readyz").await;
        assert_eq!(
            (got.status.as_u16(), got.str("status").as_str()),
            (200, "ready")
        );
        let alone = World::with_servers(3).await;
        assert_eq!(alone.get("/healthz").await.status, 200);
        let got = alone.get("/readyz").await;
        got.assert_problem(503, "no-quorum", None);
        assert_eq!(got.header("retry-after"), "1");
        assert_eq!(
            alone.request(Method::HEAD, "/readyz", &[], "").await.status,
            503
        );
    });
}

/// Too few members and a full disk do not count, since a load balancer would send renewals elsewhere
/// as well, and all servers may be in that state.
#[test]
fn a_server_is_ready_while_it_serves_the_holders_of_locks() {
    test(async {
        let alone = NotReady::Alone {
            members: 2,
            wanted: 3,
        };
        for failure in [Failure::NotReady(alone), Failure::DiskFull] {
            let lock = Reply::Read(
                LogPoint {
                    slot: Slot::new(7),
                    stamp: ClusterTime::ZERO,
                },
                QueryResult::Lock(free()),
            );
            // It would refuse a new lock.
            let replies = vec![vec![lock], vec![Reply::Failed(failure)]];
            let got = World::scripted(replies).await.get("/readyz").await;
            assert_eq!(got.status.as_u16(), 200, "{}", got.text);
        }
        let draining = Reply::Failed(Failure::NotReady(NotReady::Draining));
        let world = World::scripted(vec![vec![draining]]).await;
        assert_eq!(world.get("/readyz").await.status, 503);
    });
}

fn free() -> LockView {
    LockView {
        key: Key::from_path("readyz").expect("it is a name"),
        holders: Vec::new(),
        delays: Vec::new(),
        waiters: Vec::new(),
        waiting: 0,
        card: None,
        tainted_prefix: None,
    }
}
