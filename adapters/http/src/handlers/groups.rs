//! Requests about groups: list them, invite the founders of a new one, move zones there, and forget one.

use crate::context::{AppState, Context};
use crate::handlers::config::change::response_with_version_etag;
use crate::handlers::members::{INVITE_MS, create_invitation};
use crate::request::params::{ChangeParams, Inspect, requests};
use crate::response::json_document::{add_header_if_stale, documents};
use crate::response::problem::{HandlerResult, Problem};
use std::borrow::Cow;
use tenure_core::base::ids::{ServerGroupId, Slot};
use tenure_core::base::limits::CHANGE_TRIES;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::config::{
    Change, GroupChange, GroupStage, Member, MoveOutcome, MovePlan, MoveStep, ServerChange,
    SharedConfig, ZoneMove,
};
use tenure_core::groups::{self, CopyAudience, GroupError, GroupLag, Network as _};
use tenure_core::node::output::Failure;
use tenure_core::wire::codes;
use tenure_rt::clock::{self, millis};

pub(crate) mod all_zones;
mod own_node;
pub(crate) mod peer_requests;

requests! {
    GroupInviteParams { count, invite_ttl, by }
    GroupAddressParams { http, by }
    GroupMoveParams { zones, max_pause, by }
}

/// The default number of a group's founders.
const FOUNDERS: u8 = 3;
/// The default of the longest pause of a move. A lease of 30 s that is renewed every 10 s survives it.
const MAX_PAUSE_MS: u64 = 10_000;

documents! {
    /// The groups, as the answering one knows them.
    pub struct GroupsBody<'a> of(shared: &'a SharedConfig, state: &AppState) {
        groups: Vec<GroupBody<'a>> = GroupBody::list(shared, state),
        last_move?: Option<MoveBody<'a>> = shared.directory().last_move().map(|zone_move| MoveBody::of(shared, zone_move)),
    }

    /// The latest move of zones.
    pub struct MoveBody<'a> of(shared: &'a SharedConfig, last: &ZoneMove) {
        /// The `change` that has planned it.
        id: u64 = last.id().get(),
        zones: Vec<Cow<'a, str>> = last.plan().zones.iter()
            .filter_map(|zone| Some(shared.zones().get(zone)?.name.as_str()))
            .map(Cow::from)
            .collect(),
        /// The `id` of the group that owned the zones before.
        source: u32 = last.source().get(),
        /// The `id` of the new group.
        target: u32 = last.plan().target.get(),
        /// `planned`, `running`, `done` or `aborted`.
        state: Cow<'static, str> = last.stage().name().into(),
        /// How it has ended, and what to do after an abort.
        detail?: Option<Cow<'static, str>> = last.outcome().map(MoveOutcome::describe).map(Cow::from),
        /// The time from the pause to the commit. The new group does not know it.
        pause_ms?: Option<u64> = last.outcome().and_then(MoveOutcome::pause_ms)
            .filter(|_| last.plan().target != shared.directory().own_group()),
    }

    /// A group of servers.
    pub struct GroupBody<'a> of(shared: &'a SharedConfig, id: ServerGroupId, servers: &[Member], lag: Option<GroupLag>) {
        id: u32 = id.get(),
        name: Cow<'a, str> = shared.directory().name_of(id).into(),
        /// `invited`, `waiting` for its first zone, `receiving`, `founding`, `started` or `forgotten`.
        state: Cow<'static, str> = shared.directory().stage_of(id).name().into(),
        /// Whether the answering server is in this group.
        own?: bool = id == shared.directory().own_group(),
        zones: Vec<Cow<'a, str>> = shared.zones().iter()
            .filter(|(zone, _)| shared.directory().owner_of(**zone) == id)
            .map(|(_, zone)| zone.name.as_str())
            .map(Cow::from)
            .collect(),
        /// Its servers that take clients.
        servers: Vec<GroupServerBody> = servers.iter().map(GroupServerBody::of).collect(),
        /// The age of the oldest change of `home` that it lacks, or the time for which their link has been broken. A server of `home` knows this of all groups, and another server of its own.
        lag_ms?: Option<u64> = lag.as_ref().map(|lag| millis(lag.age)),
        /// Whether that is longer than a working connection needs.
        lags?: bool = lag.as_ref().is_some_and(GroupLag::is_excessive),
        /// Why the last call between `home` and the group has failed.
        link_error?: Option<String> = lag.and_then(|lag| lag.error),
    }

    /// A server of a group.
    pub struct GroupServerBody of(member: &Member) {
        id: u64 = member.node.get(),
        peer: String = member.peer.clone(),
        client: String = member.client.clone(),
        http: String = member.http.clone(),
        location: String = member.location.clone(),
    }
}

