//! The identity of a client, as far as the client proved it.

use super::{ApiKeyRecord, ROOT, Rights, SERVER, SignedProof};
use crate::base::time::{ClusterTime, TimeOfDay};
use core::fmt;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The stored form of an API key: 28 bytes of its SHA-256, and the first 4 bytes of the ID of the
/// certificate authority that the key names.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct KeyHash(pub [u8; 32]);

impl KeyHash {
    /// The hash of the whole text of an API key.
    pub fn of(key: impl AsRef<[u8]>) -> Self {
        let key = key.as_ref();
        let mut hash: [u8; 32] = Sha256::digest(key).into();
        let named = core::str::from_utf8(key).ok();
        let named = named.and_then(|key| key.rsplit_once('_'));
        if let (Some((_, authority)), Some(last)) = (named, hash.last_chunk_mut()) {
            *last = ca_id_prefix(authority);
        }
        Self(hash)
    }

    /// Whether the API key names this authority, given by its ID in hex digits.
    pub fn names(&self, authority: &str) -> bool {
        self.0.last_chunk() == Some(&ca_id_prefix(authority))
    }
}

/// The first bytes of the ID of an authority, which is given in hex digits.
fn ca_id_prefix(authority: &str) -> [u8; 4] {
    let digits = authority.get(..8).unwrap_or_default();
    u32::from_str_radix(digits, 16)
        .unwrap_or_default()
        .to_be_bytes()
}

/// What a client proved about its identity. The user and its rights are looked up for each request,
/// so that a change takes effect at once.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub enum Principal {
    /// The client proved nothing, at a port that requires no proof. It may do everything.
    #[default]
    Local,
    /// The client proved nothing, at a port that requires a proof.
    Anonymous,
    /// The client has the cluster's secret.
    Root,
    /// The client is a member of the cluster.
    Server,
    /// The client has the API key with this hash.
    Key(KeyHash),
    /// The client has a certificate that one of the operator's authorities signed. This is `cert:`
    /// and the name in it. The transport keeps these names in memory for good.
    Certificate(&'static str),
    /// The answering server itself makes the request.
    Itself,
    /// The client has a key from a sign-in.
    Signed(SignedProof),
}

impl Principal {
    /// Whether it stands for an API key, stored or signed.
    pub const fn is_api_key(&self) -> bool {
        matches!(self, Self::Key(_) | Self::Signed(_))
    }
}

/// The user that makes a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum User<'a> {
    /// The answering server itself.
    Itself,
    /// A client of a port that asks for no proof.
    Local,
    /// A user with this name.
    Named(&'a str),
}

impl User<'_> {
    /// The user's name for the log. Empty for users without a name.
    pub const fn name(&self) -> &str {
        match self {
            Self::Itself | Self::Local => "",
            Self::Named(name) => name,
        }
    }
}

/// Why the user of a client is unknown.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Unauthenticated {
    /// The client proved nothing.
    #[error(
        "not authenticated: send an API key; an operator who can read the token key adds --root DIR, the data directory"
    )]
    Nothing,
    /// No user has this API key.
    #[error("unknown API key: it was removed, or belongs to another cluster")]
    UnknownKey,
    /// The API key has expired.
    #[error("this API key expired {} ago", HumanDuration(*.ago))]
    Expired {
        /// How long ago it expired.
        ago: Duration,
    },
    /// The signed key has expired.
    #[error("this sign-in expired {} ago: sign in again", HumanDuration(*.ago))]
    SignInExpired {
        /// How long ago it expired.
        ago: Duration,
    },
    /// The rule of the signed key does not exist.
    #[error("this sign-in has ended, because its trust rule was removed: sign in again")]
    TrustRuleRemoved,
    /// An admin has ended the signed keys of this name.
    #[error("an admin has ended this sign-in")]
    SignedOut,
}

/// A duration for people, in the largest unit that fits.
pub(super) struct HumanDuration(pub(super) Duration);

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
        let mut units = units.into_iter().map(|(unit, name)| (seconds / unit, name));
        let (count, name) = units
            .find(|(count, _)| *count > 0)
            .unwrap_or((seconds, "second"));
        write!(f, "{count} {name}{}", if count == 1 { "" } else { "s" })
    }
}

impl Rights {
    /// The API key that a client has sent, which may have expired.
    pub fn api_key_of(&self, principal: Principal) -> Option<&ApiKeyRecord> {
        let Principal::Key(hash) = principal else {
            return None;
        };
        self.find_api_key(hash)
    }

    /// The user that has proved this identity, at the agreed time `now` and this time of day. Only a `KeySigner` accepts a signed key.
    pub fn authenticate(
        &self,
        principal: Principal,
        now: ClusterTime,
        time: TimeOfDay,
    ) -> Result<User<'_>, Unauthenticated> {
        let hash = match principal {
            Principal::Local => return Ok(User::Local),
            Principal::Itself => return Ok(User::Itself),
            Principal::Anonymous => return Err(Unauthenticated::Nothing),
            Principal::Root => return Ok(User::Named(ROOT)),
            Principal::Server => return Ok(User::Named(SERVER)),
            Principal::Certificate(name) => return Ok(User::Named(name)),
            Principal::Key(hash) => hash,
            Principal::Signed(_) => return Err(Unauthenticated::UnknownKey),
        };
        let key = self.find_api_key(hash).ok_or(Unauthenticated::UnknownKey)?;
        if key.time_left(now, time).is_zero() {
            let ago = key.time_since_expiry(now, time);
            return Err(Unauthenticated::Expired { ago });
        }
        Ok(User::Named(&key.user))
    }
}
