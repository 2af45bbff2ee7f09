//! Grants that outlive their guard.

use super::*;

#[test]
fn another_client_finds_a_grant_by_its_owner_and_adopts_it_once() {
    test(async {
        let server = Server::start().await;
        let [giver, first, second] = [(); 3].map(|()| client(&server));
        let guard = giver.lock("a").owner(" ann\n").acquire().await;
        let given = guard.expect("it is free").leave();
        let find = async |owner| {
            first
                .find_owned(path("a"), owner)
                .await
                .expect("it is served")
        };
        assert_eq!(find("ann").await.as_ref(), Some(&given));
        assert_eq!(find("bob").await, None);

        let adopted = first.adopt(given.clone()).await.expect("it is held");
        assert!(adopted.fence() > given.fence && adopted.is_held());
        let error = second.adopt(given).await.expect_err("it is adopted");
        assert!(error.is(codes::NOT_HELD), "{error}");
        assert!(!adopted.release().await.expect("it is served"));
    });
}

#[test]
fn a_lock_with_a_minimum_time_stays_closed_whether_its_guard_is_released_or_dropped() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let hour = Duration::from_secs(3600);
        let take = async |name| {
            client
                .lock(name)
                .at_least(hour)
                .acquire()
                .await
                .expect("it is free")
        };
        let too_long = client.lock("long").at_least(25 * hour).acquire().await;
        assert!(too_long.is_err(), "its release would be refused");
        drop(take("dropped").await);
        take("released")
            .await
            .release()
            .await
            .expect("it is served");
        for name in ["dropped", "released"] {
            let view = client
                .inspect(path(name))
                .await
                .expect("it is served")
                .value;
            assert!(view.holders.is_empty(), "{view:?}");
            assert!(view.delays[0].delay_ms > Some(3_400_000), "{view:?}");
        }
    });
}
