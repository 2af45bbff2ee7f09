//! How a retry is recognized: by the number of the request in its session, or by its
//! `Idempotency-Key`.

use crate::context::Context;
use crate::context::query_results::read;
use crate::request::head::single_header;
use crate::response::problem::{Problem, reject_field_if};
use sha2::{Digest, Sha256};
use tenure_core::base::ids::{RequestId, RequestSeq, Slot};
use tenure_core::base::token::SessionText;
use tenure_core::node::input::Query;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::query::RequestState;

/// The maximum size of an `Idempotency-Key`.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

impl Context {
    /// The client of this request, by which a retry is recognized. Every request proves its
    /// session, since the next one may go to another server. `seq` is the number of the request in its
    /// session, and the client has all answers up to the number `done_through`.
    pub(crate) async fn retry_identity(
        &self,
        session: Option<SessionText>,
        seq: Option<RequestSeq>,
        done_through: Option<RequestSeq>,
    ) -> Result<RetryIdentity, Problem> {
        let client =
            build_retry_identity(self.idempotency_identity()?, session, seq, done_through)?;
        if let Some(session) = session {
            self.verify_session_secret(session).await?;
        }
        Ok(client)
    }

    /// What has become of an earlier attempt, and the slot at which that is true.
    pub(crate) async fn request_state(
        &self,
        client: RetryIdentity,
        is_stale: bool,
    ) -> Result<(RequestState, Slot), Problem> {
        if client == RetryIdentity::None {
            return Ok((RequestState::Unknown, Slot::default()));
        }
        let request = Query::RequestState(client).into_request(is_stale);
        let seen = read!(self, request, RequestState)?;
        Ok((seen.value, seen.slot))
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
}

/// The number of the request in its session, its key, or neither.
fn build_retry_identity(
    keyed: RetryIdentity,
    session: Option<SessionText>,
    seq: Option<RequestSeq>,
    done_through: Option<RequestSeq>,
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

/// The key for one of the commands that a request with `key` makes.
pub(super) fn derive_key(key: RequestId, part: &[u8]) -> RequestId {
    hash_idempotency_key(&[b"\0", &key.get().to_be_bytes()[..], part].concat())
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
