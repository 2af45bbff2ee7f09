//! The API keys of those who sign in. They are signed instead of stored, so a sign-in changes no state.
//!
//! ```text
//! key   = "tnr_"  mark  hex(proof  name)  "_"  authority
//! proof = rule  expiry  hash(name)  hash(mark  authority)  HMAC of those, and of an earlier sign-out
//! ```
//!
//! That is the form of any API key, so clients need no change. A transport only takes the key apart. The node
//! checks the proof at each request, and therefore an open connection outlasts neither its rule nor the token key.
//!
//! The expiry is a time of day, because agreed time differs between groups. A wrong clock affects who may ask
//! for a lock, but never how long one is held.

use super::{KeyHash, Principal, Rights, SignOut, TrustRule, TrustRuleId, Unauthenticated, User};
use crate::base::hex::{from_hex, to_hex};
use crate::base::time::TimeOfDay;
use crate::config::codec::serialize;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use hmac::{Hmac, Mac};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The digits by which a key tells clients whether to insist on TLS.
const MARK_DIGITS: usize = 8;

pub(super) type NameHash = [u8; 12];

/// What a client with a signed key claims. It is not checked, and no larger than any other [`Principal`].
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct SignedProof {
    rule: TrustRuleId,
    /// Seconds since 1970, in big-endian order.
    expiry: [u8; 4],
    name_hash: NameHash,
    /// Shows damage to those parts of the key that only clients use.
    frame_hash: [u8; 3],
    signature: [u8; 16],
}

fn first_bytes<const N: usize>(digest: &[u8]) -> [u8; N] {
    *digest
        .first_chunk()
        .expect("SHA-256 is longer than each part of a proof")
}

pub(super) fn hash_name(name: &str) -> NameHash {
    first_bytes(&Sha256::digest(name))
}

fn frame_hash(mark: &str, authority: &str) -> [u8; 3] {
    first_bytes(
        &Sha256::new_with_prefix(mark)
            .chain_update(authority)
            .finalize(),
    )
}

impl SignedProof {
    /// The trust rule by which the client has signed in.
    pub const fn rule(&self) -> TrustRuleId {
        self.rule
    }

    /// When the key expires.
    pub fn expires(&self) -> TimeOfDay {
        TimeOfDay::from_millis(u64::from(u32::from_be_bytes(self.expiry)) * 1000)
    }

    /// The time that the key has left, if it is in the last tenth of its life.
    pub fn time_left_if_expiring(&self, rights: &Rights, now: TimeOfDay) -> Option<Duration> {
        let tenth = Duration::from_millis(rights.find_trust_rule(self.rule)?.key_ttl_ms / 10);
        Some(self.expires().since(now)).filter(|left| !left.is_zero() && *left <= tenth)
    }

    /// Whether the key is that of the person or job with this name.
    pub(crate) fn is_for(&self, name: &str) -> bool {
        hash_name(name) == self.name_hash
    }

    /// The proof in hex digits, for another server.
    pub fn to_hex(self) -> String {
        to_hex(&serialize(&self))
    }

    /// Reads the result of [`Self::to_hex`].
    pub fn from_hex(digits: &str) -> Option<Self> {
        postcard::from_bytes(&from_hex(digits)?).ok()
    }

    fn mac(&self, key: &Hmac<Sha256>, sign_out: Option<&SignOut>) -> Hmac<Sha256> {
        let mut mac = key
            .clone()
            .chain_update(self.rule.0)
            .chain_update(self.expiry)
            .chain_update(self.name_hash)
            .chain_update(self.frame_hash);
        if let Some(record) = sign_out {
            mac.update(&record.until.as_millis().to_be_bytes());
        }
        mac
    }
}

impl Principal {
    /// Whose share of a server's resources an authenticated client uses. A new sign-in gets no new share.
    #[must_use]
    pub const fn account(self) -> Self {
        let Self::Signed(proof) = self else {
            return self;
        };
        Self::Signed(SignedProof {
            expiry: [0; 4],
            frame_hash: [0; 3],
            signature: [0; 16],
            ..proof
        })
    }
}

impl fmt::Debug for SignedProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SignedProof({}, ..)", self.rule)
    }
}

/// The parts of a signed key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SignedKey {
    proof: SignedProof,
    name: Box<str>,
}

