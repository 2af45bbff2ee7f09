//! Connection locks last as long as any server has the client.

use std::time::Duration;
use tenure_client::{Client, GrantEvent, Options, SessionOptions, codes};
use tenure_rt::block_on;
use tenure_tests::balancer::Balancer;
use tenure_tests::members::{Members, PATIENCE};

const TTL: Duration = Duration::from_secs(18);
const GRACE: Duration = Duration::from_secs(5);

/// A lock is released when its client loses its connections. A connection to any of the servers is
/// enough to keep it.
#[test]
fn a_connection_lock_lasts_while_any_server_is_reached() {
    let mut members = Members::new(3);
    members.start_all();
    let servers = [1, 2, 3].map(|member| members.client(member));
    let balancer = Balancer::start(&servers);
    let session = SessionOptions {
        ttl: TTL,
        identifier: String::new(),
        one_thread: false,
        grace: Some(GRACE),
    };
    let owner = Options::new([balancer.name()])
        .discovery(false)
        .session(session);
    let rival = Options::new(servers.map(|server| server.to_string()));
    block_on(async {
        let owner = Client::connect(owner.patience(PATIENCE)).expect("the options are good");
        let guard = owner.lock("a").acquire().await.expect("it is free");
        let rival = Client::connect(rival.patience(PATIENCE)).expect("the options are good");

        let chosen = balancer.chosen_servers().last().copied();
        let chosen = (1..=3).find(|member| Some(members.client(*member)) == chosen);
        members.kill(chosen.expect("it has a connection to a member"));
        // A dead server keeps the session alive until its ttl ends, and no longer.
        let wait = rival.lock("a").wait(TTL + GRACE).acquire().await;
        let refused = wait.expect_err("its owner has met another server");
        assert!(refused.is(codes::WAIT_TIMEOUT), "{refused}");
        assert!(matches!(guard.news(), GrantEvent::Until(Some(_))));

        drop(balancer);
        // At least two thirds of the ttl are left.
        let next = rival.lock("a").wait(2 * GRACE).acquire().await;
        let next = next.expect("the holder is disconnected");
        assert!(next.fence() > guard.fence());
        let news = guard.news();
        assert!(
            matches!(news, GrantEvent::Jeopardy | GrantEvent::Lost(_)),
            "{news:?}"
        );
    })
    .expect("the runtime starts");
}
