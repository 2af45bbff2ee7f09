//! Every kind of change of the configuration, and what it means for waiting claims.

use super::access::{KEY_USERS, PATTERNS, Permission, SIGN_IN_USER, Settings, USERS, account_of};
use super::oracle::{Lab, Wanted};
use core::num::NonZeroU32;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, NodeId, ZoneId};
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::{
    Access, Change, ClaimCondition, ElectionTimeout, Enforcement, GroupChange, KeyHash, Member,
    Policy, Quota, Retention, Right, Role, Rule, SharedConfig, TrustRule, TrustRuleId, UserQuota,
};
use tenure_core::protocol::key::parse_pattern;

/// The number of changes that `Edit::Other` chooses from.
pub(super) const OTHER_CHANGES: usize = 19;

/// What an admin does. A `usize` selects among the present permissions, or among `KEY_USERS`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Edit {
    Allow(Permission),
    Disallow(usize),
    Enforce(Enforcement),
    AddKey {
        user: usize,
        is_only: bool,
    },
    ExtendKey(usize),
    RemoveKey(usize),
    RemoveUser(&'static str),
    Trust,
    Untrust,
    SignOut,
    Access(Access),
    ZoneQuota(Option<u64>),
    /// One that must not affect any claim, except that the claims of a drained server lose their clients.
    Other {
        kind: usize,
        choice: u8,
    },
}

/// The name of each variant that the steps must reach. A new one needs an `Edit`, and an entry in `CHANGE_NAMES`.
pub(super) const fn name_of(change: &Change) -> Option<&'static str> {
    Some(match change {
        Change::Member(_) => "member",
        Change::Zone { .. } => "zone",
        Change::Policy(_) => "policy",
        Change::Add(_) => "add",
        Change::Role { .. } => "role",
        Change::Remove { .. } => "remove",
        Change::Replace { .. } => "replace",
        Change::Invite { .. } => "invite",
        Change::Uninvite { .. } => "uninvite",
        Change::Join { .. } => "join",
        Change::Approve { .. } => "approve",
        Change::Drain { .. } => "drain",
        Change::Access { .. } => "access",
        Change::Rate { .. } => "rate",
        Change::Enforce(_) => "enforce",
        Change::ApiKey { .. } => "api-key",
        Change::Allow(_) => "allow",
        Change::Disallow(_) => "disallow",
        Change::RemoveUser(_) => "remove-user",
        Change::Retention(_) => "retention",
        Change::Group(_) => "group",
        Change::RemoveZone(..) => "remove-zone",
        Change::ElectionTimeout(_) => "election-timeout",
        Change::Tunnel(_) => "tunnel",
        Change::SetApiKey { .. } => "set-api-key",
        Change::RemoveApiKey { .. } => "remove-api-key",
        Change::Trust(_) => "trust",
        Change::Untrust(_) => "untrust",
        Change::AllowSignIns(_) => "allow-sign-ins",
        Change::SignOut(_) => "sign-out",
        Change::Epoch(_) => return None, // a stop-sign is no command
    })
}

pub(super) const CHANGE_NAMES: &str = "member zone policy add role remove replace invite uninvite join approve drain access rate \
    enforce api-key allow disallow remove-user retention group remove-zone election-timeout tunnel set-api-key remove-api-key trust untrust \
    allow-sign-ins sign-out";

fn rule_of(permission: Permission) -> Rule {
    let quota = UserQuota {
        locks: permission.max_locks.and_then(NonZeroU32::new),
        rate: None,
    };
    Rule {
        user: permission.user_text().into(),
        right: Right {
            verb: permission.verb,
            locks: parse_pattern(PATTERNS[permission.locks].0).unwrap(),
            zone: permission.names_zone.then(ZoneId::default),
            quota,
        },
    }
}

fn trust_rule(id: TrustRuleId) -> TrustRule {
    TrustRule {
        id,
        user: SIGN_IN_USER.into(),
        issuer: "https://login.example".into(),
        audience: "locks".into(),
        claims: [ClaimCondition::parse("groups=qa").unwrap()].into(),
        name_claim: "sub".into(),
        key_ttl_ms: TrustRule::DEFAULT_KEY_TTL_MS,
        ..TrustRule::default()
    }
}

