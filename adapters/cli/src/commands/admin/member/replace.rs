//! `member replace ID`: gives the role and the location of a server to a new one.

use super::join_command::{JoinCommand, warn_if_key_is_not_sent};
use super::liveness::is_member_connected;
use super::{add_member, remove_member};
use crate::args::ConfigEditArgs;
use crate::commands::admin::config_change::{send_config_change, split_settings};
use crate::connect::cluster_status::ClusterState;
use crate::connect::{http, ingress};
use crate::output::exit::{Code, Exit};
use crate::output::print;
use crate::output::response_reader::read_body;
use tenure_client::codes;
use tenure_server::bodies::{InvitedBody, MemberBody, MembersBody, NextBody};

pub(super) async fn replace(id: u64, edit: &ConfigEditArgs) -> Result<(), Exit> {
    let form = split_settings(&edit.settings)?;
    let listed: MembersBody = http::get(&edit.service, "/v1/members").await?;
    let members = &listed.members;
    match form.is_empty() {
        true => replace_by_invitation(id, members, edit).await,
        false => replace_by_addresses(id, members, form, edit).await,
    }
}

/// Adds the server that `form` describes. Server `id` stays a member until that one votes.
async fn replace_by_addresses<'a>(
    id: u64,
    members: &'a [MemberBody<'a>],
    mut form: Vec<(&'a str, &'a str)>,
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let path = format!("/v1/members/{id}:replace");
    let Some(old) = find_member(members, id) else {
        // The cluster recognizes a request that it has carried out before.
        let added = add_member(&path, form, edit).await;
        return added.map_err(|exit| match exit.is(codes::NOT_FOUND) {
            true => Exit::new(
                Code::Usage,
                no_such_server_message(id, "`tenure member add`"),
            ),
            false => exit,
        });
    };
    let location = &*old.location;
    if form_field(&form, "location").is_none() && !location.is_empty() {
        form.push(("location", location));
    }
    if let Some(next) = pending_successor_id(old) {
        let field = |name| form_field(&form, name).unwrap_or_default();
        let is_same = |new: &MemberBody| {
            field("peer") == new.peer
                && field("client") == new.client
                && field("http") == new.http
                && field("location") == new.location
        };
        if !find_member(members, next).is_some_and(is_same) {
            return Err(already_replacing_error(id, next));
        }
    }
    add_member(&path, form, edit).await
}

/// Removes server `id`, which must be down, and prints the command that starts its successor.
async fn replace_by_invitation(
    id: u64,
    members: &[MemberBody<'_>],
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let service = &edit.service;
    let old = find_member(members, id)
        .ok_or_else(|| Exit::refused(no_such_server_message(id, "`tenure member invite`")))?;
    let planned = |member: &MemberBody| Some((member.id, pending_successor_id(member)?));
    let mut planned = members.iter().filter_map(planned);
    if let Some((old, next)) = planned.find(|(old, next)| [*old, *next].contains(&id)) {
        return Err(already_replacing_error(old, next));
    }
    let addresses = http::discover_addresses(service).await?;
    ingress::require_direct_connection(&addresses)?;
    let servers = ClusterState::fetch(&addresses).await?;
    ensure_server_is_down(id, &old.http, &servers, addresses).await?;
    // The invitation comes first, since it needs the greater permission.
    let role = match &old.next {
        Some(NextBody::Become(role)) => &**role,
        _ => &old.role,
    };
    let form = vec![("role", role)];
    let invited =
        send_config_change("POST", "/v1/members:invite", form, edit.expect, service).await?;
    let secret = &*read_body::<InvitedBody>(&invited.json)?.secret;
    if let Err(refusal) = remove_member(id, None, service).await {
        // If this fails too, the invitation expires without ever being shown.
        let form = vec![("secret", secret)];
        drop(send_config_change("POST", "/v1/members:uninvite", form, None, service).await);
        return Err(refusal);
    }
    let running = members.iter().filter(|member| servers.is_up(member.id));
    let stay = running.map(|member| &*member.http);
    let location = &*old.location;
    let line = JoinCommand::new(secret, &stay.collect::<Vec<_>>(), location);
    print::print_line(line.command)?;
    let in_file = match location.is_empty() {
        true => "",
        false => "; the `location` belongs in the file",
    };
    eprintln!(
        "tenure: server {id} is removed. Run this line on the new machine within an hour, with {}. \
         With a configuration file, keep only --join and --invite, and add --config FILE{in_file}",
        line.placeholders
    );
    warn_if_key_is_not_sent(&servers);
    Ok(())
}

/// Refuses a server that runs. `addresses` are those of all servers, for HTTP.
async fn ensure_server_is_down(
    id: u64,
    http: &str,
    servers: &ClusterState,
    mut addresses: Vec<String>,
) -> Result<(), Exit> {
    // A machine that is down would only delay the answer.
    addresses.retain(|other| other != http);
    let detail = if servers.is_up(id) {
        String::new()
    } else if is_member_connected(id, &addresses).await? {
        format!(": other servers receive its messages, although it does not answer at {http}")
    } else {
        return Ok(());
    };
    Err(Exit::refused(format!(
        "server {id} is running{detail}. Stop it first; or add the new server with `tenure member invite`, and then run `tenure member remove {id}`"
    )))
}

fn find_member<'a>(members: &'a [MemberBody], id: u64) -> Option<&'a MemberBody<'a>> {
    members.iter().find(|member| member.id == id)
}

fn form_field<'a>(form: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    form.iter()
        .find(|field| field.0 == name)
        .map(|field| field.1)
}

/// The server that was added to replace this member, and does not vote yet.
fn pending_successor_id(member: &MemberBody) -> Option<u64> {
    match member.next {
        Some(NextBody::MakeRoomFor(successor)) => Some(successor),
        _ => None,
    }
}

/// The message for a number that no member has. `command` admits a new server.
fn no_such_server_message(id: u64, command: &str) -> String {
    format!("there is no server {id}. If it is already removed, {command} admits a new one")
}

/// The refusal of a second successor. Both would stay in the cluster.
fn already_replacing_error(old: u64, next: u64) -> Exit {
    Exit::refused(format!(
        "server {next} was already added to replace server {old}. Start it; or run `tenure member remove {next}`, and then replace server {old} again"
    ))
}
