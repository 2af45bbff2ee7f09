//! Tokens and secrets: computed, never stored (rule 24).
//!
//! A grant's token is HMAC-SHA-256 (RFC 2104, FIPS 180-4) under the cluster's token key over zone,
//! lock id, session and fence. Every server has the key, so every server computes the same token
//! for a retry or a late grant, and checks a presented one before it proposes anything.

use crate::base::ids::{SessionId, ZoneId};
use crate::base::token::{PrivateKey, PublicKey, SignedAction};
use crate::config::KeySigner;
use crate::machine::Machine;
use crate::node::input::{Proof, Token, Verify};
use crate::protocol::answer::Grant;
use crate::protocol::key::lock_id;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// The role of the second token key during a rotation.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SecondKeyRole {
    /// New tokens will be computed from it after the next step.
    New,
    /// New tokens were computed from it before the last step.
    Old,
}

/// The secrets that only the servers of the cluster know: the token key, from which all tokens and
/// session secrets are computed, and during a rotation a second one. Each server has them in a
/// file. No log and no snapshot contains them.
#[derive(Clone, Eq, PartialEq)]
pub struct Secrets {
    token_key: [u8; 32],
    /// The second key, whose tokens are accepted too.
    second_key: Option<(SecondKeyRole, [u8; 32])>,
}

impl Secrets {
    /// The secrets of a cluster with one token key.
    pub const fn new(token_key: [u8; 32]) -> Self {
        Self {
            token_key,
            second_key: None,
        }
    }

    /// Adds a second key, whose tokens are accepted too.
    #[must_use]
    pub const fn with_second_key(self, second: SecondKeyRole, token_key: [u8; 32]) -> Self {
        Self {
            second_key: Some((second, token_key)),
            ..self
        }
    }

    /// The role of the second key, if there is one.
    pub fn second_key_role(&self) -> Option<SecondKeyRole> {
        self.second_key.map(|(second, _)| second)
    }

    /// The key from which new tokens are computed.
    pub const fn token_key(&self) -> [u8; 32] {
        self.token_key
    }

    /// The secrets of each key alone. The first is the key from which new tokens are computed.
    pub fn per_key(&self) -> impl Iterator<Item = Self> {
        core::iter::once(self.token_key)
            .chain(self.second_key.map(|(_, token_key)| token_key))
            .map(Self::new)
    }

    /// The key that signs receipts of grants. All servers have the same one.
    pub fn receipt_key(&self) -> PrivateKey {
        let mac = mac_with_domain(&keyed_mac(self.token_key), b"tenure/receipt/1");
        PrivateKey::new(mac.finalize().into_bytes().into())
    }

    /// Signs the API keys of those who sign in.
    pub fn key_signer(&self) -> KeySigner {
        KeySigner::new(
            self.per_key()
                .map(|keys| mac_with_domain(&keyed_mac(keys.token_key), b"tenure/login/1"))
                .collect(),
        )
    }

    /// Bytes for the private key of the cluster's certificate authority, which every server
    /// computes for itself. Not every 32 bytes are a valid key on the curve. If those of one
    /// `round` are not, the next round gives others.
    pub fn authority_key(&self, round: u8) -> [u8; 32] {
        let mac = mac_with_domain(&keyed_mac(self.token_key), b"tenure/ca/1").chain_update([round]);
        mac.finalize().into_bytes().into()
    }
}

impl core::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Secrets(..)")
    }
}

/// Computes and checks the tokens of grants and the secrets of sessions.
pub struct TokenAuthority {
    /// The HMAC state after the key. With it, a token costs only the two halves of its own hash.
    keyed: Hmac<Sha256>,
    /// The same for the second key.
    second: Option<Hmac<Sha256>>,
}

impl core::fmt::Debug for TokenAuthority {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("TokenAuthority(..)")
    }
}

impl TokenAuthority {
    /// Uses the token key of these secrets.
    pub fn new(secrets: &Secrets) -> Self {
        Self {
            keyed: keyed_mac(secrets.token_key),
            second: secrets
                .second_key
                .map(|(_, token_key)| keyed_mac(token_key)),
        }
    }

    fn keyed_macs(&self) -> impl Iterator<Item = &Hmac<Sha256>> {
        core::iter::once(&self.keyed).chain(&self.second)
    }

