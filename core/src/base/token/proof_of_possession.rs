//! Tokens that are bound to a key. A stolen token is useless without that key (as in RFC 9449 for
//! access tokens).
//!
//! The client names an Ed25519 key (RFC 8032) in its claim. The token that it gets is a hash of the
//! grant's token and of the key, and proves nothing without a signature by the key. So servers
//! store nothing for it, as for any token.
//!
//! The signature covers every argument of a request that uses a token. If it covered only the
//! action, an attacker could repeat a renewal with a ttl of 0.5 s while the holder relies on the
//! longer one. The signature of a claim covers its locks and their modes. It shows that the client
//! can sign, before it gets a lock that it could not release.

use super::{Token, TokenText, from_hex, write_hex};
use crate::base::ids::{RequestId, TicketId};
use alloc::boxed::Box;
use alloc::format;
use core::fmt;
use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

/// An Ed25519 public key that a token can be bound to.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PublicKey(pub [u8; 32]);

/// An Ed25519 private key, which signs requests. It is never sent.
#[derive(Clone)]
pub struct PrivateKey(SigningKey);

/// A signature by a private key for one action on one grant.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Signature(pub [u8; 64]);

/// The key that a token is bound to, with its signature of a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Bound {
    /// The public key.
    pub key: PublicKey,
    /// The signature of the request. `None` before it is signed.
    pub signature: Option<Signature>,
}

/// The signed action with its arguments. A signature is valid for exactly one of them.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SignedAction<'a> {
    /// Release a grant, or one entry of it.
    Release {
        /// Whether all entries end.
        all: bool,
    },
    /// Release a grant, and keep its locks closed until this many milliseconds after it.
    ReleaseAtLeast(u64),
    /// Exchange the token of a grant for a new one.
    Adopt,
    /// Renew a grant, with a new ttl in milliseconds if one is given.
    Renew(Option<u64>),
    /// Convert a grant to these modes.
    Convert(&'a str),
    /// Transfer a grant to this ticket.
    Transfer(TicketId),
    /// Write this on a lock as the holder of the grant.
    Write(&'a str),
    /// Report the item of the grant as done.
    Done,
    /// Report that the attempt at the item of the grant failed.
    Fail,
}

impl fmt::Display for SignedAction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Release { all: false } => f.write_str("release"),
            Self::Release { all: true } => f.write_str("release all"),
            Self::ReleaseAtLeast(ms) => write!(f, "release at least {ms}"),
            Self::Adopt => f.write_str("adopt"),
            Self::Renew(None) => f.write_str("renew"),
            Self::Renew(Some(ttl_ms)) => write!(f, "renew {ttl_ms}"),
            Self::Convert(to) => write!(f, "convert {to}"),
            Self::Transfer(to) => write!(f, "transfer {to}"),
            Self::Done => f.write_str("done"),
            Self::Fail => f.write_str("fail"),
            Self::Write(content) => write!(f, "write {content}"),
        }
    }
}

impl PublicKey {
    /// Parses 64 hex digits.
    pub fn parse(text: &str) -> Option<Self> {
        from_hex(text).map(Self)
    }

    /// Whether the key can prove anything. It cannot if it is not a valid point, or is one of the
    /// few weak keys for which anyone can sign.
    pub fn is_sound(&self) -> bool {
        VerifyingKey::from_bytes(&self.0).is_ok_and(|key| !key.is_weak())
    }

    /// Whether `signature` is by this key, for this action on the grant of this token.
    pub fn has_signed(
        &self,
        act: SignedAction<'_>,
        token: &TokenText,
        signature: &Signature,
    ) -> bool {
        self.has_signed_bytes(signing_text(act, token).as_bytes(), signature)
    }

