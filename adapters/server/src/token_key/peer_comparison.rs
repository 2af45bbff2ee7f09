//! Compares the token keys of this server with those of the others, by their IDs.

use crate::token_key;
use std::time::Duration;
use tenure_core::base::ids::NodeId;
use tenure_core::config::Config;
use tenure_core::node::Secrets;
use tenure_rt::net::{Dialer, resolve};
use tenure_rt::{clock, spawn};

/// How long a server that starts waits for the IDs of the others' token keys.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks the other servers for the IDs of their token keys, all at the same time. An ID is None if the
/// server does not answer.
pub(super) async fn fetch_peer_key_ids(
    config: &Config,
    dialer: &Dialer,
) -> Vec<(NodeId, Option<String>)> {
    let others = config.members().iter();
    let others = others.filter(|member| member.node != config.me());
    let tasks = others.map(|member| {
        let dialer = dialer.clone();
        let http = member.http.clone();
        let id = spawn(async move {
            let address = resolve(&http).await.ok()?;
            token_key::fetch_server_key_id(&dialer, address, &http).await
        });
        (member.node, id)
    });
    let tasks: Vec<_> = tasks.collect();
    let mut ids = Vec::with_capacity(tasks.len());
    for (node, id) in tasks {
        ids.push((node, id.await.ok().flatten()));
    }
    ids
}

/// Whether servers with these IDs of token keys have a key in common.
pub(super) fn has_common_key(theirs: &str, ours: &str) -> bool {
    let is_ours = |id| ours.split('+').any(|our| our == id);
    theirs.split('+').any(is_ours)
}

/// Whether this server missed steps of a rotation, so that it would refuse tokens that the others
/// compute, or they would refuse its own. A server that starts may have an old file, and no other
/// server would refuse its connection. At least as many servers must differ from it as agree with
/// it.
pub(crate) async fn has_missed_rotation_steps(
    config: &Config,
    secrets: &Secrets,
    dialer: &Dialer,
) -> bool {
    let fetch = clock::timeout(START_TIMEOUT, fetch_peer_key_ids(config, dialer));
    let theirs = fetch.await.unwrap_or_default().into_iter();
    is_key_in_minority(&token_key::key_id(secrets), theirs.filter_map(|(_, id)| id))
}

fn is_key_in_minority(ours: &str, theirs: impl Iterator<Item = String>) -> bool {
    let mut agree = 1;
    let mut differ = 0;
    for theirs in theirs.filter(|theirs| has_common_key(theirs, ours)) {
        let is_understood = has_common_key(token_key::signing_key_id(&theirs), ours)
            && has_common_key(token_key::signing_key_id(ours), &theirs);
        match is_understood {
            true => agree += 1,
            false => differ += 1,
        }
    }
    differ >= agree
}

#[cfg(test)]
mod tests {
    use super::is_key_in_minority;

    /// Keys are named by letters here. The first one signs.
    #[test]
    fn a_server_starts_unless_it_missed_steps_of_a_rotation() {
        let others = |theirs: &[&str]| theirs.iter().map(ToString::to_string).collect::<Vec<_>>();
        let cases: [(&str, &[&str], bool); 10] = [
            ("a", &[], false),
            ("a", &["a", "a"], false),
            // The others have taken the next step, or this server has.
            ("a", &["a+b", "a+b"], false),
            ("a+b", &["b+a", "b+a"], false),
            ("b", &["b+a", "b+a"], false),
            // It missed --swap, or --drop as well.
            ("a", &["b+a"], true),
            ("a+b", &["b", "b"], true),
            // Another server has the old file.
            ("b", &["a+b", "b"], false),
            // A new key was put on all servers while they were stopped, or this one has a wrong file.
            ("c", &["a", "a"], false),
            ("c", &["", ""], false),
        ];
        for (ours, theirs, is_missed) in cases {
            let found = is_key_in_minority(ours, others(theirs).into_iter());
            assert_eq!(found, is_missed, "{ours} among {theirs:?}");
        }
    }
}
