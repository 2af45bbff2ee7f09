//! The options of a client.

use bytes::Bytes;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, TraceId};
use tenure_core::base::token::{ApiKey, PrivateKey};
use tenure_core::base::value_parsers::{decode_text, trim_pasted_value};
use tenure_core::client::{SessionSettings, Settings};
use tenure_rt::clock::millis;
use tenure_rt::net::Dialer;

pub(crate) use endpoints::Endpoints;

mod endpoints;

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
    pub(crate) endpoints: Vec<String>,
    pub(crate) settings: Settings,
    pub(crate) refusal_timeout: Option<Duration>,
    pub(crate) api_key_file: Option<PathBuf>,
    pub(crate) key_poll_interval: Duration,
    pub(crate) dialer: Dialer,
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
    /// address is required, and any server answers all requests.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints: Vec<String> = endpoints.into_iter().map(Into::into).collect();
        Self {
            settings: Settings {
                servers: endpoints.len(),
                cluster: None,
                session: None,
                patience: DEFAULT_TIMEOUT,
                key: None,
                api_key: ApiKey::default(),
                on_behalf_of: String::new(),
                zone: String::new(),
                trace: TraceId::default(),
            },
            endpoints,
            refusal_timeout: None,
            api_key_file: None,
            key_poll_interval: KEY_FILE_POLL_INTERVAL,
            dialer: Dialer::PLAIN,
            measure_every: Some(MEASURE_EVERY),
        }
    }

    /// How to connect: with TLS, and as which user. The default is a plain connection, which
    /// servers accept on loopback.
    #[must_use]
    pub fn dialer(mut self, dialer: Dialer) -> Self {
        self.dialer = dialer;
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
    /// claim is added.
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
        self.settings.api_key = ApiKey(api_key.into());
        self
    }

    /// As [`Self::api_key`], with the API key in this file. The key can be replaced while the client
    /// runs: within 5 s the client connects anew with the new one, and keeps its locks. It then also
    /// recognizes the servers by the new key.
    #[must_use]
    pub fn api_key_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.api_key_file = Some(file.into());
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
        self
    }

    /// The identifier of the W3C trace to which the client's requests belong. The servers log it.
    #[must_use]
    pub const fn trace(mut self, trace: TraceId) -> Self {
        self.settings.trace = trace;
        self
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
