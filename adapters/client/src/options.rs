//! The options of a client.

use crate::settings::{
    ClientCertificate, ClientSettings, DEFAULT_ENDPOINTS, ProxySetting, RouteSettings, Sources,
};
use bytes::Bytes;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, TraceId};
use tenure_core::base::token::{ApiKey, PrivateKey};
use tenure_core::base::value_parsers::{decode_text, trim_pasted_value};
use tenure_core::client::{Discovery, Members, SessionSettings, Settings};
use tenure_rt::clock::millis;
use tenure_rt::net::Dialer;

pub(crate) use listeners::Listeners;

mod endpoints;
mod listeners;

/// The default for [`Options::patience`].
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a client reads the file of its API key.
const KEY_FILE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The default for [`Options::measure_every`].
const MEASURE_EVERY: Duration = Duration::from_secs(300);
/// The least time for [`Options::measure_every`].
const MEASURE_EVERY_MIN: Duration = Duration::from_millis(100);

/// The options of a client.
#[derive(Clone, Debug)]
pub struct Options {
    pub(crate) settings: Settings,
    pub(crate) refusal_timeout: Option<Duration>,
    pub(crate) api_key_file: Option<PathBuf>,
    pub(crate) api_key_source: Option<fn(bool) -> Option<String>>,
    pub(crate) certificate: Option<ClientCertificate>,
    pub(crate) routes: RouteSettings,
    pub(crate) key_poll_interval: Duration,
    /// Whether the API key and its file come from the variables or a file of settings.
    is_key_inherited: bool,
    /// `None` if it follows from the API key.
    pub(crate) dialer: Option<Dialer>,
    pub(crate) requires_tls: bool,
    discovery: Option<bool>,
    pub(crate) known_members: Option<Members>,
    /// Whether no source has named a cluster.
    pub(crate) has_default_endpoints: bool,
    /// What is wrong with the files of settings, but does not prevent their use.
    pub(crate) warnings: Vec<String>,
    /// The warning for a server with `--dev` that lacks the zone, if `default` may then replace it.
    pub(crate) dev_zone_warning: Option<String>,
    pub(crate) listeners: Listeners,
    pub(crate) measure_every: Option<Duration>,
}

/// The options of the client's session.
#[derive(Clone, Debug)]
pub struct SessionOptions {
    /// How long the session and its locks last after the last keep-alive.
    pub ttl: Duration,
    /// A name for the client, at most 1 KiB. Empty, or unique among the open sessions. The text of
    /// a [`crate::Key`] with pairs, such as `{app="web", pid=7u32}`, counts as these pairs in any
    /// order, and operators can select sessions by them.
    pub identifier: String,
    /// Whether the client takes its locks one after the other and, while it holds one, waits for
    /// nothing but locks. Then a claim that would deadlock is refused (`deadlock`) instead of
    /// waiting until its timeout. Leave it off if several tasks use the client: one may release
    /// what another waits for, so nothing is refused.
    pub one_thread: bool,
    /// Makes the session's locks *connection locks*: they also end when the client has been
    /// connected to no server for this time, at least 2 s. So other clients get them soon after
    /// this process died, however long the ttl is. With `None` only the ttl counts.
    pub grace: Option<Duration>,
}

