//! `member`: lists, adds, changes and removes the servers of the cluster.

use crate::args::{ConfigEditArgs, MemberArgs, MemberCommand, ServiceArgs, ServiceOutputArgs};
use crate::commands::admin::config_change::{
    change_config_and_print, print_config_change, send_config_change, split_settings,
};
use crate::commands::admin::member_table::{MEMBER_COLUMNS, member_row};
use crate::connect::cluster_status::ClusterState;
use crate::connect::http::{self, HttpRequest};
use crate::connect::request::Request;
use crate::connect::route::Route;
use crate::connect::{credentials, ingress};
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{Document, read_body};
use crate::output::table::TablePrinter;
use join_command::{JoinCommand, tls_invitation, warn_if_key_is_not_sent};
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::limits::DISK_TIMEOUT;
use tenure_core::base::time::HostTime;
use tenure_core::base::value_parsers::{Invitation, ParsedDuration};
use tenure_rt::clock;
use tenure_server::bodies::{
    ClusterBody, ConfigBody, InviteBody, InvitedBody, MarkBody, MemberBody, MembersBody, NewBody,
    NextBody,
};
use tenure_server::client::fetch_text;

pub(super) mod join_command;
mod liveness;
mod replace;

/// How long to wait for a leader transfer to begin. A leader gives up after 0.3 s.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How much longer to wait while a server knows no leader. A slow disk may delay the promise of the
/// candidate, and then those of the voters.
const ELECTION_TIMEOUT: Duration = DISK_TIMEOUT.saturating_mul(2);
/// How often to ask for a transfer to a named server. A leader refuses one that has not acknowledged
/// its log yet, as just after a start or an election.
const TRANSFER_ATTEMPTS: u32 = 3;
/// How long to wait until a drained leader has transferred. It tries every few seconds to find a
/// fit server.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How often to check which server leads.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn run(verb: &MemberCommand) -> Result<(), Exit> {
    match verb {
        MemberCommand::Ls(view) => list_members(view).await,
        MemberCommand::Transfer { id, service } => transfer_leader(*id, service).await,
        MemberCommand::Set { id, edit } => {
            change_config_and_print("PATCH", Route::new(format!("/v1/members/{id}")), edit).await
        }
        MemberCommand::Add(edit) => {
            add_member("/v1/members", split_settings(&edit.settings)?, edit).await
        }
        MemberCommand::Replace { id, edit } => {
            replace::replace(*id, edit).await?;
            recommend_token_key_rotation(*id, &edit.service).await;
            Ok(())
        }
        MemberCommand::Remove(one) => {
            print_config_change(&remove_member(one.id, one.expect, &one.service).await?)?;
            recommend_token_key_rotation(one.id, &one.service).await;
            Ok(())
        }
        MemberCommand::Promote { one, quorum_only } => {
            let role = if *quorum_only { "quorum-only" } else { "voter" };
            change_member(one, ":role", vec![("role", role)]).await
        }
        MemberCommand::Demote(one) => change_member(one, ":role", vec![("role", "observer")]).await,
        MemberCommand::Approve(one) => change_member(one, ":approve", Vec::new()).await,
        MemberCommand::Drain { one, wait } => {
            change_member(one, ":drain", Vec::new()).await?;
            if !wait {
                return Ok(());
            }
            let deadline = clock::now().plus(DRAIN_TIMEOUT);
            let now = fetch_leader(&one.service).await?;
            wait_for_new_leader(&one.service, None, Some(one.id), now, deadline).await
        }
        MemberCommand::Undrain(one) => change_member(one, ":undrain", Vec::new()).await,
        MemberCommand::Invite {
            settings,
            count,
            service,
        } => issue_invitations(split_settings(settings)?, *count, service).await,
        MemberCommand::Uninvite { hash, service } => {
            // A hash has 64 digits too, so only the printed form shows that this is the secret.
            let is_secret = hash.contains('_') && Invitation::parse(hash).is_some();
            let field = if is_secret { "secret" } else { "secret_hash" };
            let form = vec![(field, hash.as_str())];
            print_config_change(
                &send_config_change("POST", "/v1/members:uninvite", form, None, service).await?,
            )
        }
    }
}

/// Recommends a new token key, because a removed server knew the old one.
async fn recommend_token_key_rotation(gone: u64, service: &ServiceArgs) {
    let at = http::discover_addresses(service).await.unwrap_or_default();
    for http in at {
        // Only servers with TLS have a certificate.
        if let Ok((200, _)) =
            fetch_text(credentials::dialer(), &http, &HttpRequest::get("/ca.crt")).await
        {
            eprintln!(
                "tenure: server {gone} knew the token key. Rotate the key if someone else could read its disk: see `tenure token-key --help`"
            );
            return;
        }
    }
}

