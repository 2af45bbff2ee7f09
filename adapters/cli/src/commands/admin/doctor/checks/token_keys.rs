//! Checks whether all servers have the same token key, and how far its rotation is.

use super::{Check, alerts, group_servers_by};
use crate::connect::cluster_status::ClusterState;
use std::cmp::Reverse;
use tenure_server::RotationStage;
use tenure_server::bodies::StatusBody;

/// Servers of an earlier version report no token key.
pub(super) fn run_checks(servers: &ClusterState) -> Vec<Check> {
    let has_key = |(_, status): &(u64, &StatusBody)| !status.token_key.is_empty();
    let up: Vec<_> = servers.up_servers().filter(has_key).collect();
    let Some([old, new]) = up
        .iter()
        .find_map(|(_, status)| old_and_new_key_ids(status))
    else {
        return check_differing_token_keys(servers);
    };
    let step_of = |(id, status): &(u64, &StatusBody)| {
        RotationStage::of(&status.token_key, old, new).map(|step| (step, *id))
    };
    // With a key of another rotation, the files have no order.
    let Some(taken) = up.iter().map(step_of).collect::<Option<Vec<_>>>() else {
        return check_differing_token_keys(servers);
    };
    let (newest, has_it) = taken
        .iter()
        .copied()
        .max()
        .unwrap_or((RotationStage::Unchanged, 0));
    let behind = taken.into_iter().filter(|(step, _)| *step < newest);
    let behind: Vec<_> = behind
        .map(|(_, id)| missing_token_key_error(id, has_it))
        .collect();
    if !behind.is_empty() {
        return behind;
    }
    if newest == RotationStage::Swapped {
        return vec![unfinished_rotation_warning(
            up.iter().map(|(_, status)| status.older_tokens).collect(),
        )];
    }
    let summary = "the token key is being rotated: all servers accept the new key";
    let cause = "the old key is still used for signing, and gives full access";
    let fix = "repeat your command with --rotate; or run `tenure token-key --swap FILE`, and copy the file to every server";
    vec![
        alerts::ROTATION_UNFINISHED
            .warning(summary)
            .with_cause(cause)
            .with_fix(fix),
    ]
}

/// The IDs of the old and the new key, if this server has both.
fn old_and_new_key_ids(status: &StatusBody) -> Option<[&str; 2]> {
    let (first, second) = status.token_key.split_once('+')?;
    match status.rotation.as_deref()? {
        "added" => Some([first, second]),
        "swapped" => Some([second, first]),
        _ => None,
    }
}

fn missing_token_key_error(id: u64, has_it: u64) -> Check {
    let summary = format!("server {id} lacks the newest token key file");
    let cause = format!("server {has_it} is at a later step of the rotation");
    let fix = format!(
        "repeat your command with --rotate; or copy the file from server {has_it} to server {id}, and wait 20 seconds"
    );
    alerts::TOKEN_KEYS_DIFFER
        .error(summary)
        .with_cause(cause)
        .with_fix(fix)
}

/// The result while all servers sign with the new key. `older` has the numbers of locks and sessions
/// that need the old one, if all servers know them.
fn unfinished_rotation_warning(older: Option<Vec<usize>>) -> Check {
    let older = older.and_then(|counts| counts.into_iter().max());
    let cause = match older {
        None => "some servers do not know yet that all servers sign with the new key".to_owned(),
        Some(0) => "no lock or session needs the old key, which still gives full access".to_owned(),
        Some(count) => format!("locks and sessions that need the old key: {count}"),
    };
    let act = match older {
        None => "wait 20 seconds",
        Some(_) => {
            "give users with old API keys new ones (`tenure user ls` marks the old keys), and then repeat your command with --rotate, or run `tenure token-key --drop FILE`"
        }
    };
    let summary = "the token key is being rotated: all servers sign with the new key";
    alerts::ROTATION_UNFINISHED
        .warning(summary)
        .with_cause(cause)
        .with_fix(act)
}

/// Finds the servers whose token key differs from that of most others.
fn check_differing_token_keys(servers: &ClusterState) -> Vec<Check> {
    let mut by_key = group_servers_by(servers, |status| status.token_key.clone());
    by_key.remove("");
    let mut groups: Vec<_> = by_key.into_values().collect();
    if let Some(usual) = (0..groups.len()).min_by_key(|at| Reverse(groups[*at].len())) {
        groups.remove(usual);
    }
    let check = |id| {
        alerts::TOKEN_KEYS_DIFFER
            .error(format!("server {id} has another token key"))
            .with_cause("one server refuses the tokens that another one issued")
            .with_fix("copy the token_key file of the other servers to this one")
    };
    groups.into_iter().flatten().map(check).collect()
}

/// Finds the servers that would not have their present token key after a restart.
pub(super) fn check_key_files(servers: &ClusterState) -> Vec<Check> {
    let refusing = servers
        .up_servers()
        .filter(|(_, status)| status.token_key_file_refused);
    let check = |(id, _)| {
        alerts::TOKEN_KEYS_DIFFER
            .error(format!("server {id} refuses its token key file"))
            .with_cause("the file is unreadable, or has other keys than those in use: its log says which")
            .with_fix("put the newest file there, also in any tool that writes it; if it is the newest, restart the server")
    };
    refusing.map(check).collect()
}
