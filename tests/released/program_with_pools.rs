//! A program that was written with the Rust client of 3d428976. It uses what is new in that release,
//! and must compile and work as before.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;
use tenure_client::settings::{Origin, Sources, is_blank};
use tenure_client::{
    Claimant, Client, DetailedEventPage, EditedTags, EventId, EventQuery, Fence, Key, Options,
    Scope, Selector, TagEdit, Tags, codes,
};
use tenure_rt::{block_on, clock, spawn};
use tenure_tests::members::{Members, PATIENCE};

const MONTH: Duration = Duration::from_secs(30 * 24 * 3_600);

fn path(name: &str) -> Key {
    Key::from_path(name).expect("it is a name")
}

fn tags(text: &str) -> Tags {
    Tags::from_text(text).expect("they are pairs")
}

#[test]
fn settings_tell_where_their_zone_comes_from() {
    let sources = Sources::of_process()
        .for_operator(Vec::new())
        .has_zone(true);
    let settings = sources.read().expect("they are valid");
    assert_eq!(settings.zone_origin(), None);
    assert!(!settings.is_zone_optional() && is_blank(OsStr::new(" ")));
    let file = Path::new("client.toml");
    assert_eq!(Origin::Login(file.into()).file(), Some(file));
}

#[test]
fn a_program_with_pools_tag_edits_and_long_leases_works() {
    let mut members = Members::new(1);
    members.start_all();
    let options = Options::new([members.client(1).to_string()]).patience(PATIENCE);
    let work = async {
        let client = Client::connect(options).expect("the options are good");
        takes_two_of_a_pool(&client).await;
        finds_who_has_booked(&client).await;
        skips_a_wait(&client).await;
        assert_eq!(client.zone(), "default");
        client.finish().await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");
}

async fn takes_two_of_a_pool(client: &Client) {
    for name in ["gpu/1", "gpu/2", "gpu/3"] {
        let label = TagEdit::labels(path(name), tags("kind=gpu"));
        client.edit_tags(label).await.expect("it may");
    }
    let taint = |text| TagEdit::taints(path("gpu/1"), tags(text));
    let first = client.edit_tags(taint("slow=yes")).await.expect("it may");
    let edit = taint("broken=fan")
        .removing(&["slow"])
        .expect("it is a name");
    assert!(edit.is_of_taints() && edit.removes("slow"));
    assert_eq!(
        (edit.key(), edit.set()),
        (&path("gpu/1"), &tags("broken=fan"))
    );
    let second: EditedTags = client.edit_tags(edit).await.expect("it may");
    assert!(second.version > first.version);
    assert_eq!([second.old, second.new], [first.new, tags("broken=fan")]);

    let pool = || client.lock_from_pool(Selector::parse("kind=gpu").expect("it is a selector"));
    let too_many = pool().count(4).acquire().await;
    assert!(too_many.expect_err("there are three").is(codes::NOT_FOUND));
    let pair = pool().count(2).acquire().await.expect("they are free");
    let names = Vec::from_iter(pair.grant().parts.iter().map(|part| part.key.clone()));
    assert_eq!(names, ["gpu/2", "gpu/3"].map(path));
}

async fn finds_who_has_booked(client: &Client) {
    let scope = || Scope::Lock(path("staging"));
    let mut watching = client.watch(scope(), None).await.expect("it answers");
    let booked = client
        .lock("staging")
        .ttl(MONTH)
        .owner("ann")
        .acquire()
        .await;
    let booked = booked.expect("it is free");
    let found = client
        .find_holder(booked.fence())
        .await
        .expect("it answers");
    assert_eq!(found.expect("it is held").holders[0].owner, "ann");

    let query = EventQuery {
        of: scope(),
        after: Some(EventId::default()),
        limit: 10,
    };
    let past = client.history_detailed(query, false).await;
    for seen in [past, watching.next_detailed().await] {
        let page = seen.expect("it answers").value;
        assert_eq!(page.transitions[0].key, path("staging"));
        let claimants: Vec<Claimant> = page.events().map(|(_, it)| it.clone()).collect();
        assert!(claimants[0].owner == "ann" && claimants[0].user.is_empty());
        assert_eq!(
            DetailedEventPage::new(page.clone().into_page(), claimants),
            page
        );
    }
}

async fn skips_a_wait(client: &Client) {
    let held = client.lock("deploy").forever().acquire().await;
    let held = held.expect("it is free");
    let waiting = spawn(client.lock("deploy").wait(PATIENCE).acquire());
    held.contended().await.expect("it answers");
    // The claim's ticket arrives before this answer.
    client.inspect(path("deploy")).await.expect("it answers");
    client
        .skip_wait(Fence::new(8))
        .await
        .expect("one claim waits");
    let skipped = waiting.await.expect("it does not panic");
    assert!(skipped.expect_err("it is held").is(codes::CANCELLED));
}
