//! Grants that outlive the process which took them: another one finds them by their owner, or adopts them.

use crate::client_handle::Client;
use crate::error::Error;
use crate::guard::Guard;
use bytes::Bytes;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_core::client::ClientCall;
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::protocol::key::Key;
use tenure_core::wire::client::ServerMessage;

/// An owner's name as servers read it over HTTP.
pub(crate) fn owner_name(owner: &str) -> Bytes {
    Bytes::copy_from_slice(trim_pasted_value(owner).as_bytes())
}

impl Client {
    /// The proof of the grant by which an [owner](crate::LockRequest::owner) of this client's user holds a
    /// lock, for [`Self::renew`], [`Self::release`] and [`Self::verify`]. `None` if it does not hold it.
    ///
    /// # Errors
    ///
    /// The user has no permission to take the lock, or no server answered.
    pub async fn find_owned(&self, key: Key, owner: &str) -> Result<Option<Proof>, Error> {
        let owner = owner_name(owner);
        let request = ClientRequest::Read(Query::OwnedGrant { key, owner });
        match self.call(ClientCall::Request(request)).await?.message {
            ServerMessage::OwnedGrant { proof, .. } => Ok(proof),
            _ => Err(Error::Confused),
        }
    }

    /// Takes over a grant that another process has [left](Guard::leave), and renews it. The grant gets a
    /// new fence and token, so only one process can adopt it, and the old proof releases nothing.
    ///
    /// # Errors
    ///
    /// Another process has adopted the grant, or it has ended (`codes::NOT_HELD`); it is an item or a
    /// session lock; or no server answered.
    pub async fn adopt(&self, proof: Proof) -> Result<Guard, Error> {
        let call = ClientCall::Request(ClientRequest::Adopt { proof });
        Ok(self.call_for_guard(call).await?.0)
    }
}
