//! Many lists at once.

use super::world::{World, test};
use std::sync::Arc;
use tenure_rt::spawn;

/// They take several rounds, each of which congests the gateway.
#[test]
fn a_thousand_lists_at_once_are_all_answered() {
    test(async {
        let world = Arc::new(World::real().await);
        world.post("/v1/locks/a").await;
        let lists = (0..1000).map(|_| {
            let world = Arc::clone(&world);
            spawn(async move { world.get("/v1/locks").await.json() })
        });
        for list in lists.collect::<Vec<_>>() {
            let page = list.await.expect("it does not panic");
            assert_eq!(page["locks"].as_array().map(Vec::len), Some(1), "{page}");
        }
    });
}
