//! Makes connections: decides on TLS, and finds the native port beside one for HTTP.

use super::BoxFuture;
use super::slow_dials::SlowDials;
use crate::options::Options;
use crate::settings::ClientCertificate;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::value_parsers::Address;
use tenure_core::client::{CONNECT_TIMEOUT, Client};
use tenure_rt::net::{Dialer, RouteError, Routes, Stream};
use tenure_rt::tls::{ConnectionPurpose, authority_in_api_key, is_other_cluster_error};

/// The first bytes of an answer over HTTP.
const HTTP: &[u8] = b"HTTP/";
/// The most addresses whose kind of port is remembered. Those of a name may change for ever.
const KNOWN_PORTS_MAX: usize = 256;

/// How urgent one connection is.
#[derive(Clone, Copy)]
pub(super) struct Urgency {
    pub(super) purpose: ConnectionPurpose,
    pub(super) timeout: Duration,
}

impl Urgency {
    pub(super) const MEASUREMENT: Self = Self {
        purpose: ConnectionPurpose::Measure,
        timeout: CONNECT_TIMEOUT,
    };

    /// That of the client's current attempt.
    pub(super) fn of(client: &Client) -> Self {
        Self {
            purpose: match client.has_work_in_progress() {
                true => ConnectionPurpose::Resume,
                false => ConnectionPurpose::Begin,
            },
            timeout: client.connect_timeout(),
        }
    }
}

/// How one client connects.
pub(super) struct Dialing {
    dialer: Dialer,
    routes: Arc<Routes>,
    /// What the user can do about the last failure, and whether a warning has said so.
    advice: Option<String>,
    has_advised: bool,
    slow_dials: SlowDials,
    /// Whether the program has chosen the dialer. Otherwise it follows from the API key.
    is_chosen: bool,
    requires_tls: bool,
    /// Whether the API key is damaged, so that it does not tell which servers may get it.
    has_malformed_key: bool,
    /// Whether a configured address has had TLS. Then the learned ones need it too.
    has_seen_tls: bool,
    /// The native address for each configured one that has answered.
    native: BTreeMap<String, String>,
    /// The configured address that was dialed last, until it answers for the first time.
    unknown_port: Option<String>,
}

impl Dialing {
    pub(super) fn new(options: &Options) -> Self {
        let mut dialing = Self {
            dialer: options.dialer.clone().unwrap_or(Dialer::PLAIN),
            routes: options
                .dialer
                .as_ref()
                .and_then(Dialer::routes)
                .unwrap_or_else(|| options.routes.to_routes()),
            advice: None,
            has_advised: false,
            slow_dials: SlowDials::default(),
            is_chosen: options.dialer.is_some(),
            requires_tls: options.requires_tls,
            has_malformed_key: false,
            has_seen_tls: false,
            native: BTreeMap::new(),
            unknown_port: None,
        };
        match &options.certificate {
            Some(certificate) => dialing.use_certificate(certificate),
            None => dialing.protect(&options.settings.api_key.0),
        }
        dialing
    }

    /// Whether TLS is required, and no API key has told which servers to trust.
    pub(super) const fn lacks_authority(&self) -> bool {
        self.requires_tls && !self.is_chosen && !self.dialer.has_tls()
    }

    pub(super) const fn has_malformed_key(&self) -> bool {
        self.has_malformed_key
    }

    /// Recognizes the servers by this API key from now on.
    pub(super) fn use_api_key(&mut self, api_key: &str) {
        if let Some(authority) = authority_in_api_key(api_key) {
            self.dialer = self.dialer.to_cluster(authority);
        }
        self.protect(api_key);
    }

    pub(super) fn use_certificate(&mut self, certificate: &ClientCertificate) {
        self.dialer = certificate.dialer().or_routes(&self.routes);
    }

    /// Forgets the connections that were begun with earlier credentials.
    pub(super) fn on_credential_replaced(&mut self) {
        self.slow_dials = SlowDials::default();
    }

    fn protect(&mut self, api_key: &str) {
        let is_open = !self.is_chosen && !self.dialer.has_tls();
        let dialer = Dialer::for_api_key(api_key).filter(|_| is_open);
        let is_meant_as_key = api_key.contains("tnr_") || api_key.starts_with('@');
        self.has_malformed_key = is_open && dialer.is_none() && is_meant_as_key;
        let dialer = dialer
            .unwrap_or_else(|| self.dialer.clone())
            .protecting(api_key)
            .or_routes(&self.routes);
        self.dialer = match self.requires_tls {
            true => dialer.without_fallback(),
            false => dialer,
        };
    }

    pub(super) fn dialer(&self, is_learned: bool) -> Dialer {
        match is_learned && self.has_seen_tls {
            true => self.dialer.clone().without_fallback(),
            false => self.dialer.clone(),
        }
    }

