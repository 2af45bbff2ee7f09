//! What becomes of an item whose guard ends without a report.

use super::*;

#[test]
fn a_dropped_item_counts_as_a_failed_attempt_and_a_released_one_as_none() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        client.push("q", "data").send().await.expect("it is pushed");
        let take = async || {
            let taken = client.take("q").wait(TIMEOUT).acquire().await;
            taken.expect("the item is ready in time")
        };
        take().await.release().await.expect("it answers");
        let taken = take().await;
        assert_eq!(taken.item().attempts, 1);
        drop(taken);
        assert_eq!(take().await.item().attempts, 2);
    });
}
