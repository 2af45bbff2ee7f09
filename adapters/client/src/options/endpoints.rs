//! The addresses of the servers. Users may write either port, a URL or a bare host.

use super::Options;
use tenure_core::base::value_parsers::{Address, AddressError, trim_pasted_value};

/// The default port for native clients.
const NATIVE_PORT: u16 = 7601;

impl Options {
    /// The first bytes for a port of unknown kind. A port for HTTP is silent until it gets a request,
    /// and answers this one. A native port skips it: `GE` is an unassigned register of 16 bytes.
    pub const PORT_PROBE: &[u8; 18] = b"GET / HTTP/1.0\r\n\r\n";

    /// Reads `HOST:PORT`, a URL, or a bare host, which stands for the default native port.
    ///
    /// # Errors
    ///
    /// The text is none of these.
    pub fn parse_endpoint(text: &str) -> Result<Address, AddressError> {
        let text = trim_pasted_value(text);
        let (port, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (443, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (80, rest),
            Some((_, rest)) => (NATIVE_PORT, rest),
            None => (NATIVE_PORT, text),
        };
        let authority = rest.split('/').next().unwrap_or(rest);
        match Address::parse(authority) {
            // A bare number is a port without its host.
            Err(AddressError::NoPort) if authority.parse::<u32>().is_ok() => {
                Err(AddressError::NoHost)
            }
            Err(AddressError::NoPort) => Address::parse(&format!("{authority}:{port}")),
            parsed => parsed,
        }
    }

    /// The `HOST:PORT` of an endpoint. An invalid one stays as it is, and fails when it is dialed.
    pub fn normalize_endpoint(text: &str) -> String {
        Self::parse_endpoint(text).map_or_else(|_| text.to_owned(), String::from)
    }

    /// The path of a URL, without a slash at its end.
    pub fn url_path(url: &str) -> &str {
        let (_, rest) = trim_pasted_value(url).split_once("://").unwrap_or_default();
        let rest = rest.split(['?', '#']).next().unwrap_or(rest);
        rest.trim_start_matches(|character| character != '/')
            .trim_end_matches('/')
    }

    /// The usual native address of a server with this HTTP address: the next port, or the default one if
    /// HTTP has its standard port.
    pub fn native_beside(http: &Address) -> Option<Address> {
        match http.port() {
            80 | 443 => Self::parse_endpoint(http.host()).ok(),
            _ => http.above(1),
        }
    }

    /// Whether an address is a URL that asks for TLS.
    pub fn is_https(address: &str) -> bool {
        let parts = trim_pasted_value(address).split_once("://");
        parts.is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
    }
}
