//! An operator who sets the cluster up over HTTP, and later replaces a server.

use crate::clients::{KEYS, key, random_ms};
use crate::cluster::{Cluster, FOUNDERS, SPARE, dialer, member};
use crate::marks::Mark;
use madsim::rand::{Rng as _, thread_rng};
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::ids::NodeId;
use tenure_core::config::SharedConfig;
use tenure_http::client::{HttpRequest, send_to_host};
use tenure_rt::clock;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The one of the contended locks that is not in the pool of phones.
pub(crate) const TABLET: usize = 0;

pub(crate) struct ApiKeys {
    /// May take all locks.
    pub(crate) program: String,
    /// May take none of the locks that the programs use.
    pub(crate) outsider: String,
}

/// Asks random founders until one accepts. Returns that server, and its answer.
async fn post(path: &str, form: &[(&str, &str)]) -> (u64, Value) {
    let request = HttpRequest {
        method: "POST",
        form,
        ..HttpRequest::get(path)
    };
    loop {
        let node = thread_rng().gen_range(1..=FOUNDERS);
        let sent = async { send_to_host(&dialer(), &member(node).http, &request).await };
        match clock::timeout(ANSWER_TIMEOUT, sent).await {
            Some(Ok((200, answer))) => return (node, answer),
            Some(Ok((status, answer))) => assert!(
                status >= 500 || answer["retryable"] == true,
                "{path}: {status} {answer}"
            ),
            Some(Err(_)) | None => {}
        }
        clock::sleep(random_ms(50, 200)).await;
    }
}

async fn add_user(user: &str, permission: &str) -> String {
    let answer = post("/v1/users", &[("user", user), ("right", permission)])
        .await
        .1;
    answer["api_key"]
        .as_str()
        .expect("a new user has a key")
        .to_owned()
}

pub(crate) async fn set_up() -> ApiKeys {
    for number in 0..KEYS {
        let label = if number == TABLET {
            "kind=tablet"
        } else {
            "kind=phone"
        };
        post(
            &format!("/v1/locks/{}:label", key(number)),
            &[("set", label)],
        )
        .await;
    }
    ApiKeys {
        program: add_user("program", "lock *").await,
        outsider: add_user("outsider", "lock other/*").await,
    }
}

/// Replaces a founder with the spare server, and waits until that votes.
pub(crate) async fn replace(cluster: Cluster, old: u64) {
    clock::sleep(random_ms(2_000, 20_000)).await;
    let new = member(SPARE);
    let form = [
        ("peer", &*new.peer),
        ("client", &*new.client),
        ("http", &*new.http),
    ];
    let (asked, answer) = post(&format!("/v1/members/{old}:replace"), &form).await;
    assert_eq!(answer["id"], SPARE, "a retry adds no second member");
    let lists = |config: &SharedConfig, node| {
        config
            .members()
            .iter()
            .any(|member| member.node == NodeId::new(node))
    };
    cluster.start_spare(
        cluster
            .await_config(asked, |config| lists(config, SPARE))
            .await,
    );
    cluster
        .await_config(SPARE, |config| !lists(config, old))
        .await;
    Mark::MemberReplaced.hit();
}
