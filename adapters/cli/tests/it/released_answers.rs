//! The command line's types read the recorded answers of each release, and lose none of their values.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tenure_server::bodies::{
    BlockedBody, ClosureBody, ConfigBody, GroupBody, LimitBody, LocksBody, MemberBody, MembersBody,
    PastEventBody, PastGrantBody, PastWaitBody, QueueBody, SessionBody, StatisticsBody, UsersBody,
};
use tenure_tests::release::{GROUPS_LEVEL, Release};

/// Whether `whole` has each value of `part` in the same place.
fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Object(fields) => fields.iter().all(|(name, it)| contains(&whole[name], it)),
        Value::Array(all) => (0..all.len()).all(|at| contains(&whole[at], &all[at])),
        _ => whole == part,
    }
}

fn assert_is_read<Body: DeserializeOwned + Serialize>(answer: &Value) {
    let body = Body::deserialize(answer).unwrap_or_else(|error| panic!("{error}: {answer}"));
    assert!(contains(&json!(body), answer), "{answer}");
}

fn recorded_answers(release: Release, file: &str) -> Value {
    let mut recording: Value = serde_json::from_str(&release.text(file)).expect("it is JSON");
    recording["looks"].take()
}

#[test]
fn the_answers_of_each_release_are_read() {
    for release in Release::all() {
        let answers = recorded_answers(release, "three.json");
        assert_is_read::<MembersBody>(&answers["/v1/members"]);
        let sessions = &answers["/v1/zones/default/sessions?limit=1000"];
        assert_is_read::<Vec<SessionBody>>(&sessions["sessions"]);
        let tickets = &answers["/v1/zones/default/tickets?limit=1000"];
        assert_is_read::<Vec<BlockedBody>>(&tickets["tickets"]);
        assert_is_read::<ConfigBody>(&answers["/v1/config"]);
        assert_is_read::<LocksBody>(&answers["/v1/zones/default/locks?limit=1000"]);
        // The first release has no users, limits or work queues.
        if let Some(users) = answers.get("/v1/users") {
            assert_is_read::<UsersBody>(users);
            assert_is_read::<Vec<LimitBody>>(&answers["/v1/zones/default/limits"]["limits"]);
            assert_is_read::<Vec<QueueBody>>(&answers["/v1/zones/default/queues"]["queues"]);
        }
    }
}

/// These commands print the rows of the server's answers.
#[test]
fn the_groups_and_the_history_of_each_release_are_read() {
    for release in Release::all_from_level(GROUPS_LEVEL) {
        let mut outputs = recorded_answers(release, "groups.json");
        for (command, rows) in outputs.as_object_mut().expect("it has commands") {
            match Vec::from_iter(command.split(' ').take(2))[..] {
                ["group", "ls"] => assert_is_read::<Vec<GroupBody>>(rows),
                ["history", "--at" | "--holders"] => assert_is_read::<Vec<PastGrantBody>>(rows),
                ["history", "--waits"] => assert_is_read::<Vec<PastWaitBody>>(rows),
                ["history", "--closed"] => assert_is_read::<Vec<ClosureBody>>(rows),
                ["history", "--stats"] => assert_is_read::<Vec<StatisticsBody>>(rows),
                ["history", "--reserved"] => {
                    // The command line adds this field where a server leaves it out.
                    for event in rows.as_array_mut().expect("they are a list") {
                        let fields = event.as_object_mut().expect("it has fields");
                        fields.retain(|name, value| name != "lock_delay_ms" || *value != 0);
                    }
                    assert_is_read::<Vec<PastEventBody>>(rows);
                }
                _ => {}
            }
        }
    }
}

#[test]
fn a_member_with_a_plan_of_a_newer_version_is_read() {
    let member = json!({ "id": 2, "next": { "hibernate": {} } });
    let member: MemberBody = serde_json::from_value(member).expect("it is a member");
    assert_eq!((member.id, member.next), (2, None));
}
