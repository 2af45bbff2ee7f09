//! Checks signed keys, and notices when one expires whose client may be waiting.

use crate::base::time::TimeOfDay;
use crate::config::{KeySigner, Principal, SignedProof, Unauthenticated, User};
use crate::node::input::{ClientRequest, Request};
use crate::node::{Node, Secrets};
use alloc::collections::BTreeSet;
use core::time::Duration;

/// What a server knows of signed keys.
#[derive(Debug)]
pub(in crate::node) struct SignedKeys {
    signer: KeySigner,
    /// When waiting callers must be checked. These are whole seconds, so the life of a key bounds their number.
    expiries: BTreeSet<TimeOfDay>,
}

impl SignedKeys {
    pub(in crate::node) fn new(secrets: &Secrets) -> Self {
        Self {
            signer: secrets.key_signer(),
            expiries: BTreeSet::new(),
        }
    }

    pub(super) fn set_secrets(&mut self, secrets: &Secrets) {
        self.signer = secrets.key_signer();
    }
}

impl Node {
    pub(super) fn authenticate_signed(
        &self,
        proof: &SignedProof,
    ) -> Result<User<'_>, Unauthenticated> {
        let now = self
            .local_time_of_day()
            .ok_or(Unauthenticated::UnknownKey)?;
        self.signed_keys
            .signer
            .authenticate(proof, self.machine.shared_config().rights(), now)
    }

    /// Notes the expiry of an authenticated key, if its request may still be open then.
    pub(super) fn watch_signed_key_expiry(&mut self, request: &Request) {
        let Principal::Signed(proof) = request.principal else {
            return;
        };
        let left = proof
            .expires()
            .since(self.local_time_of_day().unwrap_or_default());
        let may_outlast = matches!(&request.body, ClientRequest::Acquire(claim) if Duration::from_millis(claim.wait_ms) >= left)
            || matches!(request.body, ClientRequest::Watch(_));
        if may_outlast {
            self.signed_keys.expiries.insert(proof.expires());
        }
    }

    /// Forgets the expiries that have come, and returns whether there were any.
    pub(super) fn take_due_signed_key_expiries(&mut self) -> bool {
        let before = self.signed_keys.expiries.len();
        while self
            .signed_keys
            .expiries
            .first()
            .is_some_and(|expiry| Some(*expiry) <= self.local_time_of_day())
        {
            self.signed_keys.expiries.pop_first();
        }
        self.signed_keys.expiries.len() < before
    }
}
