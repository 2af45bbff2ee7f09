//! Requests that prove that their caller has a grant, or the key that its claim names.

use super::{ClientRequest, Query, Request};
use crate::base::ids::{Fence, SessionId};
use crate::base::token::{Bound, PrivateKey, PublicKey, SignedAction, Token, TokenText};
use crate::protocol::answer::Grant;
use crate::protocol::command::{Mode, Write};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Deref;

/// The modes that a grant is to have from now on, and the proof that the caller has it. The Rust
/// client has its own type of `Locks`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Convert<Locks = LockSet> {
    /// Keys of the grant with their new modes. The grant's first key must be among them. Keys that
    /// are not listed keep their modes.
    pub parts: Locks,
    /// The fence of the grant.
    pub fence: Fence,
    /// The session to which it was granted, if any.
    pub session: Option<SessionId>,
    /// The token of the grant.
    pub token: Token,
    /// The key to which the token is bound, if any. The new token is bound to it, too.
    pub bound: Option<Box<Bound>>,
    /// How long to wait for the locks, in milliseconds of agreed time. 0 does not wait.
    pub wait_ms: u64,
}

impl<Locks: AsRef<LockSet>> Convert<Locks> {
    /// The change as text for a signature: each lock in quotes, with its new mode.
    pub fn signing_text(&self) -> String {
        modes_signing_text(self.parts.as_ref())
    }

    /// The released name of [`Convert::signing_text`], which programs reach through a request.
    #[deprecated(note = "use `signing_text`")]
    pub fn said(&self) -> String {
        self.signing_text()
    }

    /// The proof of the grant. Its token belongs to the first of the keys.
    pub fn proof(&self) -> Proof {
        Proof {
            key: self.parts.as_ref().first().key.clone(),
            fence: self.fence,
            session: self.session,
            token: self.token,
            bound: self.bound.clone(),
        }
    }
}

/// Locks as text for a signature: each in quotes, with its mode.
fn modes_signing_text(parts: &LockSet) -> String {
    let mut text = String::new();
    for part in parts.iter() {
        let between = if text.is_empty() { "" } else { " " };
        let how = if let Mode::Permits { n, capacity } = part.mode {
            format!("{n}/{capacity}")
        } else {
            part.mode.name().to_owned()
        };
        let name = part.key.to_string().replace('\\', "\\\\");
        let name = name.replace('"', "\\\"");
        text += &format!("{between}\"{name}\" {how}");
    }
    text
}

/// The text that a client signs to take these locks with `key`: `take "a" exclusive <key>`.
pub fn claim_signing_text(parts: &LockSet, key: &PublicKey) -> String {
    format!("take {} {key}", modes_signing_text(parts))
}

impl Request {
    /// Whether the request is a claim with a signature that its key did not make.
    pub(in crate::node) fn has_bad_signature(&self) -> bool {
        let (Some(by), ClientRequest::Acquire(claim)) = (&self.claimant, self.body.inner()) else {
            return false;
        };
        let text = claim_signing_text(&claim.parts, &by.key);
        by.signature
            .is_some_and(|signature| !by.key.has_signed_bytes(text.as_bytes(), &signature))
    }
}

/// A write as text for a signature. It omits fields that are not set, and has the value in hex
/// digits.
pub fn write_signing_text(write: &Write) -> String {
    let hex =
        |value: &Bytes| -> String { value.iter().map(|byte| format!("{byte:02x}")).collect() };
    let labels = write.labels.as_ref();
    let taints = write.taints.as_ref();
    let mut fields = Vec::new();
    fields.extend(write.expect.map(|version| format!("version={version}")));
    fields.extend(write.value.iter().map(|of| format!("value={}", hex(of))));
    fields.extend(labels.map(|labels| format!("labels={labels}")));
    fields.extend(taints.map(|taints| format!("taints={taints}")));
    fields.join(" ")
}

/// A grant, and the proof that the caller has it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Proof {
    /// One of its locks.
    pub key: Key,
    /// The fence of the grant.
    pub fence: Fence,
    /// The session to which it was granted, if any.
    pub session: Option<SessionId>,
    /// The token from the answer that granted it.
    pub token: Token,
    /// The key to which the token is bound, if any.
    pub bound: Option<Box<Bound>>,
}

