//! The proof that a client holds a grant: its token, with a signature if the token is bound to a key.

use crate::context::Context;
use crate::response::problem::Problem;
use tenure_core::base::token::{Bound, SessionText, Signature, TokenText};
use tenure_core::node::input::Proof;

impl Context {
    /// The grant that the request is about, with its proof.
    pub(crate) fn grant_proof(
        &self,
        token: Option<TokenText>,
        signature: Option<Signature>,
        session: Option<SessionText>,
    ) -> Result<Proof, Problem> {
        let detail = "send the `token` of the grant in this header";
        let token = token.ok_or_else(|| Problem::missing_field("Lock-Token", detail))?;
        if self
            .if_match_fence()?
            .is_some_and(|expected| expected != token.fence)
        {
            return Err(Problem::fence_mismatch("If-Match"));
        }
        let bound = token.key.map(|key| {
            let detail = "the token is bound to a key: sign the action and the token with it";
            let signature = signature.ok_or_else(|| Problem::missing_field("signature", detail))?;
            let signature = Some(signature);
            Ok(Box::new(Bound { key, signature }))
        });
        Ok(Proof {
            key: self.lock_key(),
            fence: token.fence,
            session: session.map(|presented| presented.session),
            token: token.token,
            bound: bound.transpose()?,
        })
    }
}
