//! Requests about members: add, invite, join, replace and remove them.
//!
//! No such request changes the voters at once. A new member first learns what the others have, and
//! votes from a later epoch on (`docs/internals/consensus.md`).

use crate::context::field_warnings::add_warnings;
use crate::context::{Context, answer_to_problem};
use crate::handlers::config::change::{format_config_hash, response_with_version_etag};
use crate::request::params::{ChangeParams, ROLES, requests};
use crate::response::json_document::{documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem};
use crate::state::token_derived_keys::ClusterTlsInfo;
use crate::transport::body::Response;
use sha2::{Digest as _, Sha256};
use std::mem::take;
use tenure_core::base::feature_level::Level;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::{NodeId, Slot};
use tenure_core::base::limits::CHANGE_TRIES;
use tenure_core::base::time::ClusterTime;
use tenure_core::base::value_parsers::{self, Invitation, ParsedDuration};
use tenure_core::config::{
    Change, ConfigVersion, Member, PlannedRole, Principal, Role, SharedConfig, UsedInvite,
};
use tenure_core::node::input::{Admin, ClientRequest};
use tenure_core::node::output::Failure;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Configure, RetryIdentity};
use tenure_core::wire::codes::{self, Code};
use tenure_host::log_refused_credential;
use tenure_rt::tls::AuthenticatedUser;

requests! {
    NewMember { role, peer, client, http, location, by }
    /// The addresses and the location of a member.
    AddressParams { peer, client, http, location, by }
    ChangeRole { role, by }
    InviteParams { role, approve, invite_ttl, by }
    Uninvite { secret, secret_hash, by }
    JoinParams { secret, id, peer, client, http, location, level }
}

/// The default duration of an invitation.
pub(super) const INVITE_MS: u64 = 3_600_000;

documents! {
    /// A new member.
    pub struct NewBody of(config_version: ConfigVersion, node: NodeId, already: bool) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
        id: u64 = node.get(),
        /// An earlier request had added the member.
        already?: bool,
    }

    /// An invitation.
    pub struct InvitedBody of(config_version: ConfigVersion, secret: String) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
        /// The secret with which one server may join, once.
        secret: String,
    }

    /// The data that a server needs for its first start.
    struct JoinedBody of(shared: &SharedConfig, node: NodeId, genesis: &[u8], token_key: Option<String>) {
        id: u64 = node.get(),
        cluster: String = shared.cluster().to_string(),
        /// Whether an operator must approve the server first, or its group has no zone yet.
        waits: bool = shared.awaits_approval(node),
        /// The server is a founder of this new group.
        founds?: Option<String> = None,
        /// Zones are being moved to that group.
        receives?: bool = false,
        /// The first configuration of the cluster.
        genesis: String = to_hex(genesis),
        /// The current configuration.
        config: String = to_hex(&shared.encode()),
        /// The key of all tokens, which an invited server cannot get in another way. It is sent only
        /// over TLS.
        token_key?: Option<String>,
    }
}

/// Adds a member. An operator starts it afterwards.
pub(crate) async fn add(context: Context, fields: Box<NewMember>) -> HandlerResult {
    add_or_replace(context, fields, None).await
}

/// Adds a member in the place of the one in the address.
pub(crate) async fn replace(context: Context, fields: Box<NewMember>) -> HandlerResult {
    let old = member_id_in_path(&context)?;
    add_or_replace(context, fields, Some(old)).await
}

pub(crate) async fn remove(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    change_member(context, fields.by, |node| Change::Remove { node }).await
}

pub(crate) async fn change_role(context: Context, fields: Box<ChangeRole>) -> HandlerResult {
    let role = fields.role;
    let role = role.ok_or_else(|| Problem::missing_field("role", ROLES))?;
    change_member(context, fields.by, |node| Change::Role { node, role }).await
}

pub(crate) async fn approve(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    change_member(context, fields.by, |node| Change::Approve { node }).await
}

pub(crate) async fn drain(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let drains = true;
    change_member(context, fields.by, |node| Change::Drain { node, drains }).await
}

pub(crate) async fn undrain(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let drains = false;
    change_member(context, fields.by, |node| Change::Drain { node, drains }).await
}

/// Makes the change that `change` returns for the member in the address.
async fn change_member(
    context: Context,
    by: Option<String>,
    change: impl Fn(NodeId) -> Change,
) -> HandlerResult {
    let node = member_id_in_path(&context)?;
    let change = |shared: &SharedConfig| Ok(change(find_member(shared, node)?.node));
    context.change_and_respond(by, change).await
}

