//! Checks that a configuration or a change is possible, wherever it comes from.

use super::rights::check_user_name;
use super::shared::{check_location, check_member_texts, check_zone_name};
use super::{Change, Right, SharedConfig};
use crate::base::ids::{ChangeId, NodeId};
use crate::base::limits::{
    API_KEY_MS_MAX, CONFIG_HISTORY_MAX, HOLDER_BYTES_MAX, INVITE_MS_MAX, INVITES_MAX, MEMBERS_MAX,
    ZONES_MAX,
};
use alloc::collections::BTreeSet;

impl SharedConfig {
    /// `zone_count` is the number of zones that were listed, including repeated ones.
    pub(super) fn validate(&self, zone_count: usize) -> Result<(), &'static str> {
        if self.zones.len() != zone_count || zone_count > ZONES_MAX {
            return Err("a zone is listed twice, or there are too many");
        }
        let names = self.zones.values().map(|zone| zone.name.as_str());
        names.clone().try_for_each(check_zone_name)?;
        let names: BTreeSet<&str> = names.collect();
        if names.len() != zone_count {
            return Err("two zones have one name");
        }
        check_location(&self.policy.leader_location)?;
        self.retention.check()?;
        self.election_timeout.check()?;
        let is_member = |node: &NodeId| self.member(*node).is_some();
        if !self.draining.iter().all(is_member) {
            return Err("a server that is not a member is listed as draining");
        }
        let mut limited_zones = self.restricted.keys().chain(self.rates.keys());
        if !limited_zones.all(|zone| self.zones.contains_key(zone)) {
            return Err("a zone that does not exist has a state or rate");
        }
        self.rights.check(|zone| self.zones.contains_key(&zone))?;
        self.directory
            .check(|zone| self.zones.contains_key(&zone))?;
        let highest = self.members.last().map(|member| member.node);
        if highest > Some(self.max_node_id) {
            return Err("a member's id is higher than the last one that was used");
        }
        if self.invites.len() > INVITES_MAX || self.used_invites.len() > MEMBERS_MAX {
            return Err("there are too many invitations");
        }
        if self.leaving.len() > MEMBERS_MAX {
            return Err("too many members are leaving");
        }
        self.leaving.iter().try_for_each(check_member_texts)?;
        self.membership()
            .check()
            .map_err(|_| "no member can lead")?;
        if self.history.len() > CONFIG_HISTORY_MAX {
            return Err("the history is too long");
        }
        let mut before = ChangeId::new(0);
        for past in &self.history {
            if past.config_version.change <= before {
                return Err("the history is not sorted");
            }
            before = past.config_version.change;
            check_author_length(&past.by)?;
            let is_stop_sign = matches!(past.change, Change::Epoch(_));
            if !is_stop_sign {
                past.change.check()?;
            }
        }
        Ok(())
    }
}

/// The name of a change's author has the same length limit as that of a holder.
fn check_author_length(by: &str) -> Result<(), &'static str> {
    if by.len() > HOLDER_BYTES_MAX {
        return Err("the author's name is too long");
    }
    if by.contains(char::is_control) {
        return Err("the author's name must be one line of text");
    }
    Ok(())
}

impl Change {
    /// Checks the limits that can be checked without a configuration. Returns what is wrong.
    pub fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Member(member)
            | Self::Add(member)
            | Self::Replace { new: member, .. }
            | Self::Join { member, .. } => check_member_texts(member),
            Self::Zone { name, .. } | Self::RemoveZone(name, _) => check_zone_name(name),
            Self::Policy(policy) => check_location(&policy.leader_location),
            Self::Invite { ttl_ms, .. } if *ttl_ms > INVITE_MS_MAX => {
                Err("an invitation can last for at most a week")
            }
            Self::ApiKey { ttl_ms, .. } | Self::SetApiKey { ttl_ms, .. }
                if *ttl_ms > API_KEY_MS_MAX =>
            {
                Err("an API key can last for at most ten years")
            }
            Self::ApiKey { user, .. } | Self::SetApiKey { user, .. }
                if user.starts_with("cert:") =>
            {
                Err(
                    "users whose names begin with cert: authenticate by a certificate, and need no API key",
                )
            }
            Self::ApiKey { user, right, .. } => {
                check_user_name(user)?;
                right.as_ref().map_or(Ok(()), Right::check)
            }
            Self::SetApiKey { user, .. } | Self::RemoveApiKey { user, .. } => check_user_name(user),
            Self::Allow(rule) | Self::AllowSignIns(rule) | Self::Disallow(rule) => rule.check(),
            Self::SignOut(record) => record.check(),
            Self::Trust(rule) => rule.check(),
            Self::Retention(retention) => retention.check(),
            Self::ElectionTimeout(timeout) => timeout.check(),
            Self::Group(change) => change.check(),
            Self::Role { .. }
            | Self::Remove { .. }
            | Self::Invite { .. }
            | Self::Uninvite { .. }
            | Self::Approve { .. }
            | Self::Drain { .. }
            | Self::Access { .. }
            | Self::Rate { .. }
            | Self::Enforce(_)
            | Self::Tunnel(_)
            | Self::Untrust(_)
            | Self::RemoveUser(_) => Ok(()), // the log refuses unknown names
            Self::Epoch(_) => Err("only a stop-sign can begin an epoch"),
        }
    }

    /// Like [`Self::check`], but also checks the name of the author.
    pub fn check_from(&self, by: &str) -> Result<(), &'static str> {
        check_author_length(by)?;
        self.check()
    }
}