    /// The token of a grant.
    pub fn grant_token(&self, grant: &Grant) -> Token {
        let mac = grant_mac(&self.keyed, grant.zone, &Proof::of(grant, Token([0; 32])));
        Token(mac.finalize().into_bytes().into())
    }

    /// Whether a server of this cluster made `proof` for exactly this grant. If the token is bound
    /// to a key, that key must also have signed `act`. The signature is checked last, because it
    /// costs as much as a hundred tokens.
    pub fn is_valid_proof(&self, zone: ZoneId, proof: &Proof, act: SignedAction<'_>) -> bool {
        let Some(bound) = proof.bound.as_deref() else {
            return self.is_valid_token(zone, proof, None);
        };
        let signed = |signature| bound.key.has_signed(act, &proof.text(), signature);
        // A client that signs all its requests may have a token that is not bound.
        self.is_valid_token(zone, proof, None)
            || self.is_valid_token(zone, proof, Some(&bound.key))
                && bound.signature.as_ref().is_some_and(signed)
    }

    /// Whether the token is that of the grant, bound to `key` if there is one.
    fn is_valid_token(&self, zone: ZoneId, proof: &Proof, key: Option<&PublicKey>) -> bool {
        self.keyed_macs().any(|keyed| {
            let mac = grant_mac(keyed, zone, proof);
            match key {
                None => mac.verify_slice(&proof.token.0).is_ok(),
                Some(key) => {
                    Token(mac.finalize().into_bytes().into()).matches_when_bound(key, &proof.token)
                }
            }
        })
    }

    /// Whether the token that a third party shows, if any, belongs to the grant. This is checked
    /// when the query is answered, not before. Only the state knows the first key and the session
    /// of the claim, which a third party need not know. The token of an ended claim is not checked,
    /// since the answer is that it does not hold.
    pub fn is_presented_token_valid(
        &self,
        machine: &Machine,
        zone: ZoneId,
        verify: &Verify,
    ) -> bool {
        let Some(token) = verify.token else {
            return true;
        };
        let key = &verify.key;
        let fence = verify.fence;
        let Some((key, session)) = machine.token_binding(zone, key, fence) else {
            return true;
        };
        let proof = Proof {
            key,
            fence,
            session,
            token,
            bound: None,
        };
        let bound = verify.bound.as_ref();
        self.is_valid_token(zone, &proof, None)
            || bound.is_some() && self.is_valid_token(zone, &proof, bound)
    }

    pub(in crate::node) fn session_secret(&self, zone: ZoneId, session: SessionId) -> Token {
        let mac = session_mac(&self.keyed, zone, session);
        Token(mac.finalize().into_bytes().into())
    }

    pub(in crate::node) fn is_valid_session_secret(
        &self,
        zone: ZoneId,
        session: SessionId,
        secret: &Token,
    ) -> bool {
        self.keyed_macs().any(|keyed| {
            let mac = session_mac(keyed, zone, session);
            mac.verify_slice(&secret.0).is_ok()
        })
    }
}

fn keyed_mac(token_key: [u8; 32]) -> Hmac<Sha256> {
    Hmac::new_from_slice(&token_key).expect("HMAC takes a key of any length")
}

fn grant_mac(keyed: &Hmac<Sha256>, zone: ZoneId, proof: &Proof) -> Hmac<Sha256> {
    let mut mac = mac_with_domain(keyed, b"tenure/grant/1");
    mac.update(&zone.get().to_be_bytes());
    mac.update(&lock_id(zone, &proof.key).0);
    // A session's ID is never zero, so the token of a session's grant differs from one without a
    // session.
    mac.update(&proof.session.map_or(0, SessionId::get).to_be_bytes());
    mac.update(&proof.fence.get().to_be_bytes());
    mac
}

fn session_mac(keyed: &Hmac<Sha256>, zone: ZoneId, session: SessionId) -> Hmac<Sha256> {
    let mut mac = mac_with_domain(keyed, b"tenure/session/1");
    mac.update(&zone.get().to_be_bytes());
    mac.update(&session.get().to_be_bytes());
    mac
}

fn mac_with_domain(keyed: &Hmac<Sha256>, domain: &[u8]) -> Hmac<Sha256> {
    keyed.clone().chain_update(domain)
}
