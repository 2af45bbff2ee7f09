//! Requests about the shared configuration: read it, read its history, and change it.

use crate::configure::{hash, is_alone, marked};
use crate::context::{Context, unexpected};
use crate::document::{labelled, millis};
use crate::handlers::users::{RightBody, RuleBody};
use crate::keys::to_hex;
use crate::params::{Inspect, requests};
use crate::problem::{Answered, Problem};
use axum::response::Response;
use schemars::JsonSchema;
use serde::Serialize;
use std::num::NonZeroU32;
use tenure_core::config::{
    Access, AppliedChange, Change, Enforcement, Invite, Member, PlannedRole, Quota, Role, Shared,
};
use tenure_core::ids::Slot;
use tenure_core::machine::Used;
use tenure_core::node::input::Query;
use tenure_core::node::output::Reply;
use tenure_core::time::ClusterTime;
use tenure_core::values::Address;

requests! {
    Policy { members_min, leader_location, rights, by }
}

/// The configuration that all servers have in common.
#[derive(JsonSchema, Serialize)]
pub(crate) struct ConfigBody<'a> {
    cluster: String,
    /// The number of the last change, which is also the `ETag`.
    change: u64,
    hash: String,
    epoch: u64,
    members: Vec<MemberBody<'a>>,
    zones: Vec<ZoneBody<'a>>,
    members_min: u8,
    leader_location: &'a str,
}

/// A member of the cluster.
#[derive(JsonSchema, Serialize)]
pub(crate) struct MemberBody<'a> {
    id: u64,
    peer: &'a str,
    client: &'a str,
    http: &'a str,
    location: &'a str,
    role: &'static str,
    /// The planned change of this member, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<NextBody>,
    /// The member is drained, and takes no clients.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    drains: bool,
}

/// The change of a member that takes effect when the cluster is ready for it.
#[derive(JsonSchema, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NextBody {
    Become(&'static str),
    Leave {},
    MakeRoomFor(u64),
    Ask(&'static str),
}

/// A zone with its limits.
#[derive(JsonSchema, Serialize)]
pub(crate) struct ZoneBody<'a> {
    id: u32,
    name: &'a str,
    #[serde(flatten)]
    quota: QuotaBody,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<NonZeroU32>,
    used: UsedBody,
}

/// How much of its quota a zone uses. A lock counts once for each of its holders and waiters.
#[derive(JsonSchema, Serialize)]
pub(crate) struct UsedBody {
    locks: u64,
    tickets: u64,
    sessions: u64,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct QuotaBody {
    locks: Option<u64>,
    tickets: Option<u64>,
    sessions: Option<u64>,
}

/// The members of the cluster, and the open invitations.
#[derive(JsonSchema, Serialize)]
pub(crate) struct MembersBody<'a> {
    epoch: u64,
    members: Vec<MemberBody<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    leaving: Vec<MemberBody<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    invitations: Vec<InviteBody>,
}

/// An open invitation.
#[derive(JsonSchema, Serialize)]
pub(crate) struct InviteBody {
    secret_hash: String,
    role: &'static str,
    approve: bool,
    remaining_ms: u64,
}

/// The latest changes, the newest first.
#[derive(JsonSchema, Serialize)]
pub(crate) struct HistoryBody<'a> {
    changes: Vec<PastBody<'a>>,
}

/// A change in the history.
#[derive(JsonSchema, Serialize)]
pub(crate) struct PastBody<'a> {
    change: u64,
    hash: String,
    age_ms: u64,
    by: &'a str,
    what: ChangeBody<'a>,
}

/// A change of the configuration.
#[derive(JsonSchema, Serialize)]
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
    RemoveUser {
        user: &'a str,
    },
}

impl<'a> MemberBody<'a> {
    fn of(member: &'a Member) -> Self {
        Self {
            id: member.node.get(),
            peer: &member.peer,
            client: &member.client,
            http: &member.http,
            location: &member.location,
            role: role(member.role),
            next: member.next.map(NextBody::of),
            drains: false,
        }
    }

