//! The guide that posts to a chat channel.

use super::pages::{blocks, substitute};
use super::site::Site;
use crate::webhook_receiver::Receiver;
use serde_json::json;
use tenure_tests::binary::can_run_program;
use tenure_tests::members::wait_until;

const REASON: &str = "<!channel> *a* $(echo b) \"c\\n\n%s";

fn next_message(chat: &Receiver) -> String {
    let body = chat.accept(|_| true);
    let text = &body["blocks"][0]["text"]["text"];
    let plain = json!({"type": "plain_text", "text": text, "emoji": false});
    assert_eq!(
        body,
        json!({"blocks": [{"type": "section", "text": plain}]})
    );
    text.as_str().expect("it is text").to_owned()
}

#[test]
#[ignore = "needs curl and jq"]
fn a_chat_channel_hears_of_bookings_that_begin_or_end_and_of_nothing_else() {
    if !can_run_program("curl") || !can_run_program("jq") {
        return;
    }
    let [setup, variables, post, remind, watch] = blocks("chat-notifications.md");
    let mut site = Site::behind_firewall(&setup);
    site.add_users("tenure user add ann --allow 'lock *'; tenure user add olga --allow 'force *'");
    site.install("post-to-chat", &post);
    let chat = Receiver::start(None);
    let variables = substitute(
        &variables,
        "https://chat.example",
        &format!("http://{}", chat.address),
    );
    let acquire = |words: &str| {
        site.start_as(1, "ann", &format!("tenure acquire {words}"))
            .expect_exit(0)
    };
    let take_away = |command: &str, lock: &str| {
        let fence = &site.show(lock)["holders"][0]["fence"];
        let line = format!("tenure {command} {lock} --fence {fence} --reason urgent");
        site.start_as(2, "olga", &line).expect_exit(0);
    };
    acquire(&format!(
        "staging/1 --ttl 1h --owner qa --reason '{REASON}'"
    ));
    acquire("staging/long --ttl 3d --owner qa");
    acquire("staging/job --ttl 1h");
    acquire("other --ttl 1h --owner qa");
    let booking = format!("staging/1: the booking of ann ({REASON})");

    let reminder = site.start("cron", &format!("{variables}{remind}"));
    assert_eq!(next_message(&chat), format!("{booking} ends in 60 min"));
    reminder.expect_exit(0);
    assert!(chat.is_silent());

    let _watcher = site.start("watcher", &format!("{variables}{watch}"));
    let metrics = format!("curl -s http://{}/metrics", site.members.http(1));
    wait_until("the script watches", || {
        site.run_as_operator(&metrics)
            .contains(r#"tenure_queue_length{queue="watches"} 1"#)
    });
    take_away("force-unlock", "staging/job");
    take_away("force-unlock", "other");
    take_away("revoke --after 1m", "staging/1");
    assert_eq!(
        next_message(&chat),
        format!("{booking} was revoked by olga: urgent")
    );
    acquire("staging/1 --ttl 1s --owner next --reason demo --when-free");
    take_away("force-unlock", "staging/1");
    assert_eq!(
        next_message(&chat),
        format!("{booking} was ended by olga: urgent")
    );
    assert_eq!(
        next_message(&chat),
        "staging/1: the booking of ann (demo) has begun"
    );
    assert_eq!(
        next_message(&chat),
        "staging/1: the booking of ann (demo) has expired"
    );
}