    /// Whether `signature` is by this key, for these bytes.
    pub fn has_signed_bytes(&self, bytes: &[u8], signature: &Signature) -> bool {
        let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
        let key = VerifyingKey::from_bytes(&self.0);
        key.is_ok_and(|key| key.verify_strict(bytes, &signature).is_ok())
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

impl Signature {
    /// Parses 128 hex digits.
    pub fn parse(text: &str) -> Option<Self> {
        from_hex(text).map(Self)
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

impl PrivateKey {
    /// Creates the key from a seed, which must be unpredictable.
    pub fn new(seed: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&seed))
    }

    /// The public key that belongs to this one.
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs any bytes. For actions on grants use [`Self::sign`].
    pub fn sign_bytes(&self, bytes: &[u8]) -> Signature {
        Signature(self.0.sign(bytes).to_bytes())
    }

    /// Signs this action on the grant of this token.
    pub fn sign(&self, act: SignedAction<'_>, token: &TokenText) -> Signature {
        self.sign_bytes(signing_text(act, token).as_bytes())
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// The signed text, such as `release 20481.<token>.<key>`. The token belongs to one grant of one
/// cluster.
fn signing_text(act: SignedAction<'_>, token: &TokenText) -> Box<str> {
    format!("{act} {token}").into()
}

impl Token {
    /// The token that a client gets if its claim names `key`.
    #[must_use]
    pub fn bound_to(&self, key: &PublicKey) -> Self {
        Self(self.binding_mac(key).finalize().into_bytes().into())
    }

    /// Whether this token, which only servers know, gives `bound` for this key.
    pub(crate) fn matches_when_bound(&self, key: &PublicKey, bound: &Self) -> bool {
        self.binding_mac(key).verify_slice(&bound.0).is_ok()
    }

    fn binding_mac(&self, key: &PublicKey) -> Hmac<Sha256> {
        domain_separated_mac(&self.0, b"tenure/bound/1", &key.0)
    }
}

impl RequestId {
    /// The identifier by which servers recognize a request whose claim names `key`. Another client
    /// that knows only the identifier makes a different request, and does not get the token.
    #[must_use]
    pub fn bound_to(self, key: &PublicKey) -> Self {
        self.derive(&key.0, b"tenure/request/1")
    }

    /// What a request of a named user is known by: the names that one user gives to requests are free for all others.
    #[must_use]
    pub fn of_user(self, user: &[u8]) -> Self {
        self.derive(&Sha256::digest(user).into(), b"tenure/request/user/1")
    }

    fn derive(self, key: &[u8; 32], domain: &[u8]) -> Self {
        let mac = domain_separated_mac(key, domain, &self.get().to_be_bytes());
        let bytes: [u8; 32] = mac.finalize().into_bytes().into();
        let (half, _) = bytes.split_first_chunk().unwrap_or((&[0; 16], &[]));
        Self::new(u128::from_be_bytes(*half))
    }
}

fn domain_separated_mac(key: &[u8; 32], domain: &[u8], bytes: &[u8]) -> Hmac<Sha256> {
    // RFC 2104, §2: a key shorter than the block of the hash is padded with zeros.
    let mut block = [0; 64];
    for (to, from) in block.iter_mut().zip(key) {
        *to = *from;
    }
    let mut mac = Hmac::<Sha256>::new(&block.into());
    mac.update(domain);
    mac.update(bytes);
    mac
}

#[cfg(test)]
mod tests {
    use super::{PrivateKey, PublicKey, Signature, SignedAction};
    use crate::base::ids::{Fence, RequestId};
    use crate::base::token::{Token, TokenText};
    use alloc::string::ToString;

    const RELEASE: SignedAction<'_> = SignedAction::Release { all: false };

    /// The key of RFC 8032, §7.1, test 1. The signed messages are our own.
    const SEED: &str = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
    const PUBLIC: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

    fn key() -> PrivateKey {
        PrivateKey::new(PublicKey::parse(SEED).unwrap().0)
    }

    fn token() -> TokenText {
        TokenText {
            fence: Fence::new(7),
            token: Token([1; 32]),
            key: Some(key().public()),
        }
    }

    #[test]
    fn a_signature_is_for_one_act_with_one_grant() {
        let (key, token) = (key(), token());
        assert_eq!(key.public().to_string(), PUBLIC);
        let signature = key.sign(RELEASE, &token);
        let signed = |act, token: &TokenText| key.public().has_signed(act, token, &signature);
        assert!(signed(RELEASE, &token));
        assert!(!signed(SignedAction::Renew(None), &token));
        let fence = Fence::new(8);
        assert!(!signed(RELEASE, &TokenText { fence, ..token }));
        let other = PrivateKey::new([3; 32]).public();
        assert!(!other.has_signed(RELEASE, &token, &signature));
        let text = signature.to_string();
        assert_eq!(Signature::parse(&text), Some(signature));
    }

    #[test]
    fn nothing_is_proved_by_what_is_no_key() {
        assert!(key().public().is_sound());
        // The neutral element, for which a signature of zeros is valid, and a number that is not a
        // point.
        let mut neutral = [0; 32];
        neutral[0] = 1;
        assert!(!PublicKey(neutral).is_sound());
        let mut point = neutral;
        point[0] = 2;
        assert!(!PublicKey(point).is_sound());
        let mut signature = [0; 64];
        signature[0] = 1;
        let signature = Signature(signature);
        assert!(!PublicKey(neutral).has_signed(RELEASE, &token(), &signature));
    }

    #[test]
    fn what_is_bound_to_one_key_is_nothing_to_another() {
        let (one, other) = (key().public(), PrivateKey::new([3; 32]).public());
        let plain = Token([1; 32]);
        let bound = plain.bound_to(&one);
        assert!(plain.matches_when_bound(&one, &bound));
        assert!(!plain.matches_when_bound(&other, &bound));
        assert!(!plain.matches_when_bound(&one, &plain));
        let id = RequestId::new(9);
        assert_ne!(id.bound_to(&one), id.bound_to(&other));
    }
}
