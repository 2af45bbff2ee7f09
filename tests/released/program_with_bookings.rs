//! A program that was written with the Rust client of 6e5f3aa01. It uses what is new in that release,
//! and must compile and work as before.

use std::io;
use std::time::Duration;
use tenure_client::settings::{ClientSettings, Sources};
use tenure_client::{
    Booking, CancelledBooking, Client, Dialer, Group, HeldBy, Key, Listing, Options, Pick,
    Selector, TagEdit, Tags, codes,
};
use tenure_rt::{block_on, clock};
use tenure_tests::members::{Members, PATIENCE};

const HOUR: Duration = Duration::from_hours(1);

const _: fn(&ClientSettings, &str) -> io::Result<Dialer> = ClientSettings::dialer_for_sign_in;
const _: fn(&ClientSettings) -> Vec<String> = ClientSettings::written_addresses;
const _: fn(&ClientSettings, Dialer) -> Dialer = ClientSettings::add_routes_to;

fn path(name: &str) -> Key {
    Key::from_path(name).expect("it is a name")
}

#[test]
fn settings_without_credentials_have_no_dialer() {
    let sources = Sources::of_process()
        .for_operator(Vec::new())
        .has_zone(true);
    let settings = sources.read().expect("they are valid");
    assert!(settings.authority().is_none() && settings.dialer().is_none());
}

#[test]
fn a_program_with_bookings_picks_and_required_limits_works() {
    let mut members = Members::new(1);
    members.start_all();
    let options = Options::new([members.client(1).to_string()]).patience(PATIENCE);
    let options = options.api_key_source(|_was_refused| None).proxy("none");
    let work = async {
        let client = Client::connect(options.expect("it is a setting")).expect("they are good");
        books_when_free(&client).await;
        picks_from_a_pool(&client).await;
        requires_a_limit_and_renews_by_hand(&client).await;
        client.finish().await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");
}

async fn books_when_free(client: &Client) {
    let book = |owner| client.lock("rig").owner(owner).ttl(HOUR).book_when_free();
    let cancel = async |owner| {
        let cancelled = client.cancel_booking(path("rig"), owner).await;
        cancelled.expect("it answers")
    };
    let Ok(Booking::Granted { grant, proof, .. }) = book("ann").await else {
        panic!("it is free");
    };
    let Ok(Booking::Queued {
        ticket, position, ..
    }) = book("bob").await
    else {
        panic!("it is booked");
    };
    assert_eq!(position, 1);
    let shortened = client.shorten(proof, HOUR / 2).await.expect("it is held");
    assert_eq!(shortened.renewed.ttl, HOUR / 2);
    assert_eq!(shortened.remaining, None);

    for (owner, count) in [("ann", 1), ("bob", 0)] {
        let listing = Listing {
            limit: 10,
            ..Listing::default()
        };
        let mut held_by = HeldBy::default();
        held_by.owner = Some(owner.to_owned());
        assert!(held_by.user.is_none() && held_by.matches(owner.as_bytes(), b""));
        let page = client.list_held_by(listing, held_by, false).await;
        assert_eq!(page.expect("it answers").value.locks.len(), count);
    }
    assert_eq!(cancel("bob").await, Some(CancelledBooking::Wait(ticket)));
    assert_eq!(
        cancel("ann").await,
        Some(CancelledBooking::Grant(grant.fence))
    );
    assert_eq!(cancel("ann").await, None);
}

async fn picks_from_a_pool(client: &Client) {
    for (name, labels) in [("dev/1", "os=9"), ("dev/2", "os=13"), ("dev/3", "os=14")] {
        let labels = Tags::from_text(labels).expect("they are pairs");
        let edit = TagEdit::labels(path(name), labels);
        client.edit_tags(edit).await.expect("it may");
    }
    let labels = || Selector::parse("os>=13 and not loaner=yes").expect("it is a selector");
    for (pick, name) in [(Pick::First, "dev/2"), (Pick::RoundRobin, "dev/3")] {
        let guard = client.lock_from_pool(labels()).pick(pick).acquire().await;
        let guard = guard.expect("both are free");
        assert_eq!(guard.grant().key(), &path(name));
        guard.release().await.expect("it is held");
    }
    let claim = client.lock_from_pool(labels()).pick(Pick::Random);
    let booking = claim.owner("qa").ttl(HOUR).book_when_free().await;
    let Ok(Booking::Granted { grant, .. }) = booking else {
        panic!("both are free");
    };
    let cancelled = client.cancel_pool_booking(labels(), "qa").await;
    let expected = CancelledBooking::Grant(grant.fence);
    assert_eq!(cancelled.expect("it answers"), Some(expected));
}

async fn requires_a_limit_and_renews_by_hand(client: &Client) {
    let group = Group::from_text("repo").expect("it is a group");
    client
        .set_limit("ci", group, Some(1))
        .await
        .expect("it may");
    let claim = |pairs: &str| {
        let pairs = Key::from_text(pairs).expect("they are pairs");
        let limited = client.lock("build").limits(&pairs, 1).require_limit("ci");
        limited.no_renewal().acquire()
    };
    let misspelled = claim("{rep=\"web\"}").await;
    assert!(
        misspelled
            .expect_err("no limit applies")
            .is(codes::NO_SUCH_LIMIT)
    );
    let guard = claim("{repo=\"web\"}").await.expect("there is room");
    assert_eq!(guard.renew(Some(HOUR)).await.expect("it is held").ttl, HOUR);
}