impl SignedKey {
    /// Takes a key apart, without checking its signature. `None` for a stored key or a damaged one.
    pub fn parse(text: &str) -> Option<Self> {
        let (secret, authority) = text.strip_prefix("tnr_")?.split_once('_')?;
        let (mark, digits) = secret.split_at_checked(MARK_DIGITS)?;
        let (proof, name) = digits.split_at_checked(2 * size_of::<SignedProof>())?;
        let proof = SignedProof::from_hex(proof)?;
        let name = String::from_utf8(from_hex(name)?).ok()?;
        let is_intact = !digits.contains(|character: char| character.is_ascii_uppercase())
            && proof.is_for(&name)
            && proof.frame_hash == frame_hash(mark, authority);
        is_intact.then(|| Self {
            proof,
            name: name.into(),
        })
    }

    /// The person or job, without the user of the rule.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// When the key expires.
    pub fn expires(&self) -> TimeOfDay {
        self.proof.expires()
    }
}

impl super::Identity {
    /// What a client claims by an API key, stored or signed.
    pub fn of_api_key(key: impl AsRef<[u8]>) -> Self {
        match str::from_utf8(key.as_ref()).ok().and_then(SignedKey::parse) {
            Some(signed) => Self {
                principal: Principal::Signed(signed.proof),
                on_behalf_of: Some(signed.name),
            },
            None => Self {
                principal: Principal::Key(KeyHash::of(key)),
                on_behalf_of: None,
            },
        }
    }
}

/// Signs keys, and checks them.
#[derive(Clone)]
pub struct KeySigner {
    /// One for each token key. The first one signs.
    keys: Vec<Hmac<Sha256>>,
}

impl fmt::Debug for KeySigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeySigner(..)")
    }
}

impl KeySigner {
    pub(crate) const fn new(keys: Vec<Hmac<Sha256>>) -> Self {
        Self { keys }
    }

    /// The key for `name`, who signs in by `rule`. `tls_mark` and `authority` are those of any new API key.
    pub fn issue(
        &self,
        rights: &Rights,
        rule: &TrustRule,
        name: &str,
        now: TimeOfDay,
        tls_mark: Option<&str>,
        authority: &str,
    ) -> String {
        let mark = tls_mark.unwrap_or("00000000");
        let seconds = now.plus(Duration::from_millis(rule.key_ttl_ms)).as_millis() / 1000;
        let mut proof = SignedProof {
            rule: rule.id,
            expiry: u32::try_from(seconds).unwrap_or_default().to_be_bytes(),
            name_hash: hash_name(name),
            frame_hash: frame_hash(mark, authority),
            signature: [0; 16],
        };
        let key = self.keys.first().expect("a cluster has a token key");
        let sign_out = rights.sign_out_covering(rule, &proof.name_hash, proof.expires());
        proof.signature = first_bytes(&proof.mac(key, sign_out).finalize().into_bytes());
        format!(
            "tnr_{mark}{}{}_{authority}",
            proof.to_hex(),
            to_hex(name.as_bytes())
        )
    }

    fn has_signed(&self, proof: &SignedProof, sign_out: Option<&SignOut>) -> bool {
        let mut macs = self.keys.iter().map(|key| proof.mac(key, sign_out));
        macs.any(|mac| mac.verify_truncated_left(&proof.signature).is_ok())
    }

    /// The user of the rule by which a client has signed in.
    pub fn authenticate<'a>(
        &self,
        proof: &SignedProof,
        rights: &'a Rights,
        now: TimeOfDay,
    ) -> Result<User<'a>, Unauthenticated> {
        let rule = rights.find_trust_rule(proof.rule);
        let sign_out =
            rule.and_then(|rule| rights.sign_out_covering(rule, &proof.name_hash, proof.expires()));
        if !self.has_signed(proof, sign_out) {
            return Err(match self.has_signed(proof, None) {
                true => Unauthenticated::SignedOut,
                false => Unauthenticated::UnknownKey,
            });
        }
        let rule = rule.ok_or(Unauthenticated::TrustRuleRemoved)?;
        match proof.expires() > now {
            true => Ok(User::Named(&rule.user)),
            false => Err(Unauthenticated::SignInExpired {
                ago: now.since(proof.expires()),
            }),
        }
    }
}
