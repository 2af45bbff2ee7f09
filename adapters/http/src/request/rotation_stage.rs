//! The stages of a rotation of the token key, and the request that moves a server to the next one.

use tenure_core::node::Secrets;
use tenure_rt::sync::oneshot;

/// How far a server is in a rotation.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum RotationStage {
    /// It has only the old key.
    Unchanged,
    /// It also accepts the new key.
    Added,
    /// It signs with the new key, and accepts both.
    Swapped,
    /// It has only the new key.
    Dropped,
}

impl RotationStage {
    const ALL: [Self; 4] = [Self::Unchanged, Self::Added, Self::Swapped, Self::Dropped];

    /// The stage of a server that reports `key_ids`, in the rotation between the keys with the IDs `old` and
    /// `new`. None if it has another key.
    pub fn of(key_ids: &str, old: &str, new: &str) -> Option<Self> {
        match key_ids.split_once('+') {
            None if key_ids == new => Some(Self::Dropped),
            None if key_ids == old => Some(Self::Unchanged),
            Some(ids) if ids == (old, new) => Some(Self::Added),
            Some(ids) if ids == (new, old) => Some(Self::Swapped),
            Some(_) | None => None,
        }
    }

    /// Its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Added => "added",
            Self::Swapped => "swapped",
            Self::Dropped => "dropped",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|stage| stage.name().eq_ignore_ascii_case(name.trim()))
    }
}

/// Asks a server to go to a stage.
pub struct StageRequest {
    /// The stage. A server that has reached it keeps its keys.
    pub stage: RotationStage,
    /// The ID of the old key.
    pub old_key_id: String,
    /// The new key alone.
    pub new_key: Secrets,
    /// Gets the result, or the reason for a refusal.
    pub reply_to: oneshot::Sender<Result<(), String>>,
}