impl<'a> GroupBody<'a> {
    fn list(shared: &'a SharedConfig, state: &AppState) -> Vec<Self> {
        let directory = shared.directory();
        let own = directory.own_group();
        let lag = |id| state.with_state(|groups| groups.lag_of(id, clock::now()));
        let others = directory.groups().iter().filter(|(id, _)| **id != own);
        let mut groups = Vec::from_iter(
            others.map(|(id, group)| Self::of(shared, *id, group.servers(), lag(*id))),
        );
        groups.push(Self::of(
            shared,
            own,
            &shared.servers_for_clients(),
            lag(own),
        ));
        groups.sort_by_key(|group| group.id);
        groups
    }
}

pub(crate) async fn list(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, _) = context.read_config(is_stale).await?;
    let body = GroupsBody::of(&shared, context.state());
    let response = response_with_version_etag(shared.version(), slot, &body);
    Ok(add_header_if_stale(response, is_stale))
}

pub(crate) fn group_problem(error: GroupError) -> Problem {
    match error {
        GroupError::Unavailable(detail) => Problem::new(codes::NOT_READY, detail),
        GroupError::Refused(detail) => Problem::new(codes::CONFIG_UNFIT, detail),
    }
}

/// After a change at home: sends it to all groups, and returns a warning for each that lacks it.
pub(crate) async fn lagging_group_warnings(context: &Context) -> Vec<String> {
    let audience = match context.head().parts.uri.path().starts_with("/v1/groups/") {
        true => CopyAudience::Running,
        false => CopyAudience::RunningAndReceiving,
    };
    let Ok(failed) = groups::copy_to_groups(context.state(), audience).await else {
        return vec!["other groups may lack this change, until home has a leader again".to_owned()];
    };
    let warning = |(name, reason)| {
        format!("group {name} lacks this change until it can be reached ({reason})")
    };
    failed.into_iter().map(warning).collect()
}

/// Creates the secret with which the founders of a group join.
pub(crate) async fn invite(context: Context, fields: Box<GroupInviteParams>) -> HandlerResult {
    let name = context.path_name()?;
    let change = |secret_hash| {
        Change::Group(GroupChange::Invite {
            name,
            secret_hash,
            count: fields.count.unwrap_or(FOUNDERS),
            ttl_ms: fields.invite_ttl.map_or(INVITE_MS, ParsedDuration::as_ms),
        })
    };
    create_invitation(&context, fields.by.clone(), change).await
}

/// Tells home an address of a group whose servers have all moved. It learns the others there.
pub(crate) async fn set_address(
    context: Context,
    fields: Box<GroupAddressParams>,
) -> HandlerResult {
    let name = context.path_name()?;
    let detail = "the address of one of its servers is required";
    let http = fields
        .http
        .ok_or_else(|| Problem::missing_field("http", detail))?;
    let change = |shared: &SharedConfig| {
        let id = other_group_named(shared, &name)?;
        let group = &shared.directory().groups()[&id];
        let first = group.servers().first().cloned().unwrap_or_default();
        let moved = ServerChange::Set(Member {
            http: http.clone(),
            ..first
        });
        Ok(Change::Group(GroupChange::Servers(id, moved)))
    };
    context.change_and_respond(fields.by, change).await
}

fn other_group_named(shared: &SharedConfig, name: &str) -> Result<ServerGroupId, Problem> {
    match shared.directory().group_named(name) {
        Some(ServerGroupId::HOME) => Err(Problem::not_found(
            "home takes no moved zones, and cannot be changed or forgotten: name another group",
        )),
        Some(id) => Ok(id),
        None => Err(Problem::not_found(
            "there is no group with this name: see `tenure group ls`",
        )),
    }
}

/// Plans a move of zones to a new group. The servers do the rest.
pub(crate) async fn move_zones(context: Context, fields: Box<GroupMoveParams>) -> HandlerResult {
    let name = context.path_name()?;
    let detail = "the names of the zones are required";
    let zones = fields
        .zones
        .ok_or_else(|| Problem::missing_field("zones", detail))?;
    let plan = |shared: &SharedConfig| {
        let zone_named = |name: &str| {
            let detail = || format!("there is no zone {name:?}: see `tenure zone ls`");
            let unknown = || Problem::bad_value("zones", detail());
            shared.zone_named(name.trim()).ok_or_else(unknown)
        };
        Ok(Change::Group(GroupChange::PlanMove(MovePlan {
            zones: zones.split(',').map(zone_named).collect::<Result<_, _>>()?,
            target: other_group_named(shared, &name)?,
            max_pause_ms: fields.max_pause.map_or(MAX_PAUSE_MS, ParsedDuration::as_ms),
        })))
    };
    // The log refuses a plan for a group in any other state, with a better reason.
    let (shared, ..) = context.read_config(false).await?;
    plan(&shared)?;
    let target = other_group_named(&shared, &name)?;
    if shared.directory().stage_of(target) == GroupStage::Waiting {
        let checked = groups::check_founders(context.state(), &shared, target, None);
        checked.await.map_err(group_problem)?;
    }
    context.change_and_respond(fields.by, plan).await
}

