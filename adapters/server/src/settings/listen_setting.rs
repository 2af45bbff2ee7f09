//! The two forms of `listen`: a table of three addresses, or one address as for `--listen`.

use super::{DEV_PORT, ListedMember};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize as _, Deserializer, Error, MapAccess, Visitor};
use std::fmt::{self, Formatter};
use tenure_core::base::value_parsers::{Address, AddressError, trim_pasted_value};

/// Reads the HTTP address of a server, whose port may be left out.
///
/// # Errors
///
/// The text says what is wrong.
pub fn parse_server_address(text: &str) -> Result<Address, String> {
    let text = trim_pasted_value(text).to_ascii_lowercase();
    let address = match Address::parse(&text) {
        Err(AddressError::NoPort) => Address::parse(&format!("{text}:{DEV_PORT}")),
        address => address,
    };
    address.map_err(|error| format!("{error}; write HOST or HOST:PORT"))
}

impl ListedMember {
    /// The server with this HTTP address. The port for native clients is one higher, and that for
    /// peers two higher.
    pub(super) fn at(http: Address) -> Result<Self, String> {
        let too_high = || format!("{http}: the port is too high, since the next two are also used");
        Ok(Self {
            client: http.above(1).ok_or_else(too_high)?.into(),
            peer: http.above(2).ok_or_else(too_high)?.into(),
            http: http.into(),
            location: String::new(),
        })
    }
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<ListedMember>, D::Error> {
    from.deserialize_any(ListenVisitor).map(Some)
}

/// Unlike an untagged enum, this keeps the errors that name a wrong key of the table.
struct ListenVisitor;

impl<'de> Visitor<'de> for ListenVisitor {
    type Value = ListedMember;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("\"HOST:PORT\", or a table with `http`, `client` and `peer`")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<ListedMember, E> {
        let invalid = |error| E::custom(format!("`listen`: {error}; write HOST:PORT"));
        ListedMember::at(Address::parse(text).map_err(invalid)?).map_err(E::custom)
    }

    fn visit_map<M: MapAccess<'de>>(self, table: M) -> Result<ListedMember, M::Error> {
        ListedMember::deserialize(MapAccessDeserializer::new(table))
    }
}
