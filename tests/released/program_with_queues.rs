//! A program that was written with the Rust client of 67d7e9d2. It calls every method that
//! `program.rs` does not know, and must compile and work as before.

use std::time::Duration;
use tenure_client::{
    ChannelOrder, Client, Group, ItemGuard, ItemState, Key, LimitQuery, Options, Paging, Pushed,
    Selector, Tags, codes,
};
use tenure_rt::net::Dialer;
use tenure_rt::{block_on, clock};
use tenure_tests::members::{Members, PATIENCE};

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn a_program_with_limits_queues_and_keys_works() {
    let mut members = Members::new(1);
    members.start_all();
    let server = members.client(1).to_string();
    let mut add = std::process::Command::new(tenure_tests::binary::tenure());
    add.args(["user", "add", "ci", "--allow", "lock deploy/*"]);
    let key = add.args(["--endpoints", &server]).output();
    let key = String::from_utf8(key.expect("it runs").stdout).expect("it is text");
    let key_file = members.path().join("ci.key");
    std::fs::write(&key_file, &key).expect("there is room");
    let options = || {
        Options::new([server.clone()])
            .patience(PATIENCE)
            .dialer(Dialer::PLAIN)
            .refusals(PATIENCE)
            .measure_every(Some(MINUTE))
    };
    let work = async {
        let client = Client::connect(options()).expect("the options are good");
        counts_in_limits(&client).await;
        works_on_items(&client).await;
        client.finish().await;
        has_the_rights_of_ci(options().api_key(key.trim())).await;
        has_the_rights_of_ci(options().api_key_file(key_file)).await;
        has_the_rights_of_ci(options().api_key(key.trim()).on_behalf_of("ann")).await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");
}

fn pairs(text: &str) -> Key {
    Key::from_pair_list(text).expect("these are pairs")
}

async fn counts_in_limits(client: &Client) {
    let group = Group::from_text("repo").expect("it is a group");
    let is_new = client.set_limit("per-repo", group, Some(3)).await;
    assert!(is_new.expect("it is set"));
    let web = pairs(r#"repo="web""#);
    let two = client.limits(&web, 2).ttl(MINUTE).acquire().await;
    let one = client.lock("build").limits(&web, 1).acquire().await;
    let (two, one) = (two.expect("there is room"), one.expect("there is room"));
    let refused = client.limits(&web, 1).try_acquire().await;
    assert!(refused.expect_err("it is full").is(codes::LIMITED));
    let listed = client.list_limits(LimitQuery::default()).await;
    let page = listed.expect("it answers").value;
    let limit = &page.rows[0];
    assert_eq!(
        (&*limit.name, limit.max, page.more),
        ("per-repo", Some(3), false)
    );
    let applying = client.explain_limits(web).await.expect("it answers");
    assert_eq!((applying[0].used, applying[0].waiting), (3, 0));
    for guard in [two, one] {
        assert!(!guard.release().await.expect("it is held"));
    }
    assert_eq!(
        client.remove_limit("per-repo").await.expect("it is there"),
        0
    );
}

async fn take(client: &Client) -> ItemGuard {
    let selector = Selector::parse(r#"name="cart""#).expect("it is a selector");
    let request = client.take("jobs").selector(selector);
    let request = request.order(ChannelOrder::Priority).tolerates(Tags::NONE);
    let request = request.ttl(MINUTE).wait(PATIENCE).holder("worker");
    request.acquire().await.expect("an item is ready")
}

async fn works_on_items(client: &Client) {
    let push = |data: &'static str| client.push("jobs", data).channel(pairs(r#"name="cart""#));
    let first: Pushed = push("v1").send().await.expect("there is room");
    let second = push("v2").replace().priority(7).attempts(1).retry_last();
    let second = second.send().await.expect("there is room");
    assert_eq!((first.replaced, second.replaced), (false, true));
    let later = client.push("jobs", "later").delay(60 * MINUTE).send().await;
    let later = later.expect("there is room");
    let queues = client.list_queues(Paging::default()).await;
    let queue = &queues.expect("it answers").value.rows[0];
    assert_eq!((&*queue.name, queue.depth, queue.ready), ("jobs", 2, 1));

    assert!(!take(client).await.release().await.expect("it is held"));
    let taken = take(client).await;
    let item = taken.item().clone();
    assert_eq!((&item.data[..], item.priority), (&b"v2"[..], 7));
    assert_eq!(
        (item.id, item.attempts, item.attempts_max),
        (second.item, 1, 1)
    );
    assert_eq!(taken.grant().holder, "worker");
    assert_eq!(taken.fail().await.expect("it is held"), None);
    let failed = client.list_items("jobs", Some(ItemState::Failed), Paging::default());
    let failed = failed.await.expect("it answers").value.rows;
    assert_eq!(
        (failed[0].id, failed[0].state),
        (item.id, ItemState::Failed)
    );
    client
        .retry_item("jobs", item.id)
        .await
        .expect("it is there");
    take(client).await.done().await.expect("it is held");
    client
        .drop_item("jobs", later.item)
        .await
        .expect("it is there");
    let queues = client.list_queues(Paging::default()).await;
    assert_eq!(queues.expect("it answers").value.rows, []);
}

async fn has_the_rights_of_ci(options: Options) {
    let client = Client::connect(options).expect("the options are good");
    let guard = client.lock("deploy/prod").acquire().await;
    assert!(!guard.expect("ci may").release().await.expect("it is held"));
    let refused = client.lock("billing/7").try_acquire().await;
    assert!(refused.expect_err("ci may not").is(codes::FORBIDDEN));
    client.finish().await;
}