pub(crate) async fn change_addresses(
    context: Context,
    fields: Box<AddressParams>,
) -> HandlerResult {
    let node = member_id_in_path(&context)?;
    let by = fields.by;
    let addresses = [fields.peer, fields.client, fields.http, fields.location];
    let mut warnings = Vec::new();
    let change = |shared: &SharedConfig| {
        let mut member = find_member(shared, node)?.clone();
        set_addresses(&mut member, addresses.clone());
        warnings = used_address_warnings(shared, &member);
        Ok(Change::Member(member))
    };
    let response = context.change_and_respond(by, change).await;
    add_warnings(response, warnings).await
}

/// These are no errors, because two servers swap their addresses in two changes.
fn used_address_warnings(shared: &SharedConfig, changed: &Member) -> Vec<String> {
    let others = shared.members().iter();
    let others =
        others.filter(|other| other.node != changed.node && other.next != Some(PlannedRole::Leave));
    let warning = |other: &Member| {
        let id = other.node;
        let used = [&other.peer, &other.client, &other.http];
        let mut own = [&changed.peer, &changed.client, &changed.http].into_iter();
        let address = own.find(|address| !address.is_empty() && used.contains(address))?;
        Some(format!(
            "member {id} also has the address {address}: give one of them other addresses"
        ))
    };
    others.filter_map(warning).collect()
}

/// Creates a secret with which one server may join.
pub(crate) async fn invite(context: Context, fields: Box<InviteParams>) -> HandlerResult {
    let change = |secret_hash| Change::Invite {
        secret_hash,
        role: fields.role.unwrap_or_default(),
        approve: fields.approve.unwrap_or_default(),
        ttl_ms: fields.invite_ttl.map_or(INVITE_MS, ParsedDuration::as_ms),
    };
    create_invitation(&context, fields.by.clone(), change).await
}

/// Makes the `change` with the hash of a new secret, and answers with that secret.
pub(crate) async fn create_invitation(
    context: &Context,
    by: Option<String>,
    change: impl FnOnce([u8; 32]) -> Change,
) -> HandlerResult {
    let secret = generate_invite_secret(context.state().keyring.current().cluster)?;
    let change = change(hash_invite_secret(&secret));
    let (config_version, slot) = context.change_config(by, |_| Ok(change.clone())).await?;
    let body = InvitedBody::of(config_version, secret);
    Ok(response_with_version_etag(config_version, slot, &body))
}

pub(crate) async fn withdraw_invitation(context: Context, fields: Box<Uninvite>) -> HandlerResult {
    let digest = |secret: String| hash_invite_secret(&Invitation::extract_digits(&secret));
    let hash = fields.secret.map(digest);
    let begins = hash.map(|hash| to_hex(&hash)).or(fields.secret_hash);
    let detail = "name the invitation by its `secret` or `secret_hash`";
    let begins = begins.ok_or_else(|| Problem::missing_field("secret", detail))?;
    let change = |shared: &SharedConfig| {
        let invites = shared.invites().iter().map(|invite| invite.secret_hash);
        let of_groups = shared
            .directory()
            .groups()
            .values()
            .filter_map(|group| group.invite());
        let invites = invites.chain(of_groups.map(|invite| invite.secret_hash));
        let mut found = invites.filter(|hash| to_hex(hash).starts_with(&begins));
        match (found.next(), found.next()) {
            (Some(secret_hash), None) => Ok(Change::Uninvite { secret_hash }),
            (None, _) => Err(no_invitation_error(shared, hash)),
            (Some(_), Some(_)) => Err(Problem::bad_value(
                "secret_hash",
                "several invitations match: give more digits",
            )),
        }
    };
    context.change_and_respond(fields.by, change).await
}

/// Why the invitation with this hash cannot be withdrawn. A used one may still give the token key to
/// its server, so it is not called unknown.
fn no_invitation_error(shared: &SharedConfig, hash: Option<[u8; 32]>) -> Problem {
    let used = hash.and_then(|hash| shared.used_invite(&hash));
    let user = used.and_then(|used| shared.member(used.node));
    let Some(observer) = user.filter(|member| member.role == Role::Observer) else {
        return Problem::not_found("there is no such invitation");
    };
    let node = observer.node;
    Problem::not_found(format!(
        "server {node} has used this invitation, and can use it again until it expires. To prevent that, run `tenure member remove {node}`"
    ))
}

/// Gives a server the data for its first start. The server has the secret of an invitation, or an
/// operator has added it.
pub(crate) async fn join(context: Context, fields: Box<JoinParams>) -> HandlerResult {
    const WRONG: [Code; 3] = [
        codes::NOT_INVITED,
        codes::INVITATION_USED,
        codes::INVITATION_OVER,
    ];
    let from = context.client_ip();
    answer_join(context, fields).await.inspect_err(|problem| {
        if WRONG.into_iter().any(|code| problem.has_code(code)) {
            let reason = format!("an invitation: {}", problem.detail());
            log_refused_credential(from, &reason);
        }
    })
}

