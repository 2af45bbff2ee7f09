//! `tenure token-key --rotate`: takes all servers through the stages of a rotation.
//!
//! The file has the new and the old key until the drop, and then only the new one, so a server can join with it.
//! The progress follows from the key IDs that the servers report, so the command can be interrupted at any point.

use super::{TokenKeyArgs, locked_out_users_message, old_tokens_blocker};
use crate::args::resolve_root_path;
use crate::commands::admin::group_freezes::http_addresses;
use crate::connect::cluster_status::ClusterState;
use crate::connect::credentials;
use crate::connect::http::{self, Api, HttpRequest};
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::print_line;
use crate::output::response_reader::safe_text;
use crate::output::suggested_commands::complete_commands_in_message;
use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_rt::clock;
use tenure_server::RotationStage::{self, Added, Dropped, Swapped, Unchanged};
use tenure_server::bodies::{GroupsBody, KeyBody, StatusBody, UserBody, UsersBody};
use tenure_server::console::shell_quote;
use tenure_server::{RootAccess, TokenKeyLocation, token_key};

/// A server of any group.
struct Server {
    group: String,
    http: String,
    status: StatusBody,
}

/// The change from one key to another.
struct Rotation {
    old_key_id: String,
    new_key: Secrets,
}

pub(super) async fn run(args: &TokenKeyArgs) -> Result<(), Exit> {
    let root = resolve_root_path(args.service.root.clone()).ok_or_else(|| {
        Exit::usage("--rotate needs the token key: add --root with a server's data directory")
    })?;
    let root_keys = RootAccess::open(&root).map_err(Exit::config)?.secrets;
    let saved = read_saved_keys(&args.file, &root)?;
    let timeout = args.service.timeout();
    let home = http::responsive_addresses(&args.service).await?;
    let mut servers = fetch_servers(&home, timeout).await?;
    let keys = saved
        .clone()
        .map_or_else(|| generate_keys(&root_keys, &servers), Ok)?;
    let new_id = token_key::key_id(&Secrets::new(keys.token_key()));
    if servers
        .iter()
        .all(|server| server.status.token_key == new_id)
    {
        return finish(&args.file, &keys);
    }
    let rotation = Rotation::of(&keys)?;
    if saved.is_none() {
        rotation.advance(Unchanged, &servers, timeout).await?;
        token_key::store_key(&args.file, &keys).map_err(Exit::config)?;
        print_line("Saved the new token key. Keep the file secret: it gives full access")?;
    }
    // Clients need time for the new authority, also those that no list shows. So one run never swaps and drops.
    let was_swapped = servers
        .iter()
        .all(|server| rotation.stage_of(server) >= Some(Swapped));
    if !was_swapped {
        rotation.advance(Added, &servers, timeout).await?;
        servers = fetch_servers(&home, timeout).await?;
        rotation.advance(Swapped, &servers, timeout).await?;
    }
    // This makes each server ask the others for their keys, and count the old tokens.
    rotation.advance(Swapped, &servers, timeout).await?;
    let users: UsersBody = Api::at(&home, timeout).get("/v1/users").await?;
    let mut obstacles = Vec::from_iter(locked_out_users_message(&users));
    servers = fetch_servers(&home, timeout).await?;
    for user in users.users {
        obstacles.extend(old_keys_in_use_messages(&user, &servers));
    }
    if !args.lose_locks {
        obstacles.extend(rotation.describe_old_tokens(&servers));
    }
    if was_swapped && obstacles.is_empty() {
        // Otherwise the drop would lock this command out halfway.
        if root_keys.token_key() != keys.token_key() {
            return Err(Exit::config(
                "--root has only the old token key: name the data directory of a running server",
            ));
        }
        rotation.advance(Dropped, &servers, timeout).await?;
        return finish(&args.file, &keys);
    }
    print_line(
        "The new key signs. Give all clients new API keys, and a new copy of /ca.crt if they use one",
    )?;
    for obstacle in obstacles {
        print_line(format!(
            "- {}",
            terminal_safe_text(complete_commands_in_message(&obstacle))
        ))?;
    }
    Err(Exit::refused(
        "the rotation is not finished: repeat this command when no client needs the old key",
    ))
}

