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
pub(crate) struct KeyFile {
    path: PathBuf,
    /// The key that the last connection used.
    used: String,
    look_every: Duration,
    look_at: HostTime,
}

impl KeyFile {
    pub(crate) fn new(path: PathBuf, poll_interval: Duration) -> Self {
        Self {
            path,
            used: String::new(),
            look_every: poll_interval,
            look_at: clock::now().plus(poll_interval),
        }
    }

    /// Reads the key for a new connection.
    pub(crate) fn read(&mut self) -> io::Result<String> {
        self.used = api_key_in(&self.path)?;
        Ok(self.used.clone())
    }
}

/// The cluster that an API key names, by the ID of its certificate authority.
pub(crate) fn authority_id_in_key(api_key: &str) -> Option<AuthorityId> {
    let (_, authority) = api_key.rsplit_once('_')?;
    authority.parse().ok()
}

/// Waits until the file has another key than the last connection used. Dropping the future loses
/// nothing.
pub(crate) async fn wait_until_replaced(file: &mut Option<KeyFile>) {
    let Some(file) = file else {
        return pending().await;
    };
    loop {
        clock::sleep_until(file.look_at).await;
        file.look_at = clock::now().plus(file.look_every);
        // A file that is being written may have a part of the key.
        let found = api_key_in(&file.path).ok();
        if found.is_some_and(|key| key != file.used && authority_id_in_key(&key).is_some()) {
            return;
        }
    }
}
