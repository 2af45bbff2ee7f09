//! The refusal for a client without the right. It names the user, the operation, and the command
//! that gives the right, or else the zones that the user may have meant.

use crate::base::ids::ZoneId;
use crate::config::{Rights, Verb, delegating_service_of, grant_command_hint};
use crate::protocol::key::{Key, KeyKind, format_pattern};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

/// The advice names all locks where this server cannot tell which ones the user needs.
const NARROWER_RIGHT_HINT: &str = " (a right for fewer locks than `*` may be enough)";
/// The most zones that one refusal suggests.
const LIKELY_ZONES_MAX: usize = 8;

/// A user without the right for a request.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub struct Forbidden {
    /// The user.
    pub user: String,
    /// The verb of a rule that would allow it.
    pub verb: Verb,
    /// What the request was about.
    pub target: DeniedTarget,
    /// The name of the zone.
    pub zone: String,
    /// The zones that the user may have meant instead. A right in [`Self::zone`] would then lead to a
    /// lock of the same name, which excludes no holder in them.
    pub likely_zones: Vec<String>,
}

impl Forbidden {
    /// Adds the zones in which the user may do the same, or has all its rights with this verb. Only
    /// `default` is in doubt, because a client reaches no other zone without naming it.
    #[must_use]
    pub fn with_likely_zones<'a>(
        mut self,
        rights: &Rights,
        here: Option<ZoneId>,
        name_of: impl Fn(ZoneId) -> Option<&'a String>,
    ) -> Self {
        let lock = match &self.target {
            _ if self.zone != "default" => return self,
            DeniedTarget::Lock(key) => Some(key),
            DeniedTarget::AnyLock => None,
            DeniedTarget::OtherLock
            | DeniedTarget::Cluster
            | DeniedTarget::LetIn
            | DeniedTarget::Users => return self,
        };
        let permitted_here = rights.permitted_locks(&self.user, self.verb, here);
        let names: BTreeSet<&String> = rights
            .rights_of(&self.user)
            .filter(|right| right.verb.implies(self.verb) && right.zone != here)
            .filter(|right| {
                permitted_here.is_empty()
                    || lock.is_some_and(|key| right.locks.contains(key.as_bytes()))
            })
            .filter_map(|right| name_of(right.zone?))
            .collect();
        self.likely_zones = names.into_iter().take(LIKELY_ZONES_MAX).cloned().collect();
        self
    }
}

/// What a request without the right was about.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum DeniedTarget {
    /// A lock.
    Lock(Key),
    /// Any locks on which the user has a right, but there are none.
    AnyLock,
    /// A lock of the same claim or session that the user may not see.
    OtherLock,
    /// What all zones share.
    Cluster,
    /// A server that asks to become a member.
    LetIn,
    /// Users and their permissions, for a client that has signed in.
    Users,
}

impl fmt::Display for Forbidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = &self.user;
        let verb = &self.verb;
        let zone = self.zone.as_str();
        let name = verb.name();
        // A right without limits for users of a service would lift those of the service.
        let is_served = *verb == Verb::Lock && delegating_service_of(user) != user;
        let limit = if is_served { " --max-locks N" } else { "" };
        let may_not = |detail: &str| format!("may not {name} {detail} in zone {zone}");
        let any_locks = format!("{name} *");
        let (problem, right, zone) = match &self.target {
            DeniedTarget::Lock(key) => {
                let lock = format_pattern(&key.narrowest_pattern());
                let problem = match key.kind() == KeyKind::Workers && *verb == Verb::Lock {
                    true => format!(
                        "may not take items from queue {} in zone {zone}",
                        key.queue()
                    ),
                    false if key.path_prefix().is_some() => {
                        format!("may not change the taints of {lock} in zone {zone}")
                    }
                    false => may_not(&key.to_string()),
                };
                (problem, format!("{name} {lock}"), zone)
            }
            DeniedTarget::AnyLock => (may_not("any lock") + NARROWER_RIGHT_HINT, any_locks, zone),
            DeniedTarget::OtherLock => {
                let detail = "all locks of this claim or session";
                (may_not(detail) + NARROWER_RIGHT_HINT, any_locks, zone)
            }
            DeniedTarget::Cluster if *verb == Verb::Admin => {
                ("is not an admin".into(), "admin".into(), "default")
            }
            DeniedTarget::Cluster if *verb == Verb::Backup => {
                ("may not save backups".into(), "backup".into(), "default")
            }
            DeniedTarget::Cluster => {
                let problem = format!("may not {name} what all zones share");
                (problem, format!("{name} *"), "*")
            }
            DeniedTarget::Users => {
                return write!(
                    f,
                    "user {user} has signed in, and so may not change users, keys or permissions: use an admin's API key, or --root"
                );
            }
            DeniedTarget::LetIn => {
                let detail = "only an operator with the token key can admit servers";
                return write!(
                    f,
                    "user {user} may not do this: {detail}; add --root with a server's data directory"
                );
            }
        };
        if !self.likely_zones.is_empty() {
            let problem = problem.trim_end_matches(NARROWER_RIGHT_HINT);
            let likely = self.likely_zones.join(", zone ");
            return write!(
                f,
                "user {user} {problem}, but has permissions in zone {likely}; each zone has its own locks, so name the zone with --zone, TENURE_ZONE or /v1/zones/NAME, or ask an admin which one to use"
            );
        }
        let allow = format!("{}{limit}", grant_command_hint(user, &right, zone));
        write!(f, "user {user} {problem}; an admin can allow it: {allow}")
    }
}