impl Edit {
    /// `None` if it refers to something that does not exist.
    pub(super) fn to_change(self, lab: &Lab, config: &SharedConfig) -> Option<Change> {
        let serial = u32::try_from(config.version().change.get()).unwrap();
        let key_of = |user: usize| {
            config
                .rights()
                .keys()
                .iter()
                .find(|key| key.user == KEY_USERS[user])
        };
        let name = "default".to_owned();
        Some(match self {
            Self::Allow(permission) if permission.covers_sign_ins => {
                Change::AllowSignIns(rule_of(permission))
            }
            Self::Allow(permission) => Change::Allow(rule_of(permission)),
            Self::Disallow(nth) => {
                Change::Disallow(rule_of(*lab.settings.permissions.iter().cycle().nth(nth)?))
            }
            Self::Enforce(enforcement) => Change::Enforce(enforcement),
            Self::AddKey { user, is_only } => Change::ApiKey {
                user: KEY_USERS[user].into(),
                hash: KeyHash::of(serial.to_string()),
                ttl_ms: LEASE_MS_MAX,
                is_only,
                right: None,
            },
            Self::ExtendKey(user) => Change::SetApiKey {
                user: KEY_USERS[user].into(),
                hash: key_of(user)?.hash,
                ttl_ms: LEASE_MS_MAX,
            },
            Self::RemoveKey(user) => Change::RemoveApiKey {
                user: KEY_USERS[user].into(),
                hash: key_of(user)?.hash,
            },
            Self::RemoveUser(user) => Change::RemoveUser(user.into()),
            Self::Trust => {
                let id = lab
                    .settings
                    .trust_rule
                    .unwrap_or(TrustRuleId(serial.to_le_bytes()));
                Change::Trust(Box::new(trust_rule(id)))
            }
            Self::Untrust => Change::Untrust(lab.settings.trust_rule?),
            Self::SignOut => {
                let record = config
                    .rights()
                    .plan_sign_out("kim", TimeOfDay::from_millis(serial.into()));
                Change::SignOut(Box::new(record.ok()?))
            }
            Self::Access(access) => Change::Access { name, access },
            Self::ZoneQuota(locks) => Change::Zone {
                name,
                quota: Quota {
                    locks,
                    ..Quota::default()
                },
            },
            Self::Other { kind, choice } if kind < 10 => member_change(kind, choice, config),
            Self::Other { kind, choice } => setting_change(kind, choice),
        })
    }

    /// Follows a change that was made. `config` is its result.
    pub(super) fn apply_to(self, lab: &mut Lab, config: &SharedConfig, level: Level) {
        let before = lab.settings.clone();
        let settings = &mut lab.settings;
        let rights = config.rights();
        settings.key_users = KEY_USERS
            .into_iter()
            .filter(|user| rights.keys().iter().any(|key| key.user == *user))
            .collect();
        settings.trust_rule = rights.trust_rules().first().map(|rule| rule.id);
        match self {
            Self::Allow(new) => match settings
                .permissions
                .iter_mut()
                .find(|old| old.without_quota() == new.without_quota())
            {
                Some(old) => {
                    *old = Permission {
                        covers_sign_ins: old.covers_sign_ins || new.covers_sign_ins,
                        ..new
                    }
                }
                None => settings.permissions.push(new),
            },
            Self::Disallow(nth) => {
                settings.permissions.remove(nth % before.permissions.len());
            }
            Self::Enforce(enforcement) => settings.enforcement = enforcement,
            Self::RemoveUser(user) => settings
                .permissions
                .retain(|rule| account_of(rule.user_text()) != user),
            Self::Access(access) => settings.access = access,
            Self::ZoneQuota(locks) => settings.has_zone_quota = locks.is_some(),
            Self::AddKey { .. }
            | Self::ExtendKey(_)
            | Self::RemoveKey(_)
            | Self::Trust
            | Self::Untrust
            | Self::SignOut
            | Self::Other { .. } => {}
        }
        self.mark_ending_claims(lab, &before, level);
        mark_resuming_bookings(lab, &before, level);
    }

