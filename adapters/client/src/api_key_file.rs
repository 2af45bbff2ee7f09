//! The file of an API key, which may be replaced while the client runs.

use crate::options::api_key_in;
use std::future::pending;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;
use tenure_rt::tls::AuthorityId;

/// The file, and the key that the client got from it.
#[derive(Debug)]
pub(crate) struct ApiKeyFile {
    path: PathBuf,
    /// The key that the last connection used.
    current_key: String,
    poll_interval: Duration,
    next_poll: HostTime,
}

impl ApiKeyFile {
    pub(crate) fn new(path: PathBuf, poll_interval: Duration) -> Self {
        Self {
            path,
            current_key: String::new(),
            poll_interval,
            next_poll: clock::now().plus(poll_interval),
        }
    }

    /// Reads the key for a new connection.
    pub(crate) fn read(&mut self) -> io::Result<String> {
        self.current_key = api_key_in(&self.path)?;
        Ok(self.current_key.clone())
    }
}

/// The cluster that an API key names, by the ID of its certificate authority.
pub(crate) fn authority_id_in_api_key(api_key: &str) -> Option<AuthorityId> {
    let (_, authority) = api_key.rsplit_once('_')?;
    authority.parse().ok()
}

/// Waits until the file has another key than the last connection used. Dropping the future loses
/// nothing.
pub(crate) async fn wait_until_replaced(file: &mut Option<ApiKeyFile>) {
    let Some(file) = file else {
        return pending().await;
    };
    loop {
        clock::sleep_until(file.next_poll).await;
        file.next_poll = clock::now().plus(file.poll_interval);
        // A file that is being written may have a part of the key.
        let found = api_key_in(&file.path).ok();
        if found
            .is_some_and(|key| key != file.current_key && authority_id_in_api_key(&key).is_some())
        {
            return;
        }
    }
}
