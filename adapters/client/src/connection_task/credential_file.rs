//! The file of an API key, which may be replaced while the client runs.
//!
//! A read may block forever, as on a hung network file system. So it never runs on the thread that
//! renews locks, nor in the runtime's pool, for which the runtime waits when it ends.

use crate::options::api_key_in;
use std::future::pending;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;
use tenure_rt::sync::watch;
use tenure_rt::tls::authority_in_api_key;

/// How long a new connection waits for the file, if the client has a key already.
const FRESH_KEY_TIMEOUT: Duration = Duration::from_millis(200);

/// The result of a read of the file. `None` while the read runs.
type ReadResult = watch::Receiver<Option<Result<String, String>>>;

/// Gives the key for a new connection, or `None` if the client has none.
pub(super) type KeyFuture = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

/// The file, and the key that the client got from it.
#[derive(Debug)]
pub(super) struct ApiKeyFile {
    path: PathBuf,
    /// The newest key that the client knows.
    current_key: Option<String>,
    poll_interval: Duration,
    next_poll: HostTime,
    last_read: Option<ReadResult>,
    /// The read for which [`wait_until_replaced`] waits.
    poll: Option<ReadResult>,
}

impl ApiKeyFile {
    /// `initial_key` serves until the file is read. It may be empty.
    pub(super) fn new(path: PathBuf, initial_key: &str, poll_interval: Duration) -> Self {
        Self {
            path,
            current_key: (!initial_key.is_empty()).then(|| initial_key.to_owned()),
            poll_interval,
            next_poll: clock::now().plus(poll_interval),
            last_read: None,
            poll: None,
        }
    }

    /// Reads the key for a new connection. If the file is slow or unreadable, the previous key serves.
    pub(super) fn read(&mut self) -> KeyFuture {
        let mut read = self.start_read();
        let previous = self.current_key.clone();
        Box::pin(async move {
            let result = match previous {
                None => Some(await_read(&mut read).await),
                Some(_) => clock::timeout(FRESH_KEY_TIMEOUT, await_read(&mut read)).await,
            };
            let result = result.unwrap_or_else(|| Err("its file does not answer".to_owned()));
            let key =
                result.inspect_err(|error| tracing::warn!("the API key can't be read: {error}"));
            key.ok().or(previous)
        })
    }

    /// Records the key that a new connection uses.
    pub(super) fn on_key_used(&mut self, key: &str) {
        self.current_key = Some(key.to_owned());
    }

    /// Starts a read, unless one runs already.
    fn start_read(&mut self) -> ReadResult {
        if let Some(running) = self.last_read.as_ref().filter(|it| it.borrow().is_none())
            && running.has_changed().is_ok()
        {
            return running.clone();
        }
        let (sender, receiver) = watch::channel(None);
        let path = self.path.clone();
        let read =
            move || sender.send_replace(Some(api_key_in(&path).map_err(|it| it.to_string())));
        let thread = std::thread::Builder::new().name("api-key-file".to_owned());
        drop(thread.spawn(read)); // a failure closes the channel
        self.last_read.insert(receiver).clone()
    }
}

async fn await_read(read: &mut ReadResult) -> Result<String, String> {
    let result = read.wait_for(Option::is_some).await;
    let result = result.ok().and_then(|result| result.clone());
    result.unwrap_or_else(|| Err("no thread can be started".to_owned()))
}

/// Waits until the file has another key than the last connection used. Dropping the future loses
/// nothing.
pub(super) async fn wait_until_replaced(file: &mut Option<ApiKeyFile>) {
    let Some(file) = file else {
        return pending().await;
    };
    loop {
        clock::sleep_until(file.next_poll).await;
        let poll = file.poll.take().unwrap_or_else(|| file.start_read());
        let found = await_read(file.poll.insert(poll)).await.ok();
        file.poll = None;
        file.next_poll = clock::now().plus(file.poll_interval);
        // A file that is being written may have a part of the key.
        let found = found.filter(|key| authority_in_api_key(key).is_some());
        if found.is_some() && found != file.current_key {
            file.current_key = found;
            return;
        }
    }
}
