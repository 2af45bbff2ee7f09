//! `tenure token-key`: creates the secret that the servers of a cluster share, and replaces it while
//! they run.

use crate::args::{ServiceArgs, path_parser};
use crate::commands::admin::group_freezes::http_addresses;
use crate::connect::cluster_status::ClusterState;
use crate::connect::http;
use crate::output::duration::format_duration_rounded_up;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print;
use crate::output::response_reader::safe_text;
use crate::output::suggested_commands;
use clap::Args;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use tenure_server::bodies::{ConfigBody, GroupBody, GroupsBody, StatusBody, UsersBody};
use tenure_server::token_key::{self, RotationStep};

mod rotate;

/// Words that other commands take as verbs. A user who types one does not mean a file.
const VERBS: [&str; 11] = [
    "add", "create", "drop", "help", "list", "ls", "remove", "rm", "rotate", "show", "swap",
];

/// The arguments of `tenure token-key`.
#[derive(Debug, Args)]
#[command(after_help = "\
To rotate the key of a running cluster, run this command, give each client a new API key, and repeat it:
  tenure token-key --rotate NEW_FILE --root DIR
Without TLS, or with read-only key files, run these steps, and copy FILE to every server after each:
  tenure token-key --add FILE
  tenure token-key --swap FILE     then give each client a new API key (tenure user key USER),
                                   and a new copy of /ca.crt if it uses one
  tenure token-key --drop FILE     old API keys stop working
`tenure doctor` shows the current step, and which servers lack the newest file.
Servers read a changed file within 20 seconds. If only the file is mounted into a container, restart
the container. Clients stay connected and keep their locks. Repeating a step is safe.
If the key has leaked, do not rotate it, because it gives full access until --drop. Instead, stop
all servers, create a new file, copy it to all of them, and start them.")]
pub(crate) struct TokenKeyArgs {
    /// File of the token key. Without --add, --swap or --drop, it is created. Any program that can read it has full access.
    #[arg(value_parser = path_parser())]
    file: PathBuf,
    /// Save a new key to FILE, and give it to all servers. Exits with 1 until a repetition has dropped the old key.
    #[arg(long, group = "step")]
    rotate: bool,
    /// Add a new key, and accept both.
    #[arg(long, group = "step")]
    add: bool,
    /// Sign with the new key. All servers must accept it already.
    #[arg(long, group = "step")]
    swap: bool,
    /// Remove the old key. No lock, session or sign-in may need it, and each user needs a new API key.
    #[arg(long, group = "step")]
    drop: bool,
    /// Force the step although servers are not ready, or locks need the old key. Use it only as a last resort: clients may lose their
    /// locks.
    #[arg(long, requires = "step")]
    lose_locks: bool,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn run(words: &TokenKeyArgs) -> Result<(), Exit> {
    let step = match (words.add, words.swap, words.drop) {
        (true, ..) => RotationStep::Add,
        (_, true, _) => RotationStep::Swap,
        (.., true) => RotationStep::Drop,
        _ if words.rotate => return rotate::run(words).await,
        _ => return create_token_key_file(&words.file),
    };
    let next = step.check_is_next(&words.file).map_err(Exit::config)?;
    if let Some(name) = &next {
        check_ready_for_rotation(step, name, words).await?;
    }
    step.apply(&words.file).map_err(Exit::config)?;
    print::print_line(suggested_commands::complete_commands_in_message(
        rotation_step_message(step, next.is_some()),
    ))
}

fn create_token_key_file(file: &Path) -> Result<(), Exit> {
    if let Some(verb) = file.to_str().filter(|word| VERBS.contains(word)) {
        return Err(Exit::usage(format!(
            "token-key has no subcommand `{verb}`: see `tenure token-key --help`. To create a key in a file of that name, write ./{verb}"
        )));
    }
    token_key::generate(file).map_err(Exit::config)?;
    let file = file.display().to_string();
    let file = terminal_safe_text(&file);
    eprintln!("tenure: created a token key in {file}. Keep it secret: it gives full access");
    Ok(())
}

/// What happened, and what is next.
const fn rotation_step_message(step: RotationStep, has_changed: bool) -> &'static str {
    match step {
        RotationStep::Add | RotationStep::Swap if !has_changed => {
            "This step was already applied to the file. `tenure doctor` names the servers that lack the newest file"
        }
        RotationStep::Drop if !has_changed => {
            "The file has only one key, so nothing changed. `tenure doctor` names the servers that lack the newest file"
        }
        RotationStep::Add => {
            "The file has a new key. Copy it to every server, and then run this command with --swap"
        }
        RotationStep::Swap => {
            "The new key signs. Copy the file to every server, and wait 20 seconds. Give all clients new API keys, \
             and a new copy of /ca.crt if they use one. Then run this command with --drop"
        }
        RotationStep::Drop => {
            "The old key is gone, and old API keys stop working. Copy the file to every server."
        }
    }
}