/// Aborts the running move to a group.
pub(crate) async fn cancel_move(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let (shared, ..) = context.read_config(false).await?;
    let target = other_group_named(&shared, &context.path_name()?)?;
    let running = shared
        .directory()
        .running_move()
        .filter(|zone_move| zone_move.plan().target == target);
    let none = || {
        Problem::new(
            codes::CONFIG_UNFIT,
            "no move to this group is running: see `tenure group ls`",
        )
    };
    let id = running.ok_or_else(none)?.id();
    // The node checks the client's permission, also if only the source can make the step.
    let cancel = |_: &SharedConfig| Ok(Change::Group(GroupChange::Move(id, MoveStep::Cancel)));
    match context.change_config(fields.by, cancel).await {
        Err(problem) if !problem.has_code(codes::CONFIG_UNFIT) => return Err(problem),
        Ok(_) | Err(_) => {}
    }
    let outcome = groups::cancel_move(context.state(), id).await;
    if outcome.map_err(group_problem)?.pause_ms().is_some() {
        let detail = "the move is committed, so the new group owns the zones";
        return Err(Problem::new(codes::CONFIG_UNFIT, detail));
    }
    list(context, Box::default()).await
}

/// Gives up a group whose servers are stopped for good.
pub(crate) async fn forget(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let (shared, ..) = context.read_config(false).await?;
    let id = other_group_named(&shared, &context.path_name()?)?;
    let stopped = groups::require_stopped(context.state(), &shared, id).await;
    let stopped = stopped.map_err(group_problem)?;
    let forget = |home: &SharedConfig| {
        let change = stopped.forget_in(home);
        change.map(Change::Group).map_err(group_problem)
    };
    context.change_and_respond(fields.by, forget).await
}

/// A server that has joined a group which has not started.
pub(crate) struct Founder {
    /// The first configuration of the group, with the founders so far.
    pub(crate) genesis: SharedConfig,
    pub(crate) member: Member,
    /// Whether the founders must not begin yet.
    pub(crate) waits: bool,
    /// Whether zones are being moved to the group.
    pub(crate) receives: bool,
    pub(crate) has_invite_expired: bool,
    pub(crate) slot: Slot,
}

impl Context {
    /// Lets in a founder by its secret. `None` if that is not the invitation of a group. A founder asks
    /// again until its group has a zone, and is recognized by its address.
    pub(crate) async fn admit_founder(
        &self,
        secret_hash: [u8; 32],
        member: &Member,
    ) -> Result<Option<Founder>, Problem> {
        for _ in 0..CHANGE_TRIES {
            let (shared, slot, now) = self.read_config(false).await?;
            let directory = shared.directory();
            let Some(id) = directory.invited_group(&secret_hash) else {
                return Ok(None);
            };
            let group = &directory.groups()[&id];
            let stage = directory.stage_of(id);
            let has_invite_expired = group.invite().is_none_or(|invite| invite.until <= now);
            if let Some(known) = group
                .servers()
                .iter()
                .find(|server| server.peer == member.peer)
            {
                let invalid = |error| Problem::bad_value("peer", format!("{error}"));
                return Ok(Some(Founder {
                    genesis: shared.group_genesis(id).map_err(invalid)?,
                    member: known.clone(),
                    waits: stage != GroupStage::Founding,
                    receives: stage == GroupStage::Receiving,
                    has_invite_expired,
                    slot,
                }));
            }
            if has_invite_expired {
                return Err(Problem::invitation_expired());
            }
            if stage != GroupStage::Invited {
                let name = group.name();
                let count = group.servers().len();
                let detail = format!(
                    "group {name} has its {count} servers: add more with `tenure member invite` at one of them, when it has started"
                );
                return Err(Problem::for_field(codes::INVITATION_USED, "secret", detail));
            }
            let member = member.clone();
            let join = GroupChange::Join {
                secret_hash,
                member,
            };
            let joined = groups::try_change(self.state(), &shared, "a new server", join);
            joined.await.map_err(group_problem)?;
        }
        Err(Problem::from_failure(&Failure::Busy))
    }
}
