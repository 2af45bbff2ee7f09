//! The user of a connection, on the client's side.

use super::client_connection::{ClientConnection, ServerMessage};
use super::fields::Field;
use super::stream_registers::{RegisterError, Registers};
use super::{opcodes as n, put_execute, put_fixed, put_flag, put_text, truncate_text};
use crate::base::ids::RequestId;
use crate::base::token::ApiKey;
use bytes::BytesMut;

impl ClientConnection {
    /// Uses the rights of the user that the API key belongs to.
    #[must_use]
    pub fn with_api_key(mut self, api_key: &ApiKey) -> Self {
        self.api_key = api_key.clone();
        self
    }

    /// Lets the client act on behalf of a user of its own. The rights are those of the API key.
    /// Limits apply to that user alone.
    #[must_use]
    pub fn on_behalf_of(mut self, user: &str) -> Self {
        self.on_behalf_of = user.into();
        self
    }

    /// Sends what the server remembers for the whole connection, the first time.
    pub(super) fn write_preamble(&mut self, out: &mut BytesMut) {
        put_flag(
            out,
            n::MEMBERS_WANTED,
            core::mem::take(&mut self.wants_members),
        );
        let ApiKey(api_key) = core::mem::take(&mut self.api_key);
        if !api_key.is_empty() {
            self.authenticate(RequestId::default(), &api_key, out);
        }
        let zone = core::mem::take(&mut self.zone);
        if !zone.is_empty() {
            put_text(out, n::ZONE, zone.as_bytes());
        }
        let other = core::mem::take(&mut self.on_behalf_of);
        if !other.is_empty() {
            put_text(
                out,
                n::ON_BEHALF_OF,
                truncate_text(n::ON_BEHALF_OF, other.as_bytes()),
            );
        }
    }

    /// Makes this and all later requests of the connection as the user of an API key.
    pub fn authenticate(&mut self, id: RequestId, api_key: &str, out: &mut BytesMut) {
        put_fixed(out, n::REQUEST_ID, &id.get().to_be_bytes());
        put_text(
            out,
            n::PASSWORD,
            truncate_text(n::PASSWORD, api_key.as_bytes()),
        );
        put_execute(out, n::AUTHENTICATE);
    }
}

pub(super) fn read_authenticated(registers: &Registers) -> Result<ServerMessage, RegisterError> {
    Ok(ServerMessage::Authenticated {
        user: Field::get_optional(registers, n::USERNAME)?.unwrap_or_default(),
        slot: Field::get(registers, n::LOG_INDEX)?,
    })
}
