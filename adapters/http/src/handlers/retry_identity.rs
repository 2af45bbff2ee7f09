//! What a request proves about its client: the session and the key by which a retry is recognized,
//! and the token of a grant.

use crate::context::{Context, reply_to_problem};
use crate::request::head::{single_header, single_header_text};
use crate::response::problem::{Problem, reject_field_if};
use http::HeaderMap;
use sha2::{Digest, Sha256};
use tenure_core::base::ids::{ChangeId, Fence, RequestId, RequestSeq, SessionId};
use tenure_core::base::token::{Bound, SessionText, Signature, TokenText};
use tenure_core::base::value_parsers;
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::command::RetryIdentity;

/// The maximum size of an `Idempotency-Key`.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The session of a request, the number of the request in it, and up to which number the client has
/// all answers.
pub(crate) type SessionNumbers = (Option<SessionText>, Option<RequestSeq>, Option<RequestSeq>);

impl Context {
    /// The client of this request, by which a retry is recognized. Every request proves its
    /// session, since the next one may go to another server.
    pub(crate) async fn retry_identity(
        &self,
        numbered: SessionNumbers,
    ) -> Result<RetryIdentity, Problem> {
        let client = build_retry_identity(self.idempotency_identity()?, numbered)?;
        if let (Some(session), ..) = numbered {
            self.verify_session_secret(session).await?;
        }
        Ok(client)
    }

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

    async fn verify_session_secret(&self, presented: SessionText) -> Result<(), Problem> {
        let SessionText { session, secret } = presented;
        match self
            .query_node(ClientRequest::Resume { session, secret })
            .await?
        {
            Reply::Resumed => Ok(()),
            reply => Err(reply_to_problem(reply)),
        }
    }

    /// The key of the request, if it has one.
    pub(crate) fn idempotency_identity(&self) -> Result<RetryIdentity, Problem> {
        const NAME: &str = "Idempotency-Key";
        let Some(value) = single_header(self.headers(), NAME)? else {
            return Ok(RetryIdentity::None);
        };
        let len = value.len();
        if len == 0 || len > IDEMPOTENCY_KEY_BYTES_MAX {
            let detail = format!("{len} bytes; from 1 to {IDEMPOTENCY_KEY_BYTES_MAX}");
            return Err(Problem::bad_value(NAME, detail));
        }
        Ok(RetryIdentity::Key(hash_idempotency_key(value.as_bytes())))
    }

    /// The grant that the request is about, with its proof.
    pub(crate) fn grant_proof(
        &self,
        token: Option<TokenText>,
        signature: Option<Signature>,
        session: Option<SessionText>,
    ) -> Result<Proof, Problem> {
        let detail = "send the `token` of the grant in this header";
        let token = token.ok_or_else(|| Problem::missing_field("Lock-Token", detail))?;
        if self.if_match_fence()?.is_some_and(|it| it != token.fence) {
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

    /// The fence in `If-Match`, if it is there.
    pub(crate) fn if_match_fence(&self) -> Result<Option<Fence>, Problem> {
        let fence = parse_if_match(self.headers(), "expected a fence, such as \"17\"")?;
        Ok(fence.map(Fence::new))
    }

    /// The number of a configuration change in `If-Match`, if it is there.
    pub(crate) fn if_match_change_id(&self) -> Result<Option<ChangeId>, Problem> {
        let detail = "expected the number of a change, such as \"17\"";
        Ok(parse_if_match(self.headers(), detail)?.map(ChangeId::new))
    }

    /// The default name of a holder. For a user it is empty, because the log has the user's name.
    /// For others it is the client's address, without the port: a retry comes from another port,
    /// and must be the same request.
    pub(crate) fn default_holder_name(&self) -> String {
        let from = self
            .client_ip()
            .filter(|_| self.principal() == Principal::Local);
        from.map_or_else(String::new, |address| address.to_string())
    }
}

/// The number of the request in its session, its key, or neither.
fn build_retry_identity(
    keyed: RetryIdentity,
    (session, seq, done_through): SessionNumbers,
) -> Result<RetryIdentity, Problem> {
    let (session, seq) = match (session, seq) {
        (Some(presented), Some(seq)) => (presented.session, seq),
        (None, Some(_)) => {
            let detail = "a request with `seq` needs the `secret` of its session in this header";
            return Err(Problem::missing_field("Lock-Session", detail));
        }
        (_, None) if done_through.is_some() => {
            let detail = "a request with `done_through` needs its own number";
            return Err(Problem::missing_field("seq", detail));
        }
        (_, None) => return Ok(keyed),
    };
    let detail = "a request with `seq` needs no key: a retry has the same `seq`";
    reject_field_if(keyed != RetryIdentity::None, "Idempotency-Key", detail)?;
    reject_field_if(seq.get() == 0, "seq", "the first request is number 1")?;
    let done_through = done_through.unwrap_or_else(|| seq.before());
    let detail = "it must be lower than `seq`: the answer to this request has not arrived yet";
    reject_field_if(done_through >= seq, "done_through", detail)?;
    Ok(RetryIdentity::Session {
        id: session,
        seq,
        done_through,
    })
}

/// Requires a number, which every request of a session that changes something has.
pub(crate) fn require_sequence_number(client: RetryIdentity) -> Result<(), Problem> {
    let detail =
        "number the requests of the session: the first is 1, and a retry has the same number";
    matches!(client, RetryIdentity::Session { .. })
        .then_some(())
        .ok_or_else(|| Problem::missing_field("seq", detail))
}

fn parse_if_match(headers: &HeaderMap, detail: &'static str) -> Result<Option<u64>, Problem> {
    let condition = single_header_text(headers, "If-Match")?;
    let number = |text| {
        value_parsers::parse_integer(text).ok_or_else(|| Problem::bad_value("If-Match", detail))
    };
    condition.map(number).transpose()
}

/// Hashes an idempotency key of any length to 128 bits. The hash is cryptographic, so other clients
/// cannot find a second key for the same ID.
fn hash_idempotency_key(key: &[u8]) -> RequestId {
    let hash = Sha256::new()
        .chain_update(b"tenure idempotency key 1\0")
        .chain_update(key)
        .finalize();
    RequestId::new(u128::from_be_bytes(std::array::from_fn(|at| hash[at])))
}
