//! Keeps a job's key for its later commands, since the ID token may expire before the job ends.
//!
//! Other jobs of the same account can read the file. So it is encrypted under the token, which they lack.

use super::LoginServers;
use crate::connect::saved_login;
use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{env, fs};
use tenure_client::Options;
use tenure_core::base::hex::to_hex;
use tenure_core::config::SignedKey;
use tenure_rt::clock;
use tenure_server::bodies::SignedKeyBody;

const SUFFIX: &str = ".job-key";

#[derive(Deserialize, Serialize)]
pub(super) struct JobKey {
    pub(super) user: String,
    pub(super) name: String,
    pub(super) api_key: String,
}

/// The file for one token, cluster and chosen user.
pub(super) struct JobKeyFile {
    name: String,
    secret: [u8; 32],
}

/// The folders for such files. A container's home is often read-only.
fn folders() -> impl Iterator<Item = PathBuf> {
    let own = saved_login::path().map(|login| login.with_file_name("jobs"));
    let account = rustix::process::geteuid().as_raw();
    own.into_iter()
        .chain([env::temp_dir().join(format!("tenure-jobs-{account}"))])
}

impl JobKey {
    pub(super) fn of(key: &SignedKeyBody) -> Self {
        Self {
            user: key.user.clone(),
            name: key.name.clone(),
            api_key: key.api_key.clone(),
        }
    }

    pub(super) fn into_body(self) -> SignedKeyBody {
        SignedKeyBody {
            remaining_ms: clock::millis(self.time_left()),
            user: self.user,
            name: self.name,
            api_key: self.api_key,
        }
    }

    /// Zero once the key has expired.
    pub(super) fn time_left(&self) -> Duration {
        let expiry = SignedKey::parse(&self.api_key).map(|key| key.expires());
        expiry.unwrap_or_default().since(clock::time_of_day())
    }
}

impl JobKeyFile {
    pub(super) fn new(token: &str, servers: &LoginServers) -> Self {
        Self::for_user(token, servers, servers.user.as_deref().unwrap_or_default())
    }

    /// The key of an earlier command, which may have left the choice of the user to the servers.
    pub(super) fn find_key(token: &str, servers: &LoginServers) -> Option<JobKey> {
        Self::new(token, servers).read().or_else(|| {
            let user = servers.user.as_ref()?;
            let key = Self::for_user(token, servers, "").read()?;
            (key.user == *user).then_some(key)
        })
    }

    fn for_user(token: &str, servers: &LoginServers, user: &str) -> Self {
        // Commands spell one address in several ways.
        let normalize = |url: String| match Options::parse_endpoint(&url) {
            Ok(address) => format!("{address}{}", Options::url_path(&url)),
            Err(_) => url,
        };
        let mut addresses = Vec::from_iter(servers.addresses().into_iter().map(normalize));
        addresses.sort_unstable();
        addresses.dedup();
        let secret = Sha256::digest(format!("job key\n{token}\n{user}\n{}", addresses.join(",")));
        Self {
            name: format!("{}{SUFFIX}", to_hex(&Sha256::digest(secret))),
            secret: secret.into(),
        }
    }

    /// The key, unless it has expired.
    fn read(&self) -> Option<JobKey> {
        let mut bytes = folders().find_map(|folder| fs::read(folder.join(&self.name)).ok())?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let cipher = RandomizedNonceKey::new(&AES_256_GCM, &self.secret).ok()?;
        let text = cipher
            .open_in_place(Nonce::from(&*nonce), Aad::empty(), sealed)
            .ok()?;
        serde_json::from_slice(text)
            .ok()
            .filter(|key: &JobKey| !key.time_left().is_zero())
    }

    /// If no folder can be written, later commands depend on the token.
    pub(super) fn write(&self, key: &JobKey) {
        folders().find(|folder| self.write_in(folder, key).is_ok());
    }

    fn write_in(&self, folder: &Path, key: &JobKey) -> io::Result<()> {
        let mut sealed = serde_json::to_vec(key)?;
        let cipher =
            RandomizedNonceKey::new(&AES_256_GCM, &self.secret).map_err(io::Error::other)?;
        let nonce = cipher
            .seal_in_place_append_tag(Aad::empty(), &mut sealed)
            .map_err(io::Error::other)?;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)?;
        let path = folder.join(&self.name);
        if !path.exists() {
            remove_expired_files(folder)?;
        }
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(&[nonce.as_ref().as_slice(), &sealed].concat())?;
        // Other jobs cannot read when the key expires.
        file.as_file()
            .set_modified(time_of_day() + key.time_left())?;
        Ok(file.into_temp_path().persist(path)?)
    }
}

fn time_of_day() -> SystemTime {
    SystemTime::UNIX_EPOCH + clock::since_1970()
}

fn remove_expired_files(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)?.flatten() {
        let expiry = entry.metadata().and_then(|metadata| metadata.modified());
        if entry.file_name().to_string_lossy().ends_with(SUFFIX)
            && expiry.is_ok_and(|at| at < time_of_day())
        {
            drop(fs::remove_file(entry.path())); // another job may have done so
        }
    }
    Ok(())
}
