//! The proxies between a client and its servers: a forward proxy, and ingresses, which end TLS.

use super::ForwardProxy;
use crate::tls::{Connector, read_trusted_authorities};
use crate::{lock, run_blocking};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, OnceLock};
use tenure_core::base::value_parsers::Address;

/// The most addresses whose names are remembered. Those of a name may change for ever.
const RESOLVED_MAX: usize = 256;

/// Why a proxy or a tunnel cannot be passed. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RouteError {
    message: String,
    is_permanent: bool,
}

impl RouteError {
    pub(super) const fn temporary(message: String) -> Self {
        Self {
            message,
            is_permanent: false,
        }
    }

    pub(super) const fn permanent(message: String) -> Self {
        Self {
            message,
            is_permanent: true,
        }
    }

    /// The cause of `error`, if it is one of these.
    pub fn of(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    /// Whether a retry cannot help before a setting changes.
    pub const fn is_permanent(&self) -> bool {
        self.is_permanent
    }
}

impl From<RouteError> for io::Error {
    fn from(error: RouteError) -> Self {
        Self::other(error)
    }
}

/// The proxies that the settings of a client allow.
#[derive(Debug, Default)]
pub struct Routes {
    ingresses: Vec<Ingress>,
    proxy: Option<ForwardProxy>,
    ignores_https_proxy: bool,
    /// Clients dial each address of a name by itself. The latest look-up comes first.
    resolved: Mutex<VecDeque<(SocketAddr, String)>>,
}

impl Routes {
    /// `ignores_https_proxy` says that `HTTPS_PROXY` is set, and that no setting decides on its use.
    pub fn new(
        ingresses: Vec<Ingress>,
        proxy: Option<ForwardProxy>,
        ignores_https_proxy: bool,
    ) -> Self {
        Self {
            ingresses,
            proxy,
            ignores_https_proxy,
            resolved: Mutex::default(),
        }
    }

    pub(super) fn on_resolved(&self, name: &str, addresses: &[SocketAddr]) {
        if name.parse::<SocketAddr>().is_ok() {
            return;
        }
        let mut resolved = lock(&self.resolved);
        resolved.retain(|(known, its_name)| its_name != name || !addresses.contains(known));
        for address in addresses {
            resolved.push_front((*address, name.to_owned()));
        }
        resolved.truncate(RESOLVED_MAX);
    }

    /// Only names that bypass the proxy are resolved, so their addresses bypass it too.
    pub(super) fn proxy_for(&self, address: &Address) -> Option<&ForwardProxy> {
        let is_resolved = || {
            lock(&self.resolved)
                .iter()
                .any(|(resolved, _)| Some(resolved.ip()) == address.ip())
        };
        self.proxy
            .as_ref()
            .filter(|proxy| proxy.applies_to(address) && !is_resolved())
    }

    pub(super) fn ingress_at(&self, address: &str) -> Option<&Ingress> {
        let named = |name: &str| {
            self.ingresses
                .iter()
                .find(|ingress| ingress.address == name)
        };
        named(address).or_else(|| {
            let address: SocketAddr = address.parse().ok()?;
            lock(&self.resolved)
                .iter()
                .filter(|(resolved, _)| *resolved == address)
                .find_map(|(_, name)| named(name))
        })
    }

    pub(super) fn unused_proxy_advice(&self) -> Option<&'static str> {
        self.ignores_https_proxy
            .then_some("HTTPS_PROXY is set, but not used: to use it, set TENURE_PROXY=env")
    }
}

/// An `https://` URL, at which a reverse proxy with a certificate of its own may answer.
#[derive(Debug)]
pub struct Ingress {
    address: String,
    path: String,
    authorities: Option<String>,
    http_refusal: Option<String>,
    connector: OnceLock<Connector>,
    state: Mutex<IngressState>,
}

/// What the last connection to a URL has found.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum IngressState {
    /// A server, or nothing that is trusted.
    Unseen,
    Working,
    /// A proxy that has opened no tunnel.
    Failing,
}

impl Ingress {
    /// `authorities` is the value of `TENURE_CA`. Without it, those of the system are trusted.
    pub fn new(address: &Address, path: &str, authorities: Option<String>) -> Self {
        const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
        Self {
            address: address.to_string(),
            path: utf8_percent_encode(path, ESCAPED).to_string(),
            authorities,
            http_refusal: None,
            connector: OnceLock::new(),
            state: Mutex::new(IngressState::Unseen),
        }
    }

    /// If there is a reason, only tunnels may pass. Those show the proxy no secret.
    #[must_use]
    pub fn refusing_http(self, reason: Option<String>) -> Self {
        Self {
            http_refusal: reason,
            ..self
        }
    }

    /// The value for the header `Host`.
    pub fn host(&self) -> &str {
        self.address.strip_suffix(":443").unwrap_or(&self.address)
    }

    /// What precedes the paths of the API.
    pub fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn has_default_port(&self) -> bool {
        self.host() != self.address
    }

    pub(super) fn state(&self) -> IngressState {
        *lock(&self.state)
    }

    pub(super) fn set_state(&self, state: IngressState) {
        *lock(&self.state) = state;
    }

    pub(super) fn check_http(&self) -> Result<(), RouteError> {
        self.http_refusal
            .clone()
            .map(RouteError::permanent)
            .map_or(Ok(()), Err)
    }

    /// Reads the CAs when they are first needed. `None` if the system has none.
    pub(super) async fn connector(&self) -> io::Result<Option<&Connector>> {
        if let Some(known) = self.connector.get() {
            return Ok(Some(known));
        }
        let address = Address::parse(&self.address).map_err(io::Error::other)?;
        let named = self.authorities.clone();
        let load = move || {
            let pem = read_trusted_authorities(named.as_deref())?;
            pem.map(|pem| {
                Connector::for_external_host(address.host(), &pem).map_err(io::Error::other)
            })
            .transpose()
        };
        let loaded = run_blocking(load).await?.map_err(|error| {
            RouteError::permanent(format!(
                "the trusted CAs can't be read: {error}; check TENURE_CA and SSL_CERT_FILE"
            ))
        })?;
        Ok(loaded.map(|loaded| self.connector.get_or_init(|| loaded)))
    }
}
