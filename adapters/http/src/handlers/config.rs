//! Requests about the shared configuration: read it, read its history, and change it.

use crate::context::Context;
use crate::context::field_warnings::add_warnings;
use crate::context::query_results::read;
use crate::handlers::config::change::{
    format_config_hash, reject_other_fields, response_with_version_etag,
};
use crate::handlers::users::{RightBody, RuleBody};
use crate::request::params::{Inspect, requests};
use crate::response::json_document::{add_header_if_stale, documents, json_ok_at_slot, with_etag};
use crate::response::problem::{HandlerResult, Problem};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::iter::zip;
use std::num::NonZeroU32;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::{Slot, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::base::value_parsers::{Address, ParsedDuration};
use tenure_core::config::{
    Access, AppliedChange, Change, Enforcement, HOME_NAME, Invite, Member, Membership, PlannedRole,
    Policy, Quota, Retention, Role, SharedConfig, SignOut, TrustRule, Zone,
};
use tenure_core::node::input::Query;
use tenure_core::query::ZoneUsage;
use tenure_rt::clock::millis;

pub(crate) mod api_keys;
pub(crate) mod change;
pub(crate) mod login;
pub(crate) mod token_key;
pub(crate) mod trust_rules;

requests! {
    PolicyParams { members_min, leader_location, rights, history_age, history_size, election_timeout, tunnel, freeze, by }
}

documents! {
    /// The configuration that all servers have in common.
    pub struct ConfigBody<'a> of(shared: &'a SharedConfig, used: &[ZoneUsage], now: ClusterTime, has_tunnel: bool) {
        cluster: String = shared.cluster().to_string(),
        /// The number of the last change, which is also the `ETag`.
        change: u64 = shared.version().change.get(),
        hash: String = format_config_hash(shared.version()),
        epoch: u64 = shared.epoch().get(),
        members: Vec<MemberBody<'a>> = MemberBody::list_from_config(shared),
        zones: Vec<ZoneBody<'a>> = zip(shared.zones(), used)
            .map(|((id, zone), used)| ZoneBody::of(shared, *id, zone, used))
            .collect(),
        members_min: u8 = shared.policy().members_min,
        leader_location: Cow<'a, str> = Cow::from(&*shared.policy().leader_location),
        /// Whether permissions are enforced: `on`, `warn` or `off`.
        rights: Cow<'static, str> = shared.rights().enforcement().name().into(),
        /// How long each server keeps its history.
        history_age_ms: u64 = shared.retention().age_ms,
        /// The most bytes of history that each server keeps.
        #[schemars(with = "u64")] // only older servers omit it
        history_size: Option<u64> = Some(shared.retention().bytes),
        /// How long the leader may be silent before the other servers replace it.
        election_timeout_ms?: Option<u64> = Some(shared.election_timeout().as_ms()),
        /// Whether the HTTP port also carries native connections.
        tunnel?: Option<bool> = Some(has_tunnel),
        /// How long the freeze of a restore still lasts.
        freeze_ms?: Option<u64> = shared.frozen_until().map(|until| millis(until.since(now))),
    }

    /// A member of the cluster.
    pub struct MemberBody<'a> of(member: &'a Member) {
        id: u64 = member.node.get(),
        peer: Cow<'a, str> = Cow::from(&*member.peer),
        client: Cow<'a, str> = Cow::from(&*member.client),
        http: Cow<'a, str> = Cow::from(&*member.http),
        location: Cow<'a, str> = Cow::from(&*member.location),
        role: Cow<'static, str> = role_name(member.role).into(),
        /// The planned change of this member, if any.
        #[serde(deserialize_with = "crate::response::json_document::none_if_unreadable")]
        next?: Option<NextBody> = member.next.map(NextBody::from_planned_role),
        /// The member is drained, and takes no clients.
        drains?: bool = false,
    }

    /// The zones of all groups.
    pub struct ZonesBody<'a> {
        zones: Vec<ListedZoneBody<'a>>,
    }

    /// A zone, as the group `home` knows it.
    pub struct ListedZoneBody<'a> of(zone: &'a ZoneBody<'a>) {
        #[serde(flatten)]
        settings: ZoneSettingsBody<'a> = zone.settings.clone(),
        /// Absent for a zone of another group, whose servers report it in `/v1/config`.
        used?: Option<UsedBody> = zone.used.clone()
            .filter(|_| zone.settings.group.as_ref().is_none_or(|group| group == HOME_NAME)),
    }

    /// A zone with its limits.
    pub struct ZoneBody<'a> of(shared: &SharedConfig, id: ZoneId, zone: &'a Zone, used: &ZoneUsage) {
        #[serde(flatten)]
        settings: ZoneSettingsBody<'a> = ZoneSettingsBody::of(shared, id, zone),
        #[schemars(with = "UsedBody")] // only older servers omit it
        used: Option<UsedBody> = Some(UsedBody::of(used)),
    }

    pub struct ZoneSettingsBody<'a> of(shared: &SharedConfig, id: ZoneId, zone: &'a Zone) {
        id: u32 = id.get(),
        name: Cow<'a, str> = Cow::from(&*zone.name),
        /// The group that serves it, if there are several. Only that one counts what is `used`.
        group?: Option<String> = Some(shared.directory()).filter(|directory| !directory.is_empty())
            .map(|directory| directory.name_of(directory.owner_of(id)).to_owned()),
        #[serde(flatten)]
        quota: QuotaBody = QuotaBody::of(zone.quota),
        state?: Option<Cow<'static, str>> =
            (shared.access(id) != Access::Open).then(|| shared.access(id).name().into()),
        rate?: Option<NonZeroU32> = shared.zone_rate_limit(id),
    }

    /// How much of its quota a zone uses. A lock counts once for each of its holders and waiters.
    pub struct UsedBody of(used: &ZoneUsage) {
        locks: u64 = used.locks,
        tickets: u64 = used.tickets,
        sessions: u64 = used.sessions,
        /// Where most values, labels and taints are, for people. Only if they fill 90 % of their room.
        crowded_by?: Option<String> = used.crowded_by.as_ref().map(ToString::to_string),
    }

    pub struct QuotaBody of(quota: Quota) {
        locks: Option<u64> = quota.locks,
        tickets: Option<u64> = quota.tickets,
        sessions: Option<u64> = quota.sessions,
    }

    /// The members of the cluster, and the open invitations.
    pub struct MembersBody<'a> of(shared: &'a SharedConfig, now: ClusterTime) {
        epoch: u64 = shared.epoch().get(),
        members: Vec<MemberBody<'a>> = MemberBody::list_from_config(shared),
        leaving?: Vec<MemberBody<'a>> = shared.leaving_members().iter().map(MemberBody::of).collect(),
        invitations?: Vec<InviteBody> = shared.invites().iter()
            .filter(|invite| invite.until > now)
            .map(|invite| InviteBody::of(invite, now))
            .collect(),
    }

    /// An open invitation.
    pub struct InviteBody of(invite: &Invite, now: ClusterTime) {
        secret_hash: String = to_hex(&invite.secret_hash),
        role: Cow<'static, str> = role_name(invite.role).into(),
        approve: bool = invite.approve,
        remaining_ms: u64 = millis(invite.until.since(now)),
    }

    /// The latest changes, the newest first.
    struct HistoryBody<'a> of(shared: &'a SharedConfig, now: ClusterTime) {
        changes: Vec<PastBody<'a>> =
            shared.history().rev().map(|past| PastBody::of(shared, past, now)).collect(),
    }

    /// A change in the history.
    struct PastBody<'a> of(shared: &'a SharedConfig, past: &'a AppliedChange, now: ClusterTime) {
        change: u64 = past.config_version.change.get(),
        hash: String = format_config_hash(past.config_version),
        age_ms: u64 = millis(now.since(past.stamp)),
        by: &'a str = &past.by,
        what: ChangeBody<'a> = ChangeBody::from_change(shared, &past.change),
    }
}