/// Checks that no client would lose a lock or its access by this step, and names all obstacles. `name`
/// is the ID of the keys in the file.
async fn check_ready_for_rotation(
    step: RotationStep,
    name: &str,
    args: &TokenKeyArgs,
) -> Result<(), Exit> {
    let mut obstacles = Vec::new();
    if !args.lose_locks {
        let risks = risks_to_locks(step, name, &args.service).await;
        let risks = risks.unwrap_or_else(|exit| {
            vec![format!("the servers can't be reached ({})", exit.message)]
        });
        if !risks.is_empty() {
            let risks = risks.join("; ");
            obstacles.push(format!(
                "{risks}. --lose-locks skips this check, and clients may lose their locks"
            ));
        }
    }
    if step == RotationStep::Drop {
        match http::get::<UsersBody>(&args.service, "/v1/users").await {
            Ok(users) if args.lose_locks && has_api_keys(&users) => {
                let outdated = outdated_server_message(name, &args.service).await;
                obstacles.extend(outdated.or_else(|| locked_out_users_message(&users)));
            }
            Ok(users) => obstacles.extend(locked_out_users_message(&users)),
            Err(exit) if args.lose_locks => eprintln!(
                "tenure: warning: the users can't be checked ({}). `tenure doctor` names those who need a new API key",
                terminal_safe_text(&exit.message)
            ),
            Err(exit) if obstacles.is_empty() => {
                obstacles.push(format!("the users can't be checked ({})", exit.message));
            }
            Err(_) => {}
        }
    }
    match obstacles.is_empty() {
        true => Ok(()),
        false => Err(Exit::refused(format!(
            "the key was not changed: {}",
            obstacles.join(". Also, ")
        ))),
    }
}

/// For each group that is not ready for this step, the reason.
async fn risks_to_locks(
    step: RotationStep,
    name: &str,
    service: &ServiceArgs,
) -> Result<Vec<String>, Exit> {
    let fetching = async { ClusterState::fetch(&http::discover_addresses(service).await?).await };
    let servers = match fetching.await {
        // A further key does no harm, and the next step asks again.
        Err(_) if step == RotationStep::Add => return Ok(Vec::new()),
        fetched => fetched?,
    };
    let mut risks = Vec::from_iter(cluster_rotation_blocker(step, name, &servers));
    let groups = match other_groups(service).await {
        Err(_) if !risks.is_empty() => return Ok(risks),
        listed => listed?,
    };
    for (group, addresses) in groups {
        let reason = match ClusterState::fetch(&addresses).await {
            Ok(servers) => cluster_rotation_blocker(step, name, &servers),
            Err(_) if step == RotationStep::Add => None,
            Err(exit) => Some(format!("its servers can't be reached ({})", exit.message)),
        };
        risks.extend(reason.map(|reason| format!("in group {group}, {reason}")));
    }
    Ok(risks)
}

fn has_api_keys(users: &UsersBody) -> bool {
    users.users.iter().any(|user| !user.api_keys.is_empty())
}

/// A server that lacks the keys `name` takes old API keys for current ones, and issues no others.
async fn outdated_server_message(name: &str, service: &ServiceArgs) -> Option<String> {
    let addresses = http::discover_addresses(service).await.ok()?;
    let servers = ClusterState::fetch(&addresses).await.ok()?;
    let (id, _) = servers
        .up_servers()
        .find(|(_, status)| status.token_key != name)?;
    Some(format!(
        "server {id} has not read this file, so users may lack new API keys: copy it there, and wait 20 seconds"
    ))
}

fn locked_out_users_message(users: &UsersBody) -> Option<String> {
    let names = users_with_old_api_keys(users).join(", ");
    (!names.is_empty()).then(|| {
        format!("these users need new API keys: {names}. Run `tenure user key USER`, or remove a user who is not needed")
    })
}

/// The other started groups, which share the token key, with the HTTP addresses of their servers.
async fn other_groups(service: &ServiceArgs) -> Result<Vec<(String, Vec<String>)>, Exit> {
    // Servers of earlier versions have no list of groups, and name none for their zones.
    let config: ConfigBody = http::fetch_shared_config(service, "/v1/config").await?;
    if config
        .zones
        .first()
        .is_none_or(|zone| zone.settings.group.is_none())
    {
        return Ok(Vec::new());
    }
    let GroupsBody { mut groups, .. } = http::fetch_shared_config(service, "/v1/groups").await?;
    groups.retain(|group| !group.own && group.state == "started" && !group.servers.is_empty());
    let with_addresses = |group: &GroupBody| (safe_text(&group.name), http_addresses(group));
    Ok(groups.iter().map(with_addresses).collect())
}