impl Options {
    /// Begins with the addresses of the servers, each as `host:port`, a URL or a bare host (port
    /// 7601). If a port turns out to be that of HTTP, the client uses the next one. At least one
    /// address is required, and any server answers all requests. With an `https://` URL the client
    /// uses only TLS, and also passes a reverse proxy. This reads no variable and no file: see [`Self::from_env`].
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints: Vec<String> = endpoints.into_iter().map(Into::into).collect();
        let mut routes = RouteSettings::default();
        routes.addresses.clone_from(&endpoints);
        Self {
            routes,
            certificate: None,
            requires_tls: endpoints.iter().any(|endpoint| Self::is_https(endpoint)),
            settings: Settings {
                endpoints,
                discovery: Discovery::Full,
                cluster: None,
                session: None,
                patience: DEFAULT_TIMEOUT,
                key: None,
                api_key: ApiKey::default(),
                on_behalf_of: String::new(),
                zone: String::new(),
                trace: TraceId::default(),
            },
            refusal_timeout: None,
            api_key_file: None,
            api_key_source: None,
            key_poll_interval: KEY_FILE_POLL_INTERVAL,
            is_key_inherited: false,
            dialer: None,
            discovery: None,
            known_members: None,
            has_default_endpoints: false,
            warnings: Vec::new(),
            dev_zone_warning: None,
            listeners: Listeners::default(),
            measure_every: Some(MEASURE_EVERY),
        }
    }

    /// Begins with the addresses, the API key and the zone of this process: those of the `TENURE_`
    /// variables, or else of the user's login, or else of `/etc/tenure/client.toml`. Without any
    /// address the client uses loopback, and warns unless that server runs with `--dev`.
    ///
    /// # Errors
    ///
    /// A variable or a file is invalid, or a file can't be read.
    pub fn from_env() -> io::Result<Self> {
        Self::new(Vec::<String>::new()).or_env()
    }

    /// Takes what these options lack from the sources of [`Self::from_env`]. The zone of a file applies
    /// unless its API key is of another cluster, or a server with `--dev` lacks that zone.
    ///
    /// # Errors
    ///
    /// As for [`Self::from_env`].
    pub fn or_env(self) -> io::Result<Self> {
        let api_key = match &self.api_key_file {
            Some(file) => format!("@{}", file.display()),
            None => self.settings.api_key.0.clone(),
        };
        let sources = Sources::of_process().endpoints(&self.settings.endpoints);
        let sources = sources.has_zone(!self.settings.zone.is_empty());
        Ok(self.or_settings(&sources.api_key(&api_key).read()?))
    }

    /// Takes what these options lack from `settings`.
    #[must_use]
    pub fn or_settings(mut self, settings: &ClientSettings) -> Self {
        let own = std::mem::replace(&mut self.routes, settings.routes.clone());
        self.routes.proxy = own.proxy.or(self.routes.proxy);
        match self.settings.endpoints.is_empty() {
            true => self.settings.endpoints = settings.endpoints(),
            false => self.routes.addresses.extend(own.addresses),
        }
        let is_default = |endpoint: &String| DEFAULT_ENDPOINTS.contains(&endpoint.as_str());
        self.has_default_endpoints =
            !settings.has_cluster() && self.settings.endpoints.iter().all(is_default);
        if self.settings.api_key.0.is_empty() && self.api_key_file.is_none() {
            self.settings.api_key = ApiKey(settings.api_key().unwrap_or_default().to_owned());
            self.api_key_file = settings.api_key_file().map(Path::to_owned);
            self.certificate.clone_from(&settings.certificate);
            self.is_key_inherited = true;
        }
        if self.settings.zone.is_empty() {
            settings
                .zone()
                .unwrap_or_default()
                .clone_into(&mut self.settings.zone);
            self.dev_zone_warning = settings.dev_zone_warning();
        }
        self.discovery = self.discovery.or(settings.discovery());
        self.requires_tls |= settings.requires_tls();
        self.warnings.extend_from_slice(settings.warnings());
        self
    }

    /// Whether the client uses addresses that servers tell it: those of the other members when its
    /// server fails, and those of the group that owns its zone. The default is that it does, after it
    /// has checked them. Switch it off if all connections must pass a proxy.
    #[must_use]
    pub const fn discovery(mut self, is_on: bool) -> Self {
        self.discovery = Some(is_on);
        self
    }

    /// Connects through a forward proxy: `http://USER:PASSWORD@HOST:PORT`, `env` for `HTTPS_PROXY` and
    /// `NO_PROXY`, or `none`.
    ///
    /// # Errors
    ///
    /// The URL is invalid.
    pub fn proxy(mut self, proxy: &str) -> io::Result<Self> {
        let parsed = ProxySetting::parse(proxy, &|name| std::env::var_os(name));
        let invalid =
            |reason| io::Error::new(io::ErrorKind::InvalidInput, format!("the proxy: {reason}"));
        self.routes.proxy = Some(parsed.map_err(invalid)?);
        Ok(self)
    }

    /// Gives warnings about the settings to `listener`, instead of standard error. It must not block.
    #[must_use]
    pub fn on_warning(mut self, listener: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.listeners.on_warning = Arc::new(listener);
        self
    }

    /// Tells `listener` the members on each connection, and whenever they may have changed, unless
    /// [`Self::discovery`] is off. It must not block.
    #[must_use]
    pub fn on_members(mut self, listener: impl Fn(Members) + Send + Sync + 'static) -> Self {
        self.listeners.on_members = Arc::new(listener);
        self
    }

    /// Begins with the members that [`Self::on_members`] of an earlier client was told. So this one
    /// finds the cluster even if no configured address answers any more.
    #[must_use]
    pub fn known_members(mut self, members: Members) -> Self {
        self.known_members = Some(members);
        self
    }

    /// How to connect. By default a client with an API key uses TLS, and accepts only servers of the
    /// cluster that the key names. Without a key it uses a plain connection, which servers accept on
    /// loopback.
    #[must_use]
    pub fn dialer(mut self, dialer: Dialer) -> Self {
        self.dialer = Some(dialer);
        self
    }

    /// Gives the client a session. The client opens it, keeps it alive and takes it along to other
    /// servers, and its locks last as long as the session. Without a session, each lock has its own
    /// ttl.
    #[must_use]
    pub fn session(mut self, session: SessionOptions) -> Self {
        self.settings.session = Some(SessionSettings {
            ttl_ms: millis(session.ttl),
            identifier: Bytes::from(session.identifier),
            threads: !session.one_thread,
            grace_ms: session.grace.map(millis),
        });
        self
    }

    /// How long the client tries a call before it fails. The default is 30 s. The waiting time of a
    /// claim is added, and so is the time until its turn while servers answer other calls.
    #[must_use]
    pub const fn patience(mut self, patience: Duration) -> Self {
        self.settings.patience = patience;
        self
    }

    /// Makes calls fail early if all servers have refused the connection for this time and none has
    /// ever answered this client, as after a typing error in an address. By default only
    /// [`Self::patience`] ends such calls, since a server may be starting.
    #[must_use]
    pub const fn refusals(mut self, timeout: Duration) -> Self {
        self.refusal_timeout = Some(timeout);
        self
    }

    /// The longest time between two measurements of all endpoints, at least 100 ms. The default is
    /// 5 min. The client moves to a server that answers clearly faster than its own, at a moment
    /// when that can cost no lock and no position in a queue. With `None` it measures nothing,
    /// and stays with its server until that fails, even if that forwards to another group.
    #[must_use]
    pub fn measure_every(mut self, longest: Option<Duration>) -> Self {
        self.measure_every = longest.map(|longest| longest.max(MEASURE_EVERY_MIN));
        self
    }

    /// Requires this cluster. The client does not use servers of another one.
    #[must_use]
    pub const fn cluster(mut self, cluster: ClusterId) -> Self {
        self.settings.cluster = Some(cluster);
        self
    }

    /// Binds the tokens of the client's grants to this key, so that a stolen token is useless.
    /// Another process needs the key too to renew or release the locks.
    #[must_use]
    pub fn key(mut self, key: PrivateKey) -> Self {
        self.settings.key = Some(key);
        self
    }

    /// The API key of a user, whose rights the client gets. Without one it has the rights of any
    /// client: all at a loopback port, and none elsewhere. If a server with TLS has issued the key, the
    /// client uses TLS, whatever [`Self::dialer`] says.
    #[must_use]
    pub fn api_key(mut self, api_key: impl Into<String>) -> Self {
        self.settings.api_key = ApiKey(trim_pasted_value(&api_key.into()).to_owned());
        if std::mem::take(&mut self.is_key_inherited) {
            self.certificate = None;
            self.api_key_file = None;
        }
        self
    }

    /// As [`Self::api_key`], with the API key in this file. The key can be replaced while the client
    /// runs: within 5 s the client connects anew with the new one, and keeps its locks. It then also
    /// recognizes the servers by the new key.
    #[must_use]
    pub fn api_key_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.api_key_file = Some(file.into());
        if std::mem::take(&mut self.is_key_inherited) {
            self.certificate = None;
            self.settings.api_key = ApiKey::default();
        }
        self
    }

    /// Asks `source` for a successor of [`Self::api_key`], as [`Self::api_key_file`] reads a file. It runs
    /// in a thread of its own. Its argument tells whether the servers have refused a renewal with the last key.
    #[must_use]
    pub const fn api_key_source(mut self, source: fn(bool) -> Option<String>) -> Self {
        self.api_key_source = Some(source);
        self
    }

    /// Makes the client act on behalf of a user of its own, as a file system does. The rights are
    /// those of the API key. Limits apply to that user alone.
    #[must_use]
    pub fn on_behalf_of(mut self, user: impl Into<String>) -> Self {
        self.settings.on_behalf_of = user.into();
        self
    }

    /// The zone of the locks. The default is `default`.
    #[must_use]
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.settings.zone = zone.into();
        self.dev_zone_warning = None;
        self
    }

    /// The identifier of the W3C trace to which the client's requests belong. The servers log it.
    #[must_use]
    pub const fn trace(mut self, trace: TraceId) -> Self {
        self.settings.trace = trace;
        self
    }

    /// The settings for the core's client.
    pub(crate) fn core_settings(&self) -> Settings {
        let endpoints = self.settings.endpoints.iter();
        Settings {
            endpoints: endpoints
                .map(|endpoint| Self::normalize_endpoint(endpoint))
                .collect(),
            discovery: match (self.discovery, self.measure_every) {
                (Some(false), _) => Discovery::Off,
                (_, None) => Discovery::AfterFailure,
                (_, Some(_)) => Discovery::Full,
            },
            ..self.settings.clone()
        }
    }

    pub(crate) const fn has_session(&self) -> bool {
        self.settings.session.is_some()
    }
}

/// The API key in a file.
///
/// # Errors
///
/// The file can't be read, or holds no text.
pub fn api_key_in(file: &Path) -> io::Result<String> {
    let file_error = |kind, error: &dyn Display| {
        let file = file.display();
        io::Error::new(kind, format!("{file}: {error}"))
    };
    let bytes = std::fs::read(file).map_err(|error| file_error(error.kind(), &error))?;
    let key =
        decode_text(&bytes).map_err(|error| file_error(io::ErrorKind::InvalidData, &error))?;
    match trim_pasted_value(key) {
        // Without a key, a server on loopback would allow everything.
        "" => Err(file_error(io::ErrorKind::InvalidData, &"it has no API key")),
        key => Ok(key.to_owned()),
    }
}
