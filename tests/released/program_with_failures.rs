//! A program that was written with the Rust client of f0103468. It calls every method that the
//! programs of earlier releases do not know, and must compile and work as before.

use std::time::Duration;
use tenure_client::{
    Client, ClientRequest, GrantEvent, ItemFailure, ItemId, ItemState, Key, Lifetime, LockEvent,
    LockEventKind, LockSet, MetadataView, Options, Paging, PositionView, Renewal, Selector,
};
use tenure_rt::{block_on, clock};
use tenure_service::{Error, Http, Lifetime as ServiceLifetime};
use tenure_tests::members::{Members, PATIENCE};

const MINUTE: Duration = Duration::from_secs(60);

/// The types that have a new name in this release.
type _Renamed = (
    ClientRequest,
    GrantEvent,
    Lifetime,
    LockEvent,
    LockEventKind,
    LockSet,
    MetadataView,
    PositionView,
    ServiceLifetime,
);

#[test]
fn a_program_with_values_renewals_and_failed_items_works() {
    let mut members = Members::new(1);
    members.start_all();
    let work = async {
        let options = Options::new([members.client(1).to_string()]).patience(PATIENCE);
        let client = Client::connect(options).expect("the options are good");
        shortens_a_lease(&client).await;
        handles_failed_items(&client).await;
        client.finish().await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");

    let service = Http::new([members.http(1).to_string()]).expect("there is a server");
    assert!(matches!(service.with_api_key("a"), Err(Error::Invalid(_))));
    let http = Options::parse_endpoint("http://db.example:7600/").expect("it is an address");
    let native = Options::native_beside(&http).expect("there is a next port");
    assert_eq!(native.port(), 7601);
}

async fn shortens_a_lease(client: &Client) {
    let request = client.lock("leader").ttl(10 * MINUTE).value("10.0.0.7");
    let guard = request.acquire().await.expect("it is free");
    let renew = |follows| client.renew_following(guard.proof(), Some(MINUTE), Some(follows));
    let shortened: Renewal = renew(0).await.expect("it is held");
    assert_eq!(shortened.renewed.ttl, MINUTE);
    assert_eq!((shortened.number, shortened.remaining), (Some(1), None));
    assert!(!guard.release().await.expect("it is held"));
}

/// Pushes an item, and lets its only attempt fail.
async fn push_failing(client: &Client) -> ItemId {
    let channel = Key::from_pair_list("name=cart").expect("these are pairs");
    let push = client.push("jobs", "data").channel(channel).attempts(1);
    let pushed = push.send().await.expect("there is room");
    let taken = client.take("jobs").holder("worker").acquire().await;
    let retry = taken.expect("it is ready").fail_with("no stock", Some(3));
    assert_eq!(retry.await.expect("it is held"), None);
    pushed.item
}

async fn handles_failed_items(client: &Client) {
    let dropped = push_failing(client).await;
    let failed = client.list_items("jobs", Some(ItemState::Failed), Paging::default());
    let failed = failed.await.expect("it answers").value.rows;
    let expected = ItemFailure::new(b"worker", Some(3), "no stock");
    assert_eq!(failed[0].last_failure, Some(expected));
    let removed = client.drop_failed_item("jobs", dropped).await;
    removed.expect("it has failed");

    let retried = push_failing(client).await;
    let cart = Selector::parse("name=cart").expect("it is a selector");
    let items = client.retry_items("jobs", Some(cart)).await;
    assert_eq!(items.expect("it answers"), [retried]);
    let items = client.drop_items("jobs", None, None).await;
    assert_eq!(items.expect("it answers"), [retried]);
}