    /// If the client was given an HTTP port, only those ports may be open at the other servers too.
    pub(super) fn uses_http_ports(&self) -> bool {
        self.has_seen_tls && self.native.iter().any(|(given, native)| given != native)
    }

    /// Connects in the way that earlier answers at this address have shown.
    pub(super) fn connect(
        &self,
        address: &str,
        is_learned: bool,
        urgency: Urgency,
    ) -> BoxFuture<io::Result<Stream>> {
        let native = self
            .native
            .get(address)
            .filter(|other| *other != address)
            .cloned();
        let address = address.to_owned();
        let Urgency { purpose, timeout } = urgency;
        let dialer = self.dialer(is_learned).with_purpose(purpose);
        let uses_http_ports = self.uses_http_ports();
        Box::pin(async move {
            match native {
                Some(native) => dialer.dial_beside_http(&address, &native, timeout).await,
                None if is_learned => {
                    dial_learned(&dialer, &address, uses_http_ports, timeout).await
                }
                None => dialer.dial_endpoint(&address, timeout).await,
            }
        })
    }

    /// A program that has chosen the dialer, such as `tenure`, diagnoses it by itself.
    pub(super) fn on_connect_error(&mut self, error: &io::Error) {
        let advice = self
            .dialer
            .advice_for(error)
            .map(|advice| format!("{error}. {advice}"));
        let advice = advice.or_else(|| {
            (RouteError::of(error).is_some() || is_other_cluster_error(error))
                .then(|| error.to_string())
        });
        self.advice = advice.filter(|_| !self.is_chosen && !self.has_advised);
    }

    /// The warning for a call that has failed, once in an outage.
    pub(super) fn take_advice(&mut self) -> Option<String> {
        let advice = self.advice.take()?;
        self.has_advised = true;
        Some(format!("a server can't be reached: {advice}"))
    }

    pub(super) fn dial(
        &mut self,
        address: &str,
        is_learned: bool,
        urgency: Urgency,
    ) -> BoxFuture<io::Result<Stream>> {
        let is_known = is_learned || self.native.contains_key(address);
        self.unknown_port = (!is_known).then(|| address.to_owned());
        if self.lacks_authority() || self.has_malformed_key {
            return Box::pin(async { Err(io::Error::other("TLS needs a valid API key")) });
        }
        tracing::debug!(%address, "connecting");
        if let Some(error) = self.slow_dials.take_error() {
            self.on_connect_error(&error);
        } else if self.advice.is_none() {
            self.on_connect_error(&io::ErrorKind::TimedOut.into()); // the core's timeout reports nothing
        }
        let connect = self.connect(address, is_learned, urgency);
        let is_http_port = self
            .native
            .get(address)
            .is_some_and(|other| other != address);
        match self.dialer.may_be_ingress(address)
            || self.dialer.uses_proxy_for(address)
            || is_http_port && self.dialer.has_tls()
        {
            true => self.slow_dials.resume_or_start(address, connect),
            false => connect,
        }
    }

    /// Notes that the last dial has succeeded. Returns the first bytes to send.
    pub(super) fn on_connected(&mut self, stream: &Stream) -> &'static [u8] {
        self.advice = None;
        self.has_advised = false;
        self.has_seen_tls |= stream.has_tls();
        match self.unknown_port {
            Some(_) => Options::PORT_PROBE,
            None => &[],
        }
    }

    /// Handles bytes that arrived on the connection. If they show that the port is that of HTTP,
    /// returns its address, which must be dialed again and then leads to the native port.
    pub(super) fn redirect_if_http_port(&mut self, bytes: &[u8]) -> Option<String> {
        let address = self.unknown_port.take()?;
        let http = Address::parse(&address)
            .ok()
            .filter(|_| bytes.starts_with(HTTP));
        let beside = http.as_ref().and_then(Options::native_beside);
        if self.native.len() == KNOWN_PORTS_MAX {
            self.native.clear();
        }
        let native = beside
            .as_ref()
            .map_or_else(|| address.clone(), ToString::to_string);
        self.native.insert(address.clone(), native);
        beside.map(|_| address)
    }
}

/// Connects to the native port of a member, or with `uses_http_ports` through a tunnel at the port before it.
pub(super) async fn dial_learned(
    dialer: &Dialer,
    native: &str,
    uses_http_ports: bool,
    timeout: Duration,
) -> io::Result<Stream> {
    let http_address = || {
        let (host, port) = native.rsplit_once(':')?;
        Some(format!(
            "{host}:{}",
            port.parse::<u16>().ok()?.checked_sub(1)?
        ))
    };
    match http_address().filter(|_| uses_http_ports) {
        Some(http) => dialer.dial_beside_http(&http, native, timeout).await,
        None => dialer.dial(native, timeout).await,
    }
}