impl Proof {
    /// The proof of a grant that belongs to no session, from the token text that its holder has.
    pub fn by_text(key: Key, text: TokenText) -> Self {
        let signature = None;
        let bound = |key| Box::new(Bound { key, signature });
        Self {
            key,
            fence: text.fence,
            session: None,
            token: text.token,
            bound: text.key.map(bound),
        }
    }

    /// The proof of a grant, from the token that came with it.
    pub fn of(grant: &impl ProvableGrant, token: Token) -> Self {
        grant.proof(token)
    }

    /// Makes a request to convert this grant.
    pub fn convert<Locks>(self, parts: Locks, wait_ms: u64) -> Convert<Locks> {
        Convert {
            parts,
            fence: self.fence,
            session: self.session,
            token: self.token,
            bound: self.bound,
            wait_ms,
        }
    }

    /// The token text, as clients pass it on.
    pub fn text(&self) -> TokenText {
        TokenText {
            fence: self.fence,
            token: self.token,
            key: self.bound.as_ref().map(|bound| bound.key),
        }
    }

    /// The proof with a signature by this private key. None if it is bound to another key, or is
    /// signed already.
    #[must_use]
    pub fn signed(&self, by: &PrivateKey, act: SignedAction<'_>) -> Option<Self> {
        let key = by.public();
        let is_open = |bound: &Bound| bound.key == key && bound.signature.is_none();
        if !self.bound.as_deref().is_none_or(is_open) {
            return None;
        }
        let mut text = self.text();
        text.key = Some(key);
        let signature = Some(by.sign(act, &text));
        let bound = Some(Box::new(Bound { key, signature }));
        Some(Self {
            bound,
            ..self.clone()
        })
    }
}

/// A [`Grant`], that of the Rust client, or a pointer to either.
pub trait ProvableGrant {
    /// See [`Proof::of`].
    fn proof(&self, token: Token) -> Proof;
}

impl ProvableGrant for Grant {
    fn proof(&self, token: Token) -> Proof {
        Proof {
            key: self.key().clone(),
            fence: self.fence,
            session: self.session,
            token,
            bound: None,
        }
    }
}

impl<T: Deref<Target: ProvableGrant>> ProvableGrant for T {
    fn proof(&self, token: Token) -> Proof {
        (**self).proof(token)
    }
}

/// A grant that a third party wants to verify.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Verify {
    /// One of its locks.
    pub key: Key,
    /// The fence of the grant.
    pub fence: Fence,
    /// The token that the holder showed as a proof. Without one, only the grant is checked.
    pub token: Option<Token>,
    /// The key to which the token is bound, if any. The third party itself must check that the
    /// holder has the private key.
    pub bound: Option<PublicKey>,
    /// The session to which it was granted, if any. This distinguishes the token of an ended grant
    /// from a wrong one.
    pub session: Option<SessionId>,
}

impl Verify {
    /// Asks for the fence alone, without a token.
    pub const fn fence(key: Key, fence: Fence) -> Self {
        Self {
            key,
            fence,
            token: None,
            bound: None,
            session: None,
        }
    }
}

impl From<Proof> for Verify {
    fn from(proof: Proof) -> Self {
        Self {
            key: proof.key,
            fence: proof.fence,
            token: Some(proof.token),
            bound: proof.bound.map(|bound| bound.key),
            session: proof.session,
        }
    }
}

impl ClientRequest {
    /// The request with a signature by this private key. None if it carries no proof, or one that
    /// is bound to another key.
    pub fn signed(&self, by: &PrivateKey) -> Option<Self> {
        let mut request = self.clone();
        if let Some((proof, act)) = request.proof_mut() {
            *proof = proof.signed(by, act)?;
        } else if let Self::Convert(convert) = &mut request {
            let signed = convert
                .proof()
                .signed(by, SignedAction::Convert(&convert.signing_text()));
            convert.bound = signed?.bound;
        } else if let Self::Write {
            write,
            proof: Some(proof),
        } = &mut request
        {
            *proof = proof.signed(by, SignedAction::Write(&write_signing_text(write)))?;
        } else if let Self::Read(Query::Verify(verify)) | Self::Stale(Query::Verify(verify)) =
            &mut request
            && verify.bound.is_none()
        {
            verify.bound = Some(by.public());
        } else if let Self::Explain { body: request, .. } = &mut request {
            **request = request.signed(by)?;
        } else {
            return None;
        }
        Some(request)
    }
}
