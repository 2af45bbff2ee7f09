//! The details of a refusal because a limit or a user's quota is reached.

use super::Blocker;
use crate::config::grant_command_hint;
use crate::protocol::key::{Key, LIMIT_NAME, reserved_pair_text};
use alloc::format;
use alloc::string::{String, ToString};

/// The limit that stops a claim.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LimitFull {
    /// The counter: the limit's name, and the values that it counts.
    pub counter: Key,
    /// The limit's maximum.
    pub max: u32,
    /// The permits in use.
    pub used: u64,
}

impl LimitFull {
    /// The name of the limit, or of the override as `LIMIT/OVERRIDE`.
    pub fn limit(&self) -> &str {
        reserved_pair_text(self.counter.as_bytes(), LIMIT_NAME)
    }

    /// The text of a refusal that names these holders.
    pub(super) fn describe(&self, holders: &[Blocker]) -> String {
        let Self { max, used, .. } = *self;
        let limit = self.limit();
        let values = self.counter.without_pair(LIMIT_NAME);
        let values = values.map(|key| key.to_string()).unwrap_or_default();
        // The permits of a rate have no holder.
        let may_be_rate = Blocker::first_return_ms(holders).is_some();
        let span = if may_be_rate { "" } else { " at once" };
        let allowed = format!("limit {limit} allows {max}{span} for {values}");
        if used == 0 && max > 0 {
            return format!("{allowed}; the claim asks for more permits");
        }
        format!("{allowed}; in use: {used}")
    }
}

/// A user that already has as many locks as allowed.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "user {user} may hold and wait for {max} locks at once in zone {zone}; an admin can allow more: {} --max-locks N",
    grant_command_hint(user, "lock LOCKS", zone)
)]
pub struct UserFull {
    /// The user.
    pub user: String,
    /// The name of the zone.
    pub zone: String,
    /// The most locks that the user may hold and wait for.
    pub max: u32,
}