async fn answer_join(context: Context, fields: Box<JoinParams>) -> HandlerResult {
    let addresses = [fields.peer, fields.client, fields.http, fields.location];
    let member = member_from_addresses(addresses)?;
    let state = context.state();
    let level = fields.level;
    let (shared, node, slot, token_key) = match (fields.secret, fields.id) {
        // The secret proves that the server may join.
        (Some(secret), None) => {
            let digits = Invitation::extract_digits(&secret);
            let hash = hash_invite_secret(&digits);
            let cluster = state.keyring.current().cluster;
            let is_current = |secure: &ClusterTlsInfo| digits.ends_with(&*secure.authority);
            // An invitation ends with the token key of the authority that it names. An owner of a
            // dropped key may have kept one. A founder that has the current key may go on waiting.
            let is_outdated = cluster.as_ref().is_some_and(|secure| !is_current(secure));
            if (!is_outdated || has_token_key(&context))
                && let Some(answer) = answer_founder(&context, hash, &member, level).await?
            {
                return Ok(answer);
            }
            if is_outdated {
                return Err(Problem::invitation_expired());
            }
            let (shared, used, slot, now) =
                admit_by_invitation(&context.for_internal_query(), hash, member, level).await?;
            let admitted = check_invitee_may_join(&shared, used, now);
            let tls_info = cluster.filter(|_| admitted.is_ok());
            // A server with the token key may read the configuration without its invitation.
            if !has_token_key(&context) {
                admitted?;
            }
            let token_key = tls_info.and_then(|secure| secure.token_key);
            let token_key = token_key.map(|text| text.to_string());
            (shared, used.node, slot, token_key)
        }
        // At a port that is open to other machines, the number of a member proves nothing.
        (None, Some(_)) if context.connection_user() == AuthenticatedUser::Anonymous => {
            return Err(Problem::unauthenticated());
        }
        (None, Some(id)) => {
            let (shared, slot) = check_joiner_is_observer(&context, id, &member).await?;
            check_joiner_level(&context, level)?;
            (shared, id, slot, None)
        }
        (None, None) | (Some(_), Some(_)) => {
            let detail =
                "send either the secret of an invitation, or the `id` of a member that was added";
            return Err(Problem::missing_field("secret", detail));
        }
    };
    let body = JoinedBody::of(&shared, node, &state.genesis, token_key);
    Ok(json_ok_at_slot(slot, &body))
}

/// The answer for a founder of a group. `None` if the secret is not a group's.
async fn answer_founder(
    context: &Context,
    hash: [u8; 32],
    member: &Member,
    level: Option<u8>,
) -> Result<Option<Response>, Problem> {
    check_joiner_level(context, level).or_else(|old| {
        let is_for_group = context
            .config()
            .shared()
            .directory()
            .invited_group(&hash)
            .is_some();
        if is_for_group { Err(old) } else { Ok(()) }
    })?;
    let Some(founder) = context
        .for_internal_query()
        .admit_founder(hash, member)
        .await?
    else {
        return Ok(None);
    };
    // A founder may wait longer than its invitation lasts. It has the token key then.
    if founder.has_invite_expired && !has_token_key(context) {
        return Err(Problem::invitation_expired());
    }
    let cluster = context.state().keyring.current().cluster;
    let token_key = cluster
        .and_then(|cluster| cluster.token_key)
        .filter(|_| !founder.has_invite_expired);
    let genesis = &founder.genesis;
    let directory = founder.genesis.directory();
    let token_key = token_key.map(|text| text.to_string());
    let body = JoinedBody {
        waits: founder.waits,
        receives: founder.receives,
        founds: Some(directory.name_of(directory.own_group()).to_owned()),
        ..JoinedBody::of(genesis, founder.member.node, &genesis.encode(), token_key)
    };
    Ok(Some(json_ok_at_slot(founder.slot, &body)))
}

/// Whether the client has the token key, or needs none.
pub(super) fn has_token_key(context: &Context) -> bool {
    matches!(
        context.principal(),
        Principal::Local | Principal::Server | Principal::Root
    )
}

