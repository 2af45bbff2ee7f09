//! Describes a change of the configuration in one line, for the history on disk.

use super::Change;
use alloc::format;
use alloc::string::String;

const AGE_UNITS: [(u64, &str); 5] = [
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "min"),
    (1000, "s"),
    (1, "ms"),
];
const SIZE_UNITS: [(u64, &str); 3] = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1, "B")];

/// A number in the first of `units` that states it exactly.
fn in_largest_unit(number: u64, units: &[(u64, &str)]) -> String {
    let exact = units
        .iter()
        .find(|(scale, _)| number.is_multiple_of(*scale));
    exact.map_or_else(String::new, |(scale, unit)| {
        format!("{}{unit}", number / scale)
    })
}

impl Change {
    /// The kind of the change, and its subject. It has no secret, and no hash of one.
    pub(crate) fn summary(&self) -> String {
        match self {
            Self::Member(member) => format!("change member {}", member.node),
            Self::Zone { name, .. } => format!("set zone {name}"),
            Self::RemoveZone(name, _) => format!("remove zone {name}"),
            Self::Policy(policy) => format!(
                "set members_min={} leader_location={}",
                policy.members_min, policy.leader_location
            ),
            Self::Add(member) => format!("add member {}", member.node),
            Self::Role { node, .. } => format!("change the role of member {node}"),
            Self::Remove { node } => format!("remove member {node}"),
            Self::Replace { old, new } => format!("replace member {old} by {}", new.node),
            Self::Invite { .. } => "invite a server".into(),
            Self::Uninvite { .. } => "withdraw an invitation".into(),
            Self::Join { member, .. } => format!("member {} joins", member.node),
            Self::Approve { node } => format!("approve member {node}"),
            Self::Epoch(next) => format!("begin epoch {}", next.epoch()),
            Self::Drain { node, drains: true } => format!("drain member {node}"),
            Self::Drain { node, .. } => format!("undrain member {node}"),
            Self::Access { name, access } => format!("set zone {name}: {}", access.name()),
            Self::Rate { name, .. } => format!("set the rate of zone {name}"),
            Self::Enforce(enforcement) => format!("set rights={}", enforcement.name()),
            Self::ApiKey { user, .. } => format!("add an API key of user {user}"),
            Self::SetApiKey { user, .. } => format!("add or extend an API key of user {user}"),
            Self::RemoveApiKey { user, .. } => format!("remove an API key of user {user}"),
            Self::Trust(rule) => format!("set trust rule {} of user {}", rule.id, rule.user),
            Self::Untrust(id) => format!("remove trust rule {id}"),
            Self::SignOut(record) => format!("sign out {}", record.name()),
            Self::Allow(rule) | Self::AllowSignIns(rule) => {
                format!("give user {} a permission", rule.user)
            }
            Self::Disallow(rule) => format!("remove a permission of user {}", rule.user),
            Self::RemoveUser(user) => format!("remove user {user}"),
            Self::Tunnel(is_on) => format!("set tunnel={}", if *is_on { "on" } else { "off" }),
            Self::ElectionTimeout(timeout) => format!(
                "set election_timeout={}",
                in_largest_unit(timeout.as_ms(), &AGE_UNITS)
            ),
            Self::Group(change) => change.summary(),
            Self::Retention(retention) => format!(
                "set history_age={} history_size={}",
                in_largest_unit(retention.age_ms, &AGE_UNITS),
                in_largest_unit(retention.bytes, &SIZE_UNITS)
            ),
        }
    }
}
