//! The file of an API key or a client certificate, which may be replaced while the client runs.
//!
//! A read may block forever, as on a hung network file system. So it never runs on the thread that
//! renews locks, nor in the runtime's pool, for which the runtime waits when it ends.

use crate::options::{Options, api_key_in};
use crate::settings::{CertificateFiles, ClientCertificate};
use std::future::pending;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::config::SignedKey;
use tenure_rt::clock;
use tenure_rt::sync::watch;
use tenure_rt::tls::authority_in_api_key;

/// How long a new connection waits for the file, if the client has a key already.
const FRESH_KEY_TIMEOUT: Duration = Duration::from_millis(200);

/// How often the file is read at most, at the end of a signed key.
const SIGNED_KEY_POLL_MIN: Duration = Duration::from_millis(250);

/// How soon the file is read after a refused renewal.
const REFUSAL_POLL_DELAY: Duration = Duration::from_secs(1);

/// The result of a read of the file. `None` while the read runs.
type ReadResult = watch::Receiver<Option<Result<Credential, String>>>;

/// Gives the key for a new connection, or `None` if the client has none.
pub(super) type CredentialFuture = Pin<Box<dyn Future<Output = Option<Credential>> + Send>>;

#[derive(Clone, PartialEq)]
pub(super) enum Credential {
    ApiKey(String),
    Certificate(ClientCertificate),
}

#[derive(Clone)]
enum Source {
    ApiKey(PathBuf),
    Function(fn(bool) -> Option<String>),
    Certificate(CertificateFiles),
}

impl Source {
    fn read(&self, is_refused: bool) -> io::Result<Credential> {
        match self {
            Self::ApiKey(path) => api_key_in(path).map(Credential::ApiKey),
            Self::Function(source) => source(is_refused)
                .map(Credential::ApiKey)
                .ok_or(io::ErrorKind::NotFound.into()),
            Self::Certificate(files) => files.read().map(Credential::Certificate),
        }
    }
}

/// The file, and the key that the client got from it.
pub(super) struct CredentialFile {
    source: Source,
    /// The newest key that the client knows.
    current: Option<Credential>,
    /// Whether a renewal was refused since the last read.
    is_refused: bool,
    poll_interval: Duration,
    next_poll: HostTime,
    last_read: Option<ReadResult>,
    /// The read for which [`wait_until_replaced`] waits.
    poll: Option<ReadResult>,
}

impl CredentialFile {
    /// `None` if the options name no file. What they have from it serves until it is read.
    pub(super) fn new(options: &Options) -> Option<Self> {
        let api_key = Some(options.settings.api_key.0.clone()).filter(|key| !key.is_empty());
        Some(Self {
            source: match (&options.certificate, options.api_key_source) {
                (Some(certificate), _) => Source::Certificate(certificate.files().clone()),
                (None, Some(source)) => Source::Function(source),
                (None, None) => Source::ApiKey(options.api_key_file.clone()?),
            },
            current: options
                .certificate
                .clone()
                .map(Credential::Certificate)
                .or(api_key.map(Credential::ApiKey)),
            is_refused: false,
            poll_interval: options.key_poll_interval,
            next_poll: clock::now().plus(options.key_poll_interval),
            last_read: None,
            poll: None,
        })
    }

    /// Reads the key for a new connection. If the file is slow or unreadable, the previous key serves.
    pub(super) fn read(&mut self) -> CredentialFuture {
        let mut read = self.start_read();
        let previous = self.current.clone();
        Box::pin(async move {
            let result = match previous {
                None => Some(await_read(&mut read).await),
                Some(_) => clock::timeout(FRESH_KEY_TIMEOUT, await_read(&mut read)).await,
            };
            let result = result.unwrap_or_else(|| Err("its file does not answer".to_owned()));
            let key = result.inspect_err(|error| {
                tracing::warn!("the certificate or API key can't be read: {error}")
            });
            key.ok().or(previous)
        })
    }

    /// Records the key that a new connection uses. Returns whether it is another one.
    pub(super) fn on_used(&mut self, key: &Credential) -> bool {
        let is_other = self.current.replace(key.clone()).as_ref() != Some(key);
        self.next_poll = self.next_poll.min(clock::now().plus(self.poll_delay()));
        is_other
    }

    /// The usual interval may be longer than the rest of a lease.
    pub(super) fn on_renewal_refused(&mut self) {
        self.is_refused = true;
        self.next_poll = self.next_poll.min(clock::now().plus(REFUSAL_POLL_DELAY));
    }

    /// A signed key may expire within the usual interval, and a waiting claim would end with it.
    fn poll_delay(&self) -> Duration {
        if let Some(Credential::ApiKey(key)) = &self.current
            && let Some(key) = SignedKey::parse(key)
        {
            let left = key.expires().since(clock::time_of_day());
            return (left / 8).max(SIGNED_KEY_POLL_MIN).min(self.poll_interval);
        }
        self.poll_interval
    }

    /// Starts a read, unless one runs already.
    fn start_read(&mut self) -> ReadResult {
        if let Some(running) = self
            .last_read
            .as_ref()
            .filter(|result| result.borrow().is_none())
            && running.has_changed().is_ok()
        {
            return running.clone();
        }
        let (sender, receiver) = watch::channel(None);
        let source = self.source.clone();
        let is_refused = std::mem::take(&mut self.is_refused);
        let read = move || {
            sender.send_replace(Some(
                source.read(is_refused).map_err(|error| error.to_string()),
            ))
        };
        let thread = std::thread::Builder::new().name("api-key-file".to_owned());
        drop(thread.spawn(read)); // a failure closes the channel
        self.last_read.insert(receiver).clone()
    }
}

async fn await_read(read: &mut ReadResult) -> Result<Credential, String> {
    let result = read.wait_for(Option::is_some).await;
    let result = result.ok().and_then(|result| result.clone());
    result.unwrap_or_else(|| Err("no thread can be started".to_owned()))
}

/// Waits until the file has another key than the last connection used. Dropping the future loses
/// nothing.
pub(super) async fn wait_until_replaced(file: &mut Option<CredentialFile>) {
    let Some(file) = file else {
        return pending().await;
    };
    loop {
        clock::sleep_until(file.next_poll).await;
        let poll = file.poll.take().unwrap_or_else(|| file.start_read());
        let found = await_read(file.poll.insert(poll)).await.ok();
        file.poll = None;
        file.next_poll = clock::now().plus(file.poll_delay());
        // A file that is being written may have a part of the key.
        let found = found.filter(
            |credential| !matches!(credential, Credential::ApiKey(key) if authority_in_api_key(key).is_none()),
        );
        if found.is_some() && found != file.current {
            file.current = found;
            file.is_refused = false;
            return;
        }
    }
}

#[cfg(test)]
mod tests;