    fn all(shared: &'a Shared) -> Vec<Self> {
        let member = |member: &'a Member| Self {
            drains: shared.drains(member.node),
            ..Self::of(member)
        };
        shared.members().iter().map(member).collect()
    }
}

impl NextBody {
    const fn of(next: PlannedRole) -> Self {
        match next {
            PlannedRole::Become(wanted) => Self::Become(role(wanted)),
            PlannedRole::Leave => Self::Leave {},
            PlannedRole::MakeRoomFor(node) => Self::MakeRoomFor(node.get()),
            PlannedRole::Ask(wanted) => Self::Ask(role(wanted)),
        }
    }
}

/// The name of a role.
pub(crate) const fn role(role: Role) -> &'static str {
    match role {
        Role::Voter => "voter",
        Role::QuorumOnly => "quorum-only",
        Role::Observer => "observer",
    }
}

impl QuotaBody {
    const fn of(quota: Quota) -> Self {
        Self {
            locks: quota.locks,
            tickets: quota.tickets,
            sessions: quota.sessions,
        }
    }
}

impl<'a> PastBody<'a> {
    fn of(shared: &'a Shared, past: &'a AppliedChange, now: ClusterTime) -> Self {
        Self {
            change: past.mark.change.get(),
            hash: hash(past.mark),
            age_ms: millis(now.since(past.stamp)),
            by: &past.by,
            what: ChangeBody::of(shared, &past.change),
        }
    }
}

impl<'a> ChangeBody<'a> {
    fn of(shared: &'a Shared, change: &'a Change) -> Self {
        match change {
            Change::Member(member) => Self::Member(MemberBody::of(member)),
            Change::Zone { name, quota } => Self::Zone {
                name,
                quota: QuotaBody::of(*quota),
            },
            Change::Policy(policy) => Self::Policy {
                members_min: policy.members_min,
                leader_location: &policy.leader_location,
            },
            Change::Add(member) => Self::Add(MemberBody::of(member)),
            Change::Role { node, role: wanted } => Self::Role {
                id: node.get(),
                role: role(*wanted),
            },
            Change::Remove { node } => Self::Remove { id: node.get() },
            Change::Replace { old, new } => Self::Replace {
                id: old.get(),
                by: MemberBody::of(new),
            },
            Change::Invite {
                secret_hash: _,
                role: wanted,
                approve,
                ttl_ms,
            } => Self::Invite {
                role: role(*wanted),
                approve: *approve,
                ttl_ms: *ttl_ms,
            },
            Change::Uninvite { secret_hash: _ } => Self::Uninvite {},
            Change::Join {
                secret_hash: _,
                member,
            } => Self::Join(MemberBody::of(member)),
            Change::Approve { node } => Self::Approve { id: node.get() },
            Change::Epoch(next) => Self::Epoch {
                epoch: next.epoch().get(),
                voters: next.seats().iter().map(|seat| seat.node.get()).collect(),
            },
            Change::Drain { node, drains } => Self::Drain {
                id: node.get(),
                drains: *drains,
            },
            Change::Access { name, access } => Self::ZoneState {
                name,
                state: access.name(),
            },
            Change::Rate { name, rate } => Self::ZoneRate { name, rate: *rate },
            Change::Enforce(enforcement) => Self::Rights(enforcement.name()),
            Change::ApiKey {
                user,
                hash: _,
                ttl_ms,
                is_only: _,
                right,
            } => Self::ApiKey {
                user,
                ttl_ms: *ttl_ms,
                allow: right.as_ref().map(|right| RightBody::of(shared, right)),
            },
            Change::Allow(rule) => Self::Allow(RuleBody::of(shared, rule)),
            Change::Disallow(rule) => Self::Disallow(RuleBody::of(shared, rule)),
            Change::RemoveUser(user) => Self::RemoveUser { user },
        }
    }
}