    fn mark_ending_claims(self, lab: &mut Lab, before: &Settings, level: Level) {
        let settings = &lab.settings;
        let is_signed_out =
            |user| matches!(self, Self::SignOut) && account_of(user) == SIGN_IN_USER;
        let is_locked_out = |user| before.authenticates(user) && !settings.authenticates(user);
        for claim in &mut lab.claims {
            let loses_booking = claim.is_booking && is_locked_out(claim.user);
            claim.must_end |=
                is_signed_out(claim.user) || loses_booking && !matches!(self, Self::RemoveKey(_));
            claim.may_end |= is_signed_out(claim.user)
                || loses_booking
                || !claim.is_surely_permitted(settings)
                || lab.removed_at_level_6.contains(claim.user)
                    && (claim.is_booking || account_of(claim.user) == SIGN_IN_USER);
        }
        if level < Level::VERSION_0_6 {
            let users = USERS.into_iter();
            lab.removed_at_level_6
                .extend(users.filter(|user| is_signed_out(user) || is_locked_out(user)));
        }
    }
}

fn mark_resuming_bookings(lab: &mut Lab, before: &Settings, level: Level) {
    let has_thawed = before.access == Access::Frozen && lab.settings.access != Access::Frozen;
    if has_thawed && level < Level::VERSION_0_6 {
        let claims = lab.claims.iter();
        let bookings =
            claims.filter(|claim| claim.is_booking && matches!(claim.wanted, Wanted::Named(_)));
        lab.resuming_at_level_6
            .extend(bookings.map(|claim| claim.ticket));
    }
}

fn member_change(kind: usize, choice: u8, config: &SharedConfig) -> Change {
    let members = config.members();
    let newest = members.last().unwrap().node;
    // The claims come through the first server, which stays a voter.
    let other = members[1..]
        .iter()
        .cycle()
        .nth(choice.into())
        .unwrap_or(&members[0]);
    let number = config.version().change.get() + 10;
    let new = Member {
        node: NodeId::new(number),
        peer: format!("10.0.1.1:{number}"),
        ..Member::default()
    };
    let secret_hash = [1; 32];
    let role = [Role::Voter, Role::Observer][usize::from(choice % 2)];
    match kind {
        0 => Change::Member(Member {
            location: format!("rack-{choice}"),
            ..other.clone()
        }),
        1 => Change::Add(new),
        2 => Change::Role {
            node: other.node,
            role,
        },
        3 => Change::Remove { node: other.node },
        4 => Change::Replace {
            old: other.node,
            new,
        },
        5 => Change::Invite {
            secret_hash,
            role,
            approve: true,
            ttl_ms: 24 * 3_600_000,
        },
        6 => Change::Uninvite { secret_hash },
        7 => Change::Join {
            secret_hash,
            member: new,
        },
        8 => Change::Approve { node: newest },
        _ => Change::Drain {
            node: NodeId::new(1),
            drains: choice == 0,
        },
    }
}

fn setting_change(kind: usize, choice: u8) -> Change {
    let name = "spare".to_owned();
    match kind {
        10 => Change::Zone {
            name,
            quota: Quota::default(),
        },
        11 => Change::Access {
            name,
            access: Access::Draining,
        },
        12 => Change::RemoveZone(name, Fence::new(1 << 40)),
        13 => Change::Policy(Policy {
            members_min: choice % 2,
            leader_location: String::new(),
        }),
        14 => Change::Rate {
            name: "default".into(),
            rate: NonZeroU32::new(choice.into()),
        },
        15 => Change::Retention(Retention {
            age_ms: u64::from(choice) * 3_600_000,
            ..Retention::default()
        }),
        16 => Change::ElectionTimeout(
            ElectionTimeout::from_ms(500 + 100 * u64::from(choice)).unwrap(),
        ),
        17 => Change::Tunnel(choice.is_multiple_of(2)),
        _ => Change::Group(GroupChange::Invite {
            name: format!("group-{choice}"),
            secret_hash: [2 + choice; 32],
            count: 1,
            ttl_ms: 3_600_000,
        }),
    }
}