/// Checks that the server that used an invitation may get the configuration and the token key, which
/// gives access to everything. An operator must have approved it if that is required, and the
/// invitation must not have expired. Otherwise a secret in the history of a shell would be useful
/// for years.
fn check_invitee_may_join(
    shared: &SharedConfig,
    used: UsedInvite,
    now: ClusterTime,
) -> Result<(), Problem> {
    let node = used.node;
    if used.until <= now {
        return Err(Problem::invitation_expired());
    }
    if shared.awaits_approval(node) {
        let detail =
            format!("server {node} waits for approval: run `tenure member approve {node}`");
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    Ok(())
}

/// Refuses a server whose program does not know the cluster's level. The programs of levels 1 and 2
/// name none.
fn check_joiner_level(context: &Context, known: Option<u8>) -> Result<(), Problem> {
    let needed = context.state().config.stored_level().get();
    if known.map_or(Level::IN_TIME.get(), u16::from) >= needed {
        return Ok(());
    }
    let detail = format!(
        "the cluster needs level {needed}, which the joining server does not know: install a newer version of Tenure on it, or remove its TENURE_MAX_LEVEL"
    );
    Err(Problem::for_field(codes::CONFIG_UNFIT, "level", detail))
}

fn find_member(shared: &SharedConfig, node: NodeId) -> Result<&Member, Problem> {
    shared.member(node).ok_or_else(Problem::no_such_member)
}

fn member_id_in_path(context: &Context) -> Result<NodeId, Problem> {
    let number = value_parsers::parse_integer(&context.path_name()?).map(NodeId::new);
    number.ok_or_else(Problem::no_such_member)
}

const fn build_add_or_replace(old: Option<NodeId>, new: Member) -> Change {
    match old {
        Some(old) => Change::Replace { old, new },
        None => Change::Add(new),
    }
}

/// The number of this new member, if an earlier attempt of the same request has added it, and the
/// change that did so.
fn find_member_added_earlier(
    shared: &SharedConfig,
    old: Option<NodeId>,
    new: &Member,
) -> Option<(NodeId, ConfigVersion)> {
    let mut there = shared
        .members()
        .iter()
        .filter(|member| member.peer == new.peer);
    there.find_map(|known| {
        let node = known.node;
        let new = new.clone();
        let change = build_add_or_replace(old, Member { node, ..new });
        let made = shared.history().find(|past| past.change == change)?;
        Some((node, made.config_version))
    })
}

/// The number for the next new member, which no member ever had.
fn next_member_id(shared: &SharedConfig) -> NodeId {
    NodeId::new(shared.highest_node_id().get() + 1)
}

/// The addresses of a member for its peers, for native clients and for HTTP, and its location.
type MemberAddresses = [Option<String>; 4];

fn set_addresses(member: &mut Member, [peer, client, http, location]: MemberAddresses) {
    member.peer = peer.unwrap_or(take(&mut member.peer));
    member.client = client.unwrap_or(take(&mut member.client));
    member.http = http.unwrap_or(take(&mut member.http));
    member.location = location.unwrap_or(take(&mut member.location));
}

/// A new member, which has at least an address for its peers.
fn member_from_addresses(addresses: MemberAddresses) -> Result<Member, Problem> {
    let mut member = Member::default();
    set_addresses(&mut member, addresses);
    if member.peer.is_empty() {
        let detail = "the address for other servers is required";
        return Err(Problem::missing_field("peer", detail));
    }
    Ok(member)
}

/// Refuses a new member with the peer address of an existing one, since one server cannot be two
/// members. A member that is being removed has given up its address.
fn require_unused_address(shared: &SharedConfig, new: &Member) -> Result<(), Problem> {
    let mut members = shared.members().iter();
    let there =
        members.find(|member| member.peer == new.peer && member.next != Some(PlannedRole::Leave));
    there.map_or(Ok(()), |there| {
        let id = there.node;
        let detail = format!("member {id} already has this address: choose another one, or run `tenure member replace {id}` and use the invitation that it prints");
        Err(Problem::bad_value("peer", detail))
    })
}

pub(super) fn hash_invite_secret(secret: &str) -> [u8; 32] {
    Sha256::digest(secret.as_bytes()).into()
}

/// Draws a secret of 64 hex digits. In a cluster with TLS the second half is the ID of the
/// authority, by which a server that joins recognizes the others.
fn generate_invite_secret(cluster: Option<ClusterTlsInfo>) -> Result<String, Problem> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(|error| {
        tracing::error!(%error, "the system has no random numbers for a secret");
        Problem::from_failure(&Failure::Busy)
    })?;
    Ok(match cluster {
        Some(secure) => to_hex(&secret[..16]) + &secure.authority,
        None => to_hex(&secret),
    })
}