/// The configuration as a document.
fn config(shared: &Shared, used: &[Used], slot: Slot) -> Response {
    let zones = shared.zones().iter().zip(used);
    let zones = zones.map(|((id, zone), used)| {
        let access = shared.access(*id);
        ZoneBody {
            id: id.get(),
            name: &zone.name,
            quota: QuotaBody::of(zone.quota),
            state: (access != Access::Open).then(|| access.name()),
            rate: shared.rate(*id),
            used: UsedBody {
                locks: used.locks,
                tickets: used.tickets,
                sessions: used.sessions,
            },
        }
    });
    let mark = shared.mark();
    let body = ConfigBody {
        cluster: shared.cluster().to_string(),
        change: mark.change.get(),
        hash: hash(mark),
        epoch: shared.epoch().get(),
        members: MemberBody::all(shared),
        zones: zones.collect(),
        members_min: shared.policy().members_min,
        leader_location: &shared.policy().leader_location,
    };
    marked(mark, slot, &body)
}

pub(crate) async fn show(context: Context, fields: Box<Inspect>) -> Answered {
    let is_stale = fields.stale.unwrap_or_default();
    match context.read(Query::Config.ask(is_stale)).await? {
        Reply::Config {
            shared, slot, used, ..
        } => Ok(labelled(config(&shared, &used, slot), is_stale)),
        reply => Err(unexpected(reply)),
    }
}

pub(crate) async fn show_members(context: Context, fields: Box<Inspect>) -> Answered {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, now) = context.look_at_config(is_stale).await?;
    let invites = shared.invites().iter().filter(|it| it.until > now);
    let invite = |invite: &Invite| InviteBody {
        secret_hash: to_hex(&invite.secret_hash),
        role: role(invite.role),
        approve: invite.approve,
        remaining_ms: millis(invite.until.since(now)),
    };
    let body = MembersBody {
        epoch: shared.epoch().get(),
        members: MemberBody::all(&shared),
        leaving: shared.leaving().iter().map(MemberBody::of).collect(),
        invitations: invites.map(invite).collect(),
    };
    Ok(labelled(marked(shared.mark(), slot, &body), is_stale))
}

pub(crate) async fn show_history(context: Context, fields: Box<Inspect>) -> Answered {
    let is_stale = fields.stale.unwrap_or_default();
    let (shared, slot, now) = context.look_at_config(is_stale).await?;
    let changes = shared.history().rev();
    let changes = changes.map(|past| PastBody::of(&shared, past, now));
    let changes = changes.collect();
    let history = marked(shared.mark(), slot, &HistoryBody { changes });
    Ok(labelled(history, is_stale))
}

/// A member that has no TLS yet, while others have. Its clients need no API key. In a cluster on one
/// machine no member has TLS, which is meant so.
fn open_member(shared: &Shared) -> Option<&Member> {
    let is_open = |member: &&Member| {
        let address = Address::meant(&member.http);
        let is_local =
            |at: Address| at.host() == "localhost" || at.ip().is_some_and(|ip| ip.is_loopback());
        address.is_ok_and(is_local)
    };
    let members = || shared.members().iter();
    let open = members().find(is_open);
    open.filter(|_| !members().all(|member| is_open(&member)))
}

/// Changes the settings for the whole cluster.
pub(crate) async fn change_policy(context: Context, fields: Box<Policy>) -> Answered {
    let Policy {
        members_min,
        leader_location,
        rights,
        by,
    } = *fields;
    if rights.is_some() {
        is_alone(
            "rights",
            &[members_min.is_some(), leader_location.is_some()],
        )?;
    }
    let change = |shared: &Shared| {
        if let Some(enforcement) = rights {
            let open = open_member(shared).filter(|_| enforcement == Enforcement::On);
            return match open {
                None => Ok(Change::Enforce(enforcement)),
                Some(open) => Err(Problem::bad_value(
                    "rights",
                    format!(
                        "every program on the machine of server {} may do everything: first move that server to an \
                         address that other machines reach",
                        open.node
                    ),
                )),
            };
        }
        let mut policy = shared.policy().clone();
        policy.members_min = members_min.unwrap_or(policy.members_min);
        policy.leader_location = leader_location.unwrap_or(policy.leader_location);
        Ok(Change::Policy(policy))
    };
    context.configure(by, change).await
}