/// The keys of an earlier run, if there was one.
fn read_saved_keys(file: &Path, root: &Path) -> Result<Option<Secrets>, Exit> {
    let Ok(file) = file.canonicalize() else {
        return Ok(None); // saving the key reports any cause other than its absence
    };
    let own = TokenKeyLocation::in_data_dir(root).path().canonicalize();
    if own.is_ok_and(|own| own == file) {
        return Err(Exit::usage(
            "--rotate takes a new file, not the server's own token key",
        ));
    }
    token_key::read(&file).map(Some).map_err(Exit::config)
}

fn generate_keys(old: &Secrets, servers: &[Server]) -> Result<Secrets, Exit> {
    let old_id = token_key::key_id(old);
    if old.second_key_role().is_some()
        || servers
            .iter()
            .any(|server| server.status.token_key != old_id)
    {
        return Err(Exit::refused(
            "another rotation is unfinished: repeat its command with its file, or see `tenure doctor`",
        ));
    }
    Ok(token_key::generate_successor(old)?)
}

/// Removes the old key from the file, when no server has it.
fn finish(file: &Path, keys: &Secrets) -> Result<(), Exit> {
    if keys.second_key_role().is_none() {
        return print_line(
            "Nothing changed: all servers have only the key in this file. For another rotation, name a new file",
        );
    }
    token_key::RotationStep::Drop
        .apply(file)
        .map_err(Exit::config)?;
    print_line(
        "The rotation is finished, and the old key is gone from the file: update its copies, and save a new backup",
    )
}

impl Rotation {
    fn of(keys: &Secrets) -> Result<Self, Exit> {
        match (keys.second_key_role(), keys.per_key().nth(1)) {
            (Some(SecondKeyRole::Old), Some(old)) => Ok(Self {
                old_key_id: token_key::key_id(&old),
                new_key: Secrets::new(keys.token_key()),
            }),
            _ => Err(Exit::refused(
                "the file exists, and is not from an unfinished rotation: name a new file",
            )),
        }
    }

    fn stage_of(&self, server: &Server) -> Option<RotationStage> {
        RotationStage::of(
            &server.status.token_key,
            &self.old_key_id,
            &token_key::key_id(&self.new_key),
        )
    }

    /// Takes one server after the other to `stage`, if all have reached the stage before it.
    async fn advance(
        &self,
        stage: RotationStage,
        servers: &[Server],
        timeout: Duration,
    ) -> Result<(), Exit> {
        let needed = match stage {
            Unchanged | Added => Unchanged,
            Swapped => Added,
            Dropped => Swapped,
        };
        if let Some(server) = servers
            .iter()
            .find(|server| self.stage_of(server) < Some(needed))
        {
            return Err(server
                .error("it is in another rotation, or has missed a stage: see `tenure doctor`"));
        }
        let key = token_key::to_file_text(&self.new_key);
        let request = HttpRequest {
            method: "PUT",
            form: &[
                ("stage", stage.name()),
                ("old_key_id", &self.old_key_id),
                ("new_key", key.trim()),
            ],
            ..HttpRequest::get("/v1/token-key")
        };
        let dialer = credentials::dialer().clone().without_fallback();
        for server in servers {
            let sending = tenure_server::client::send_to_host(&dialer, &server.http, &request);
            let reason = match clock::timeout(timeout, sending).await {
                Some(Ok((200, _))) => continue,
                Some(Ok((_, problem))) => {
                    terminal_safe_text(http::problem_detail(&problem).unwrap_or_default())
                }
                Some(Err(error)) if tenure_rt::tls::is_no_tls_error(&error) => {
                    "it has no TLS: rotate with --add, --swap and --drop".to_owned()
                }
                Some(Err(error)) => format!("{error}. Repeat this command when it answers"),
                None => "no answer in time. Repeat this command when it answers".to_owned(),
            };
            return Err(server.error(&reason));
        }
        Ok(())
    }

