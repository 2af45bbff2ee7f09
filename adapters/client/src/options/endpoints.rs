//! The addresses of the servers. Users may write either port, a URL or a bare host.

use super::Options;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use tenure_core::base::value_parsers::{Address, AddressError, trim_pasted_value};
use tenure_core::client::CONNECT_TIMEOUT;
use tenure_rt::net::{Dialer, Stream};

/// The default port for native clients.
const NATIVE_PORT: u16 = 7601;
/// The first bytes of an answer over HTTP.
const HTTP: &[u8] = b"HTTP/";

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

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

    /// The usual native address of a server with this HTTP address: the next port, or the default one if
    /// HTTP has its standard port.
    pub fn native_beside(http: &Address) -> Option<Address> {
        match http.port() {
            80 | 443 => Self::parse_endpoint(http.host()).ok(),
            _ => http.above(1),
        }
    }
}

/// The addresses that one client dials. One that turns out to speak HTTP is replaced by the native
/// address beside it.
pub(crate) struct Endpoints {
    addresses: Arc<[String]>,
    /// For each address, whether it is final: a server has greeted there, or it was replaced.
    is_final: Vec<bool>,
    /// The index of the address that was dialed last.
    dialed: usize,
    /// How many addresses the user has given. One of the zone's owner may follow.
    configured: usize,
}

impl Endpoints {
    /// An invalid address stays as it is, and fails when it is dialed.
    pub(crate) fn new(addresses: Vec<String>) -> Self {
        let parsed = |text: String| Options::parse_endpoint(&text).map_or(text, String::from);
        Self {
            is_final: vec![false; addresses.len()],
            configured: addresses.len(),
            addresses: addresses.into_iter().map(parsed).collect(),
            dialed: 0,
        }
    }

    pub(crate) fn addresses(&self) -> Arc<[String]> {
        Arc::clone(&self.addresses)
    }

    /// Adds a server of the group that owns the zone, in place of an earlier one.
    pub(crate) fn set_owner(&mut self, address: String) {
        let configured = self.addresses.iter().take(self.configured).cloned();
        self.addresses = configured.chain([address]).collect();
        self.is_final.resize(self.addresses.len(), true);
    }

    pub(crate) fn dial(&mut self, dialer: &Dialer, server: usize) -> BoxFuture<io::Result<Stream>> {
        let endpoint = self.addresses.get(server).cloned().unwrap_or_default();
        tracing::debug!(%endpoint, "connecting");
        self.dialed = server;
        let dialer = dialer.clone();
        Box::pin(async move { dialer.dial(&endpoint, CONNECT_TIMEOUT).await })
    }

    /// The first bytes to send after the last dial has succeeded.
    pub(crate) fn port_probe_bytes(&self) -> &'static [u8] {
        match self.is_final.get(self.dialed) {
            Some(false) => Options::PORT_PROBE,
            Some(true) | None => &[],
        }
    }

    /// Handles bytes that arrived on the connection. If they show that the port is that of HTTP,
    /// returns the index of its address, which was replaced and must be dialed again.
    pub(crate) fn redirect_if_http_port(&mut self, bytes: &[u8]) -> Option<usize> {
        let server = self.dialed;
        let was_final = std::mem::replace(self.is_final.get_mut(server)?, true);
        if was_final || !bytes.starts_with(HTTP) {
            return None;
        }
        let http = Address::parse(&self.addresses[server]).ok()?;
        Arc::make_mut(&mut self.addresses)[server] = Options::native_beside(&http)?.into();
        Some(server)
    }
}