/// When the valid invitation with this secret expires, or why there is none.
fn check_invitation_valid(
    shared: &SharedConfig,
    hash: &[u8; 32],
    now: ClusterTime,
) -> Result<ClusterTime, Problem> {
    match shared
        .invites()
        .iter()
        .find(|invite| invite.secret_hash == *hash)
    {
        Some(invite) if invite.until > now => Ok(invite.until),
        None if shared.past_invite_expiry(hash).is_none() => {
            let detail = "there is no invitation with this secret, or it has expired";
            Err(Problem::for_field(codes::NOT_INVITED, "secret", detail))
        }
        Some(_) | None => Err(Problem::invitation_expired()),
    }
}

/// Adds a member, which replaces `old` if that is given, and returns its number. A retry gets the
/// same answer, since the first one may have been lost.
async fn add_or_replace(
    context: Context,
    fields: Box<NewMember>,
    old: Option<NodeId>,
) -> HandlerResult {
    let addresses = [fields.peer, fields.client, fields.http, fields.location];
    let mut member = member_from_addresses(addresses)?;
    member.role = fields.role.unwrap_or_default();
    if !context.is_dry_run() {
        let (shared, slot, _) = context.read_config(false).await?;
        if let Some((node, config_version)) = find_member_added_earlier(&shared, old, &member) {
            return Ok(response_with_version_etag(
                config_version,
                slot,
                &NewBody::of(config_version, node, true),
            ));
        }
    }
    let new = |shared: &SharedConfig| {
        match old {
            Some(old) => drop(find_member(shared, old)?),
            None => require_unused_address(shared, &member)?,
        }
        member.node = next_member_id(shared);
        Ok(build_add_or_replace(old, member.clone()))
    };
    let (config_version, slot) = context.change_config(fields.by, new).await?;
    Ok(response_with_version_etag(
        config_version,
        slot,
        &NewBody::of(config_version, member.node, false),
    ))
}

/// Lets in a server by the secret of its invitation. Until that server votes, a retry gets the same
/// number, since the first answer may have been lost.
async fn admit_by_invitation(
    context: &Context,
    hash: [u8; 32],
    mut member: Member,
    level: Option<u8>,
) -> Result<(SharedConfig, UsedInvite, Slot, ClusterTime), Problem> {
    // Below level 3 the configuration may forget this with the join.
    let mut seen_end = None;
    for _ in 0..CHANGE_TRIES {
        let (shared, slot, now) = context.read_config(false).await?;
        if let Some(mut used) = shared.used_invite(&hash) {
            let node = used.node;
            let is_same =
                |known: &Member| known.role == Role::Observer && known.peer == member.peer;
            if shared.member(node).is_some_and(is_same) {
                used.until = seen_end.unwrap_or(used.until);
                return Ok((shared, used, slot, now));
            }
            // That may be this server, if it has lost its data since.
            let detail = format!(
                "the invitation was used by server {node}: a new server needs another one. If server {node} lost \
                 its data, replace it: `tenure member replace {node}`"
            );
            return Err(Problem::for_field(codes::INVITATION_USED, "secret", detail));
        }
        seen_end = Some(check_invitation_valid(&shared, &hash, now)?);
        check_joiner_level(context, level)?;
        require_unused_address(&shared, &member)?;
        member.node = next_member_id(&shared);
        let configure = Configure {
            expect: shared.version().change,
            by: format!("server {}", member.node),
            change: Change::Join {
                secret_hash: hash,
                member: member.clone(),
            },
        };
        let request = ClientRequest::Admin(Admin::Configure(configure));
        match context.submit_change(RetryIdentity::None, request).await? {
            // Read the configuration again, so that the answer is what the log has.
            (Answer::Configured { .. } | Answer::Refused(Refusal::ConfigMoved { .. }), _) => {}
            (answer, slot) => return Err(answer_to_problem(answer, slot)),
        }
    }
    Err(Problem::from_failure(&Failure::Busy))
}

/// Lets a server start that an operator has added. A voter must not do so: it would start without
/// the data that it has acknowledged.
async fn check_joiner_is_observer(
    context: &Context,
    node: NodeId,
    member: &Member,
) -> Result<(SharedConfig, Slot), Problem> {
    let (shared, slot, _) = context.read_config(false).await?;
    let found = find_member(&shared, node)?;
    if found.role != Role::Observer {
        let detail = format!(
            "server {node} is a voter, and must not start with an empty data directory. If it lost its data, \
             replace it: `tenure member replace {node}`"
        );
        return Err(Problem::for_field(codes::CONFIG_UNFIT, "id", detail));
    }
    if found.peer != member.peer {
        let detail = format!("server {node} is expected at {}", found.peer);
        return Err(Problem::bad_value("peer", detail));
    }
    Ok((shared, slot))
}