/// Why the servers of a cluster are not ready for this step.
fn cluster_rotation_blocker(
    step: RotationStep,
    name: &str,
    servers: &ClusterState,
) -> Option<String> {
    let down = servers
        .down_servers()
        .next()
        .filter(|_| step != RotationStep::Add);
    let down =
        down.map(|(server, reason)| format!("server {} can't be reached ({reason})", server.id));
    let mut up = Vec::from_iter(servers.up_servers());
    // A wrong file goes first, and then the longest wait.
    up.sort_by_key(|(_, status)| (status.token_key == name, Reverse(status.older_logins_ms)));
    let blocked = up
        .into_iter()
        .find_map(|(id, status)| rotation_blocker(step, name, id, status));
    let reasons = Vec::from_iter(down.into_iter().chain(blocked));
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Why a server is not ready for this step.
fn rotation_blocker(
    step: RotationStep,
    name: &str,
    id: u64,
    status: &StatusBody,
) -> Option<String> {
    if status.token_key != name {
        return Some(format!(
            "server {id} has another token key: copy the newer file to the other server, and wait 20 seconds. \
             If only the file is mounted into a container, restart the container"
        ));
    }
    old_tokens_blocker(id, status).filter(|_| step == RotationStep::Drop)
}

/// Why a server that signs with the new key still needs the old one.
fn old_tokens_blocker(id: u64, status: &StatusBody) -> Option<String> {
    let logins = status.older_logins_ms.map(|ms| {
        format!(
            "sign-ins from before the new key may still be in use: the last one expires in {}",
            format_duration_rounded_up(ms)
        )
    });
    let reasons = Vec::from_iter(logins.into_iter().chain(old_locks_blocker(id, status)));
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

fn old_locks_blocker(id: u64, status: &StatusBody) -> Option<String> {
    match status.older_tokens {
        Some(0) => None,
        Some(count) => {
            let locks = status.older_locks.as_deref().unwrap_or_default();
            let examples = match locks.join(", ").as_str() {
                "" => String::new(),
                names => format!(", such as {names}"),
            };
            Some(format!(
                "server {id} has locks and sessions from before the new key: {count}{examples}"
            ))
        }
        None => Some(format!(
            "server {id} does not know yet that all servers sign with the new key: try again in 20 seconds"
        )),
    }
}

/// The users who have API keys, but none that names the new authority.
fn users_with_old_api_keys<'a>(users: &'a UsersBody) -> Vec<&'a str> {
    let users = users.users.iter().filter(|user| {
        let keys = user.api_keys.iter();
        let mut valid = keys.filter(|key| key.remaining_ms != 0).peekable();
        valid.peek().is_some() && valid.all(|key| key.old)
    });
    users.map(|user| &*user.user).collect()
}

#[cfg(test)]
mod tests {
    use super::{rotation_blocker, rotation_step_message, users_with_old_api_keys};
    use serde_json::json;
    use tenure_server::token_key::RotationStep;

    #[test]
    fn a_key_is_dropped_only_when_no_lock_needs_it() {
        let status = |token_key: &str, older_tokens: Option<u64>| {
            let status = json!({ "token_key": token_key, "older_tokens": older_tokens });
            serde_json::from_value::<super::StatusBody>(status).expect("it is one")
        };
        let reason =
            |step, status| rotation_blocker(step, "new+old", 3, &status).unwrap_or_default();
        for step in [RotationStep::Swap, RotationStep::Drop] {
            let other = reason(step, status("old+new", Some(0)));
            assert!(
                other.starts_with("server 3 has another token key"),
                "{other}"
            );
        }
        assert_eq!(reason(RotationStep::Swap, status("new+old", None)), "");
        assert_eq!(reason(RotationStep::Drop, status("new+old", Some(0))), "");
        assert!(
            reason(RotationStep::Drop, status("new+old", Some(2)))
                .ends_with("from before the new key: 2")
        );
        assert!(reason(RotationStep::Drop, status("new+old", None)).contains("all servers sign"));
    }

    #[test]
    fn users_without_a_new_key_are_named() {
        let keys =
            |old: bool, remaining_ms: u64| json!([{ "old": old, "remaining_ms": remaining_ms }]);
        let users = json!({ "users": [
            { "user": "ann", "api_keys": keys(true, 7) },
            { "user": "bob", "api_keys": keys(false, 7) },
            { "user": "cid", "api_keys": keys(true, 0) },
            { "user": "dan", "api_keys": [{ "old": true, "remaining_ms": 7 }, { "remaining_ms": 7 }] },
            { "user": "ops*", "api_keys": [] },
        ]});
        let users = serde_json::from_value(users).expect("they are users");
        assert_eq!(users_with_old_api_keys(&users), ["ann"]);
    }

    #[test]
    fn a_key_is_gone_only_if_there_was_one() {
        assert!(rotation_step_message(RotationStep::Drop, true).contains("is gone"));
        assert!(rotation_step_message(RotationStep::Drop, false).contains("nothing changed"));
    }
}
