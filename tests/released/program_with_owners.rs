//! A program that was written with the Rust client of f185e645. It uses what is new in that release,
//! and must compile and work as before.

use std::time::Duration;
use tenure_client::settings::{Origin, Sources};
use tenure_client::{Client, Group, Key, Options, Tags, codes};
use tenure_rt::{block_on, clock};
use tenure_tests::members::{Members, PATIENCE};

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn a_program_with_settings_owners_freezes_and_rates_works() {
    let mut members = Members::new(1);
    members.start_all();
    let endpoints = [members.client(1).to_string()];
    let sources = Sources::of_process().without_user().endpoints(&endpoints);
    let settings = sources.read().expect("they are valid");
    assert_eq!(settings.addresses_origin(), Some(&Origin::Arguments));
    assert_eq!(settings.api_key().or(settings.zone()), None);
    assert!(!settings.requires_tls() && settings.warnings().is_empty());
    let options = Options::new(settings.endpoints())
        .or_settings(&settings)
        .discovery(false)
        .on_members(drop)
        .on_warning(|warning| eprintln!("{warning}"));
    let work = async {
        let client = Client::connect(options).expect("the options are good");
        let giver = Client::connect(Options::new(endpoints)).expect("the options are good");
        hands_over_a_booking(&giver, &client).await;
        keeps_locks_closed(&client).await;
        limits_a_rate(&client).await;
        client.finish().await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");
}

async fn hands_over_a_booking(giver: &Client, client: &Client) {
    let claim = giver.lock("staging").ttl(HOUR).owner("ann");
    let booked = claim.timeout(PATIENCE).acquire().await.expect("it is free");
    let key = Key::from_path("staging").expect("it is a name");
    let found = client.find_owned(key, "ann").await.expect("it answers");
    let adopted = client.adopt(found.expect("ann holds it")).await;
    let adopted = adopted.expect("it is held");
    assert!(adopted.is_held() && adopted.fence() > booked.fence());
    let had_ended = client.release_at_least(adopted.proof(), HOUR).await;
    assert!(!had_ended.expect("it is held"));
}

async fn keeps_locks_closed(client: &Client) {
    let job = client.lock("nightly").at_least(HOUR).acquire().await;
    job.expect("it is free")
        .release()
        .await
        .expect("it is held");
    let freeze = Tags::from_text("freeze=audit").expect("it is a pair");
    client
        .taint_prefix("deploy/", freeze)
        .await
        .expect("it may");
    for (lock, code) in [("nightly", codes::HELD), ("deploy/web", codes::TAINTED)] {
        let refused = client.lock(lock).wait(Duration::ZERO).acquire().await;
        assert!(refused.expect_err(lock).is(code), "{lock}");
    }
}

async fn limits_a_rate(client: &Client) {
    let group = Group::from_text("sender").expect("it is a group");
    let limit = client.set_rate_limit("mails", group, Some(1), HOUR);
    limit.await.expect("it may");
    let pairs = Key::from_text("{sender=\"ann\"}").expect("it is a pair");
    let send = || client.limits(&pairs, 1).wait(Duration::ZERO).acquire();
    let permit = send().await.expect("the rate is unused");
    permit.release().await.expect("it is held");
    let pause = send().await.expect_err("it is used up").retry_after();
    assert!((Some(HOUR / 2)..=Some(HOUR)).contains(&pause), "{pause:?}");
}