    /// A message for each group whose locks or sign-ins may need the old key.
    fn describe_old_tokens(&self, servers: &[Server]) -> Vec<String> {
        let describe = |server: &Server| {
            let reason = old_tokens_blocker(server.status.id, &server.status)?;
            (self.stage_of(server) != Some(Dropped))
                .then(|| format!("in group {}, {reason}", server.group))
        };
        let groups = servers.chunk_by(|one, next| one.group == next.group);
        Vec::from_iter(groups.filter_map(|group| {
            let blocked = group.iter().filter(|server| describe(server).is_some());
            describe(blocked.min_by_key(|server| Reverse(server.status.older_logins_ms))?)
        }))
    }
}

/// That one client of a user has a new API key does not mean that all have it. Only the operator knows.
fn old_keys_in_use_messages(user: &UserBody, servers: &[Server]) -> Vec<String> {
    let has_level_6 =
        |server: &Server| server.status.level >= Some(Level::VERSION_0_5.get().into());
    let describe = |key: &KeyBody| {
        let cure = match servers.iter().all(has_level_6) {
            true => format!(
                "when all its clients have a new one, run `tenure user rm-key {}`",
                key.hash
            ),
            false => format!(
                "run `tenure user key {} --only`, which ends all its keys at once, and give its clients the new one. \
                 To remove only the old key, finish the upgrade first",
                shell_quote::quote(&user.user)
            ),
        };
        let idle = format_duration(key.idle_ms?);
        Some(format!(
            "a client of {} last used an old API key {idle} ago: {cure}",
            user.user
        ))
    };
    let is_old = |key: &&KeyBody| key.old && !key.revoked && key.remaining_ms > 0;
    Vec::from_iter(user.api_keys.iter().filter(is_old).filter_map(describe))
}

impl Server {
    fn error(&self, reason: &str) -> Exit {
        Exit::refused(format!(
            "server {} of group {} stops the rotation: {reason}",
            self.status.id, self.group
        ))
    }
}

/// All servers, ordered by group and number, so that two rotations conflict at the first one.
async fn fetch_servers(home: &[String], timeout: Duration) -> Result<Vec<Server>, Exit> {
    let mut servers = fetch_group("home", home).await?;
    let listed: GroupsBody = Api::at(home, timeout).get("/v1/groups").await?;
    for group in listed.groups.iter().filter(|group| group.id != 0) {
        let name = safe_text(&group.name);
        match safe_text(&group.state).as_str() {
            _ if group.own => {
                return Err(Exit::refused(
                    "only the group home knows all groups: run this command on a server of home",
                ));
            }
            "forgotten" => {}
            "started" => servers.extend(fetch_group(&name, &http_addresses(group)).await?),
            state => {
                return Err(Exit::refused(format!(
                    "group {name} is {state}, and can't take a new key: wait until it serves a zone, or run `tenure group forget {name}`"
                )));
            }
        }
    }
    Ok(servers)
}

/// The servers of a group, which must all be able to take part.
async fn fetch_group(group: &str, addresses: &[String]) -> Result<Vec<Server>, Exit> {
    let refuse = |reason| {
        Exit::refused(format!(
            "the rotation needs all servers of group {group}: {reason}"
        ))
    };
    let state = ClusterState::fetch(addresses)
        .await
        .map_err(|exit| refuse(exit.message))?;
    let servers = state.servers.into_iter().map(|server| match server.status {
        None => Err(format!(
            "server {} can't be reached ({})",
            server.id,
            server.error.unwrap_or_default()
        )),
        Some(status) if status.program_level < Some(Level::VERSION_0_5.get()) => Err(format!(
            "server {} is too old: upgrade it, or rotate with --add, --swap and --drop",
            server.id
        )),
        Some(status) => Ok(Server {
            group: group.to_owned(),
            http: server.http,
            status,
        }),
    });
    servers.collect::<Result<_, _>>().map_err(refuse)
}