/// Prints invitations. With TLS one is all that a new machine needs, so this prints the command that
/// joins it.
async fn issue_invitations(
    form: Vec<(&str, &str)>,
    count: u8,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    warn_of_unitless_ttl(&form);
    let known = http::discover_addresses(service).await?;
    ingress::require_direct_connection(&known)?;
    let servers = ClusterState::fetch(&known).await.unwrap_or_default();
    let running = servers
        .servers
        .iter()
        .filter(|server| server.status.is_some());
    let mut at = Vec::from_iter(running.map(|server| server.http.as_str()));
    if at.is_empty() {
        at.extend(known.iter().map(String::as_str));
    }
    let mut has_tls = true;
    for _ in 0..count {
        let invited =
            send_config_change("POST", "/v1/members:invite", form.clone(), None, service).await?;
        let secret = &read_body::<InvitedBody>(&invited.json)?.secret;
        has_tls = tls_invitation(secret).is_some();
        match has_tls {
            true => print::print_line(JoinCommand::new(secret, &at, "").command)?,
            false => print::print_line(secret)?,
        }
    }
    if !has_tls {
        let line = JoinCommand::new("INVITATION", &at, "");
        eprintln!(
            "tenure: this cluster has no TLS. Start each new server with `{}`, with {}",
            line.command, line.placeholders
        );
    }
    warn_if_key_is_not_sent(&servers);
    Ok(())
}

/// Removes a member. If `members_min` prevents that, the error says what to do.
async fn remove_member(
    id: u64,
    expect: Option<u64>,
    service: &ServiceArgs,
) -> Result<Document<MarkBody>, Exit> {
    let route = Route::new(format!("/v1/members/{id}"));
    let removed = send_config_change("DELETE", route, Vec::new(), expect, service).await;
    if !removed
        .as_ref()
        .is_err_and(|exit| exit.is(codes::CONFIG_UNFIT))
    {
        return removed;
    }
    let config: ConfigBody<'_> = http::get(service, "/v1/config").await?;
    let required = config.members_min;
    let others = config.members.iter().filter(|member| member.id != id);
    let staying = others.filter(|member| {
        !matches!(
            member.next,
            Some(NextBody::Leave {} | NextBody::MakeRoomFor(_))
        )
    });
    if staying.count() >= required.into() {
        return removed;
    }
    Err(Exit::refused(format!(
        "server {id} can't be removed, because members_min requires {required} members. Run `tenure config set members_min={}`, \
         and repeat this command. Raise the setting again when a new server has joined",
        required.saturating_sub(1)
    )))
}

/// Warns about a `ttl` without a unit, which counts milliseconds.
fn warn_of_unitless_ttl(form: &[(&str, &str)]) {
    let ttls = form.iter().filter(|(name, _)| *name == "ttl");
    let spans = ttls.filter_map(|(_, ttl)| ParsedDuration::parse(ttl).ok());
    for ms in spans
        .filter(|span| !span.has_unit())
        .map(ParsedDuration::as_ms)
    {
        eprintln!("tenure: ttl={ms} has no unit: it means {ms}ms. For seconds, write ttl={ms}s");
    }
}

async fn change_member(one: &MemberArgs, verb: &str, form: Vec<(&str, &str)>) -> Result<(), Exit> {
    let route = Route::new(format!("/v1/members/{}{verb}", one.id));
    print_config_change(&send_config_change("POST", route, form, one.expect, &one.service).await?)
}

async fn transfer_leader(to: Option<u64>, service: &ServiceArgs) -> Result<(), Exit> {
    let id = to.map(|id| id.to_string());
    let form: Vec<_> = id.iter().map(|id| ("to", id.as_str())).collect();
    // Without `to`, a second request could move the lead twice.
    let mut attempts = if to.is_some() { TRANSFER_ATTEMPTS } else { 1 };
    let end = clock::now().plus(ELECTION_TIMEOUT);
    loop {
        let request = Request::harmless_post("/v1/cluster:transfer-leader", &form);
        let before = http::send::<ClusterBody>(service, &request).await?.leader;
        let deadline = clock::now().plus(TRANSFER_TIMEOUT);
        attempts -= 1;
        match wait_for_new_leader(service, to, before, before, deadline).await {
            Err(exit) if exit.code == Code::Refused && attempts > 0 && clock::now() < end => {}
            ended => return ended,
        }
    }
}

