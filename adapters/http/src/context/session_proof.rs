//! The session that a request names, and the check of its secret.

use crate::context::{Context, reply_to_problem};
use crate::response::problem::Problem;
use tenure_core::base::ids::SessionId;
use tenure_core::base::token::SessionText;
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::{Failure, Reply};

impl Context {
    /// The session in the address, if the client has its secret.
    pub(crate) async fn verified_session(
        &self,
        presented: Option<SessionText>,
    ) -> Result<SessionId, Problem> {
        let session = self.session_in_path()?;
        let detail = "send the `secret` of the session in this header";
        let presented = presented.ok_or_else(|| Problem::missing_field("Lock-Session", detail))?;
        if presented.session != session {
            return Err(Problem::from_failure(&Failure::BadProof));
        }
        self.verify_session_secret(presented).await?;
        Ok(session)
    }

    pub(crate) fn session_in_path(&self) -> Result<SessionId, Problem> {
        let detail = "expected the `session` of a holder: 32 hex digits";
        let session = SessionId::from_hex(&self.path_name()?);
        session.ok_or_else(|| Problem::bad_value("session", detail))
    }

    pub(super) async fn verify_session_secret(
        &self,
        presented: SessionText,
    ) -> Result<(), Problem> {
        let SessionText { session, secret } = presented;
        match self
            .query_node(ClientRequest::Resume { session, secret })
            .await?
        {
            Reply::Resumed => Ok(()),
            reply => Err(reply_to_problem(reply)),
        }
    }
}