/// The change of a member that takes effect when the cluster is ready for it.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the schema needs no descriptions of these")]
pub enum NextBody {
    Become(Cow<'static, str>),
    Leave {},
    MakeRoomFor(u64),
    Ask(Cow<'static, str>),
}

/// A change of the configuration.
#[derive(JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ChangeBody<'a> {
    Member(MemberBody<'a>),
    Zone {
        name: &'a str,
        #[serde(flatten)]
        quota: QuotaBody,
    },
    Policy {
        members_min: u8,
        leader_location: &'a str,
    },
    Add(MemberBody<'a>),
    Role {
        id: u64,
        role: &'static str,
    },
    Remove {
        id: u64,
    },
    Replace {
        id: u64,
        by: MemberBody<'a>,
    },
    Invite {
        role: &'static str,
        approve: bool,
        ttl_ms: u64,
    },
    Uninvite {},
    Join(MemberBody<'a>),
    Approve {
        id: u64,
    },
    Epoch {
        epoch: u64,
        voters: Vec<u64>,
    },
    Drain {
        id: u64,
        drains: bool,
    },
    ZoneState {
        name: &'a str,
        state: &'static str,
    },
    ZoneRate {
        name: &'a str,
        rate: Option<NonZeroU32>,
    },
    Rights(&'static str),
    ApiKey {
        user: &'a str,
        ttl_ms: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        allow: Option<RightBody<'a>>,
    },
    Allow(RuleBody<'a>),
    Disallow(RuleBody<'a>),
    RemoveZone {
        name: &'a str,
    },
    SetApiKey {
        user: &'a str,
        ttl_ms: u64,
    },
    RemoveApiKey {
        user: &'a str,
    },
    Trust {
        user: &'a str,
        rule: trust_rules::TrustRuleBody,
    },
    Untrust {
        id: String,
    },
    SignOut {
        name: &'a str,
        issuer: &'a str,
    },
    RemoveUser {
        user: &'a str,
    },
    History {
        history_age_ms: u64,
        history_size: u64,
    },
    Groups(String),
    ElectionTimeoutMs(u64),
    Tunnel(bool),
}

impl<'a> MemberBody<'a> {
    fn list_from_config(shared: &'a SharedConfig) -> Vec<Self> {
        let member = |member: &'a Member| Self {
            drains: shared.is_draining(member.node),
            ..Self::of(member)
        };
        shared.members().iter().map(member).collect()
    }
}

impl NextBody {
    fn from_planned_role(next: PlannedRole) -> Self {
        match next {
            PlannedRole::Become(role) => Self::Become(role_name(role).into()),
            PlannedRole::Leave => Self::Leave {},
            PlannedRole::MakeRoomFor(node) => Self::MakeRoomFor(node.get()),
            PlannedRole::Ask(role) => Self::Ask(role_name(role).into()),
        }
    }
}

pub(crate) const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Voter => "voter",
        Role::QuorumOnly => "quorum-only",
        Role::Observer => "observer",
    }
}

impl<'a> ChangeBody<'a> {
    fn from_policy(policy: &'a Policy) -> Self {
        Self::Policy {
            members_min: policy.members_min,
            leader_location: &policy.leader_location,
        }
    }

    fn from_epoch(next: &Membership) -> Self {
        Self::Epoch {
            epoch: next.epoch().get(),
            voters: next.seats().iter().map(|seat| seat.node.get()).collect(),
        }
    }

    fn from_trust_rule(rule: &'a TrustRule) -> Self {
        Self::Trust {
            user: &rule.user,
            rule: trust_rules::TrustRuleBody::of(rule),
        }
    }

    const fn from_retention(retention: Retention) -> Self {
        Self::History {
            history_age_ms: retention.age_ms,
            history_size: retention.bytes,
        }
    }

    fn from_sign_out(record: &'a SignOut) -> Self {
        Self::SignOut {
            name: record.name(),
            issuer: record.issuer(),
        }
    }

    fn from_change(shared: &'a SharedConfig, change: &'a Change) -> Self {
        match *change {
            Change::Member(ref member) => Self::Member(MemberBody::of(member)),
            Change::Zone { ref name, quota } => Self::Zone {
                name,
                quota: QuotaBody::of(quota),
            },
            Change::Policy(ref policy) => Self::from_policy(policy),
            Change::Add(ref member) => Self::Add(MemberBody::of(member)),
            Change::Role { node, role } => Self::Role {
                id: node.get(),
                role: role_name(role),
            },
            Change::Remove { node } => Self::Remove { id: node.get() },
            Change::Replace { old, ref new } => Self::Replace {
                id: old.get(),
                by: MemberBody::of(new),
            },
            Change::Invite {
                role,
                approve,
                ttl_ms,
                ..
            } => Self::Invite {
                role: role_name(role),
                approve,
                ttl_ms,
            },
            Change::Uninvite { secret_hash: _ } => Self::Uninvite {},
            Change::Join { ref member, .. } => Self::Join(MemberBody::of(member)),
            Change::Approve { node } => Self::Approve { id: node.get() },
            Change::Epoch(ref next) => Self::from_epoch(next),
            Change::Drain { node, drains } => Self::Drain {
                id: node.get(),
                drains,
            },
            Change::Access { ref name, access } => Self::ZoneState {
                name,
                state: access.name(),
            },
            Change::Rate { ref name, rate } => Self::ZoneRate { name, rate },
            Change::Enforce(enforcement) => Self::Rights(enforcement.name()),
            Change::ApiKey {
                ref user,
                ttl_ms,
                ref right,
                ..
            } => Self::ApiKey {
                user,
                ttl_ms,
                allow: right.as_ref().map(|right| RightBody::of(shared, right)),
            },
            Change::SetApiKey {
                ref user, ttl_ms, ..
            } => Self::SetApiKey { user, ttl_ms },
            Change::RemoveApiKey { ref user, .. } => Self::RemoveApiKey { user },
            Change::Trust(ref rule) => Self::from_trust_rule(rule),
            Change::Untrust(id) => Self::Untrust { id: id.to_string() },
            Change::SignOut(ref record) => Self::from_sign_out(record),
            Change::Allow(ref rule) | Change::AllowSignIns(ref rule) => {
                Self::Allow(RuleBody::of(shared, rule))
            }
            Change::Disallow(ref rule) => Self::Disallow(RuleBody::of(shared, rule)),
            Change::RemoveZone(ref name, _) => Self::RemoveZone { name },
            Change::RemoveUser(ref user) => Self::RemoveUser { user },
            Change::ElectionTimeout(timeout) => Self::ElectionTimeoutMs(timeout.as_ms()),
            Change::Tunnel(is_on) => Self::Tunnel(is_on),
            Change::Group(ref change) => Self::Groups(change.summary()),
            Change::Retention(retention) => Self::from_retention(retention),
        }
    }
}

pub(crate) async fn show(context: Context, fields: Box<Inspect>) -> HandlerResult {
    show_part(&context, &fields, |config, slot| {
        Ok(json_ok_at_slot(slot, &config))
    })
    .await
}

pub(crate) async fn list_zones(context: Context, fields: Box<Inspect>) -> HandlerResult {
    show_part(&context, &fields, |config, slot| {
        let zones = config.zones.iter().map(ListedZoneBody::of).collect();
        Ok(json_ok_at_slot(slot, &ZonesBody { zones }))
    })
    .await
}

pub(crate) async fn show_zone(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let name = context.path_name()?;
    show_part(&context, &fields, |config, slot| {
        let zone = config.zones.iter().find(|zone| zone.settings.name == name);
        let zone = zone.ok_or_else(|| Problem::unknown_zone(&name))?;
        Ok(json_ok_at_slot(slot, &ListedZoneBody::of(zone)))
    })
    .await
}

/// Reads the configuration, and answers with the part that `respond` selects.
async fn show_part(
    context: &Context,
    fields: &Inspect,
    respond: impl FnOnce(ConfigBody<'_>, Slot) -> HandlerResult,
) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let seen = read!(context, Query::Config.into_request(is_stale), Config)?;
    let shared = &seen.value.shared;
    let has_tunnel = shared.allows_tunnel(seen.value.was_founded_with_tunnel);
    let body = ConfigBody::of(shared, &seen.value.used, seen.stamp, has_tunnel);
    let tagged = with_etag(respond(body, seen.slot)?, shared.version().change.get());
    Ok(add_header_if_stale(tagged, is_stale))
}

pub(crate) async fn show_members(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, now) = context.read_config(is_stale).await?;
    let body = MembersBody::of(&shared, now);
    Ok(add_header_if_stale(
        response_with_version_etag(shared.version(), slot, &body),
        is_stale,
    ))
}

pub(crate) async fn show_change_history(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, now) = context.read_config(is_stale).await?;
    let body = HistoryBody::of(&shared, now);
    Ok(add_header_if_stale(
        response_with_version_etag(shared.version(), slot, &body),
        is_stale,
    ))
}

/// A member that has no TLS yet, while others have. Its clients need no API key. In a cluster on one
/// machine no member has TLS, which is meant so.
fn find_member_without_tls(shared: &SharedConfig) -> Option<&Member> {
    let is_open = |member: &&Member| Address::meant(&member.http).is_ok_and(|at| at.is_loopback());
    let members = || shared.members().iter();
    let open = members().find(is_open);
    open.filter(|_| !members().all(|member| is_open(&member)))
}

/// Changes the settings for the whole cluster.
pub(crate) async fn change_policy(context: Context, fields: Box<PolicyParams>) -> HandlerResult {
    let members_min = fields.members_min;
    let location = fields.leader_location;
    let age = fields.history_age;
    let size = fields.history_size;
    let has_policy = members_min.is_some() || location.is_some() || fields.rights.is_some();
    let has_others = has_policy || age.is_some() || size.is_some() || fields.freeze.is_some();
    if let Some(is_on) = fields.tunnel {
        reject_other_fields("tunnel", &[has_others, fields.election_timeout.is_some()])?;
        let change = |_: &SharedConfig| Ok(Change::Tunnel(is_on));
        return context.change_and_respond(fields.by, change).await;
    }
    if let Some(timeout) = fields.election_timeout {
        reject_other_fields("election_timeout", &[has_others])?;
        let change = |_: &SharedConfig| Ok(Change::ElectionTimeout(timeout));
        return context.change_and_respond(fields.by, change).await;
    }
    if fields.freeze.is_some() {
        reject_other_fields("freeze", &[has_policy, age.is_some(), size.is_some()])?;
    }
    if age.is_some() || size.is_some() {
        let name = if age.is_some() {
            "history_age"
        } else {
            "history_size"
        };
        reject_other_fields(name, &[has_policy])?;
        let change = |shared: &SharedConfig| {
            let retention = Retention {
                age_ms: age.map_or(shared.retention().age_ms, ParsedDuration::as_ms),
                bytes: size.unwrap_or(shared.retention().bytes),
            };
            retention
                .check()
                .map_err(|reason| Problem::bad_value(name, reason))?;
            Ok(Change::Retention(retention))
        };
        return context.change_and_respond(fields.by, change).await;
    }
    if let Some(enforcement) = fields.rights {
        reject_other_fields("rights", &[members_min.is_some(), location.is_some()])?;
        let change = |shared: &SharedConfig| build_enforcement_change(shared, enforcement);
        return context.change_and_respond(fields.by, change).await;
    }
    let change = |shared: &SharedConfig| {
        if fields.freeze.is_some() && shared.frozen_until().is_some() {
            return Ok(Change::end_of_freeze());
        }
        let mut policy = shared.policy().clone();
        policy.members_min = members_min.unwrap_or(policy.members_min);
        policy.leader_location = location.clone().unwrap_or(policy.leader_location);
        Ok(Change::Policy(policy))
    };
    let ends_nothing =
        fields.freeze.is_some() && context.config().shared().frozen_until().is_none();
    let warning =
        "this group has no freeze: that of another group is ended at one of its own servers";
    let warnings = Vec::from_iter(ends_nothing.then(|| warning.to_owned()));
    add_warnings(
        context.change_and_respond(fields.by, change).await,
        warnings,
    )
    .await
}

fn build_enforcement_change(
    shared: &SharedConfig,
    enforcement: Enforcement,
) -> Result<Change, Problem> {
    let Some(open) = find_member_without_tls(shared).filter(|_| enforcement == Enforcement::On)
    else {
        return Ok(Change::Enforce(enforcement));
    };
    let detail = format!(
        "every program on the machine of server {} may do everything: first move that server to an \
         address that other machines reach",
        open.node
    );
    Err(Problem::bad_value("rights", detail))
}
