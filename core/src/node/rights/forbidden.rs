//! The refusal for a client without the right. It names the user, the operation, and the command
//! that gives the right.

use crate::config::{Locks, Verb, command, service_of};
use crate::machine::key::{Key, locks_text};
use alloc::format;
use alloc::string::String;
use core::fmt;

/// A user without the right for a request.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub struct Forbidden {
    /// The user.
    pub user: String,
    /// The verb of a rule that would allow it.
    pub verb: Verb,
    /// What the request was about.
    pub wish: DeniedTarget,
    /// The name of the zone.
    pub zone: String,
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
}

impl fmt::Display for Forbidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            user, verb, zone, ..
        } = self;
        let name = verb.name();
        // A right without limits for users of a service would lift those of the service.
        let is_served = *verb == Verb::Lock && service_of(user) != user;
        let limit = if is_served { " --max-locks N" } else { "" };
        let allow = |right: &str, zone| format!("{}{limit}", command(user, right, zone));
        match &self.wish {
            DeniedTarget::Lock(key) => {
                // In a right, a `*` outside of quotes would stand for many locks.
                let lock = locks_text(&Locks::One(key.as_bytes().into()));
                let allow = allow(&format!("{name} {lock}"), zone);
                write!(
                    f,
                    "user {user} may not {name} {key} in zone {zone}; an admin can allow it: {allow}"
                )
            }
            DeniedTarget::AnyLock => {
                let allow = allow(&format!("{name} LOCKS"), zone);
                write!(
                    f,
                    "user {user} may not {name} any lock in zone {zone}; an admin can allow it: {allow}"
                )
            }
            DeniedTarget::OtherLock => {
                let allow = allow(&format!("{name} LOCKS"), zone);
                write!(
                    f,
                    "user {user} may not {name} all locks of this claim or session in zone {zone}; an admin can allow it: \
                     {allow}"
                )
            }
            DeniedTarget::Cluster if *verb == Verb::Admin => {
                let allow = allow("admin", "default");
                write!(
                    f,
                    "user {user} is not an admin; an admin can allow it: {allow}"
                )
            }
            DeniedTarget::Cluster => {
                let allow = allow(&format!("{name} *"), "*");
                write!(
                    f,
                    "user {user} may not {name} what all zones share; an admin can allow it: {allow}"
                )
            }
            DeniedTarget::LetIn => {
                let what = "only an operator with the token key can admit servers";
                write!(
                    f,
                    "user {user} may not do this: {what}; add --root with a server's data directory"
                )
            }
        }
    }
}