/// Waits until the server `to` leads, or if none is named, another one than `before`. `now` is the
/// last known leader.
async fn wait_for_new_leader(
    service: &ServiceArgs,
    to: Option<u64>,
    before: Option<u64>,
    mut now: Option<u64>,
    deadline: HostTime,
) -> Result<(), Exit> {
    let is_done = |now: Option<u64>| match to {
        Some(_) => now == to,
        None => now.is_some() && before.is_some() && now != before,
    };
    let mut check_at = deadline;
    let end = deadline.plus(ELECTION_TIMEOUT);
    while !is_done(now) {
        if clock::now() >= check_at {
            if clock::now() >= end || !is_leader_unsettled(service, now).await {
                return Err(Exit::refused(leader_transfer_error_text(to, now)));
            }
            check_at = clock::now().plus(TRANSFER_TIMEOUT);
        }
        clock::sleep(POLL_INTERVAL).await;
        now = fetch_leader(service).await?;
    }
    print::print_line(format!("Server {} leads.", now.unwrap_or_default()))
}

/// Whether a server does not follow `leader`, as in an election.
async fn is_leader_unsettled(service: &ServiceArgs, leader: Option<u64>) -> bool {
    let addresses = http::discover_addresses(service).await.unwrap_or_default();
    let servers = ClusterState::fetch(&addresses).await.unwrap_or_default();
    leader.is_none()
        || servers
            .up_servers()
            .any(|(_, status)| status.leader != leader)
}

async fn fetch_leader(service: &ServiceArgs) -> Result<Option<u64>, Exit> {
    Ok(http::get::<ClusterBody>(service, "/v1/cluster")
        .await?
        .leader)
}

fn leader_transfer_error_text(to: Option<u64>, now: Option<u64>) -> String {
    match (now, to) {
        (None, _) => "there is no leader: try again once a server leads".to_owned(),
        (Some(now), None) => format!("server {now} still leads: no other server can take over"),
        (Some(now), Some(to)) => {
            format!(
                "server {now} still leads: server {to} can't take over, or did not answer in time"
            )
        }
    }
}

/// Adds a server, and says how to start it.
async fn add_member(
    path: &str,
    form: Vec<(&str, &str)>,
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let added = send_config_change("POST", path, form, edit.expect, &edit.service).await?;
    print_config_change(&added)?;
    let NewBody { id, already, .. } = read_body(&added.json)?;
    let before = match already {
        true => "It was already added. ",
        false => "",
    };
    print::print_line(format!(
        "{before}Next: start server {id} with `id = {id}` under [join] in its configuration file, and the cluster's `token_key`."
    ))
}

/// Prints each member with its state, and the leader.
async fn list_members(
    ServiceOutputArgs { service, output }: &ServiceOutputArgs,
) -> Result<(), Exit> {
    let members: Document<MembersBody> = http::fetch_shared_config(service, "/v1/members").await?;
    if *output == OutputFormat::Json {
        return print::print_line(members);
    }
    let servers = ClusterState::fetch(&http::discover_addresses(service).await?).await?;
    let leader = servers.leader();
    let state = |member: &MemberBody| match servers.is_up(member.id) {
        _ if leader == Some(member.id) => "leads",
        true => "up",
        false => "down",
    };
    let row = |member: &MemberBody, state: &str| {
        let [id, role, next, peer, client, http, location] = member_row(member);
        let state = state.to_owned();
        [id, state, role, next, peer, client, http, location]
    };
    let [id, role, next, peer, client, http, location] = MEMBER_COLUMNS;
    let head = [id, "STATE", role, next, peer, client, http, location];
    let staying = members
        .members
        .iter()
        .map(|member| row(member, state(member)));
    let leaving = members.leaving.iter().map(|member| row(member, "leaves"));
    TablePrinter::new(head).print_page(staying.chain(leaving))?;
    print::print_lines(members.invitations.iter().map(format_invitation))
}

fn format_invitation(invitation: &InviteBody) -> String {
    let hash: String = invitation.secret_hash.chars().take(8).collect();
    let seconds = invitation.remaining_ms / 1000;
    let approve = match invitation.approve {
        true => ", needs approval",
        false => "",
    };
    let role = &invitation.role;
    format!("invitation {hash}   role {role}{approve}   for {seconds} s")
}
