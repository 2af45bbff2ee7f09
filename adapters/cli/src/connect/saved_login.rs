//! The file in which `tenure login` saves an API key and the addresses of the servers.
//!
//! All clients read it. A comment in it lists the addresses that are the servers' own, so that
//! `tenure` can replace those when the members change, and keep those of a load balancer.

use rustix::process::geteuid;
use serde::Deserialize;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use tenure_client::settings::{Origin, Sources};
use tenure_client::{Members, Options};
use tenure_rt::lock;
use tenure_rt::tls::{AuthorityId, authority_in_api_key};
use toml::{Table, Value};

/// The first line of a file that `tenure` has written. It changes no other file.
const HEADER: &str =
    "# Written by `tenure login`. Remove this line if tenure must not update the addresses.";
const OWN_ADDRESSES: &str = "# The servers' own addresses:";
/// The file beside it in which version 0.2 and earlier save a login, as JSON.
const RELEASED_FILE: &str = "login";
/// How long a command waits at its end for a refresh. The file system may hang.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Closed when the refresh that was started last has ended.
static LAST_REFRESH: Mutex<Option<mpsc::Receiver<()>>> = Mutex::new(None);

/// The content of a login.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SavedLogin {
    endpoints: Vec<String>,
    urls: Vec<String>,
    /// Those of the addresses that belong to members. `None` if a released version saved the login.
    own: Option<Vec<String>>,
    /// The API key, and what the user has added.
    others: Table,
}

/// The addresses of one protocol, for a new login.
pub(crate) struct LoginAddresses {
    /// Those that belong to no member, such as a load balancer's.
    pub(crate) entry_points: Vec<String>,
    /// Those of the members. Empty if this machine does not reach them.
    pub(crate) servers: Vec<String>,
}

impl SavedLogin {
    pub(crate) fn new(
        api_key: &str,
        native: LoginAddresses,
        http: &LoginAddresses,
        has_tls: bool,
    ) -> Self {
        let own_urls = Vec::from_iter(http.servers.iter().map(|at| url(at, has_tls)));
        let urls = http.entry_points.iter().map(|at| url(at, has_tls));
        Self {
            urls: urls.chain(own_urls.clone()).collect(),
            endpoints: [native.entry_points, native.servers.clone()].concat(),
            own: Some([native.servers, own_urls].concat()),
            others: Table::from_iter([("api_key".to_owned(), api_key.into())]),
        }
    }

    /// A login with only these URLs, which no change of the members replaces.
    pub(crate) fn for_proxies(api_key: &str, urls: &[String]) -> Self {
        let only = |addresses: &[String]| LoginAddresses {
            entry_points: addresses.to_vec(),
            servers: Vec::new(),
        };
        Self {
            urls: urls.to_vec(),
            ..Self::new(api_key, only(urls), &only(&[]), true)
        }
    }

    /// Keeps what the user has added to the earlier login in this file, if it is for the same cluster.
    /// After a rotation of the token key, only the addresses show that.
    pub(crate) fn keep_settings_of(&mut self, file: &Path) {
        let earlier = fs::read_to_string(file)
            .ok()
            .and_then(|text| Self::parse(&text));
        let earlier = earlier.filter(|settings| {
            let mut addresses = settings.endpoints.iter().chain(&settings.urls);
            settings.authority().is_none()
                || settings.authority() == self.authority()
                || addresses.any(|at| self.has_address(at))
        });
        for (name, value) in earlier.unwrap_or_default().others {
            // The API key replaces a certificate.
            if !name.starts_with("certificate") {
                self.others.entry(name).or_insert(value);
            }
        }
    }

    pub(crate) fn set_zone(&mut self, zone: &str) {
        self.others.insert("zone".to_owned(), zone.into());
    }

    pub(crate) fn write(&self, file: &Path) -> io::Result<()> {
        write_private_file(file, self.to_text().as_bytes())
    }

    fn has_address(&self, address: &str) -> bool {
        let address = Options::normalize_endpoint(address);
        let mut own = self.endpoints.iter().chain(&self.urls);
        own.any(|url| Options::normalize_endpoint(url) == address)
    }

    fn authority(&self) -> Option<AuthorityId> {
        authority_in_api_key(self.others.get("api_key")?.as_str()?)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut others: Table = text.parse().ok()?;
        let mut take = |name| match others.remove(name) {
            Some(Value::String(text)) => {
                let words = text.split(',').flat_map(str::split_whitespace);
                Some(words.map(str::to_owned).collect())
            }
            Some(list) => list.try_into().ok(),
            None => Some(Vec::new()),
        };
        let own = text
            .lines()
            .find_map(|line| line.strip_prefix(OWN_ADDRESSES));
        Some(Self {
            endpoints: take("endpoints")?,
            urls: take("urls")?,
            own: own.map(|own| own.split_whitespace().map(str::to_owned).collect()),
            others,
        })
    }

    fn to_text(&self) -> String {
        let own = self
            .own
            .iter()
            .map(|own| format!("{OWN_ADDRESSES} {}\n", own.join(" ")));
        let endpoints = Value::from(self.endpoints.clone());
        let urls = Value::from(self.urls.clone());
        let own = String::from_iter(own);
        format!(
            "{HEADER}\n{own}endpoints = {endpoints}\nurls = {urls}\n{}",
            self.others
        )
    }

    /// The login with the present members in place of the earlier ones.
    fn with_members(&self, members: &Members) -> Self {
        let has_tls = self.urls.iter().any(|url| url.starts_with("https://"));
        let mut native = valid_addresses(&members.native);
        // The first released version has saved no URL, and a new one would decide on TLS.
        let http = valid_addresses(&members.http)
            .into_iter()
            .filter(|_| !self.urls.is_empty());
        // The cluster may have got TLS since the login. Without it, servers listen only on loopback.
        let is_remote =
            |at: &str| Options::parse_endpoint(at).is_ok_and(|address| !address.is_loopback());
        let urls = Vec::from_iter(http.map(|at| url(&at, has_tls || is_remote(&at))));
        let earlier = self
            .own
            .clone()
            .unwrap_or_else(|| self.guess_own(&native, &urls));
        // This machine has not reached the members at the login, and will not reach the new ones.
        if earlier.is_empty() || native.is_empty() {
            return self.clone();
        }
        // An address that works stays until another one has worked.
        let in_use = members
            .endpoint
            .iter()
            .filter(|address| earlier.contains(address) && !native.contains(address));
        native.extend(in_use.cloned().collect::<Vec<_>>());
        let replace = |saved: &[String], own: &[String]| {
            let given = saved
                .iter()
                .filter(|address| !earlier.contains(address) && !own.contains(address));
            given.chain(own).cloned().collect()
        };
        Self {
            endpoints: replace(&self.endpoints, &native),
            urls: replace(&self.urls, &urls),
            own: Some([native, urls].concat()),
            others: self.others.clone(),
        }
    }

    /// A released version has saved a balancer's addresses before those of the members.
    fn guess_own(&self, native: &[String], urls: &[String]) -> Vec<String> {
        let own = self
            .endpoints
            .iter()
            .skip_while(|address| !native.contains(address));
        let own_urls = self.urls.iter().filter(|url| urls.contains(url));
        own.chain(own_urls).cloned().collect()
    }
}

/// An earlier version may have stored a member's address without a check, and it must not spoil the
/// file.
pub(crate) fn valid_addresses(addresses: &[String]) -> Vec<String> {
    let parsed = addresses
        .iter()
        .filter_map(|address| Options::parse_endpoint(address).ok());
    parsed.map(String::from).collect()
}

fn url(address: &str, has_tls: bool) -> String {
    let scheme = if has_tls { "https" } else { "http" };
    format!("{scheme}://{address}")
}

/// A login of version 0.2 and earlier.
#[derive(Deserialize)]
struct ReleasedLogin {
    api_key: String,
    endpoints: Vec<String>,
    #[serde(default)]
    urls: Vec<String>,
    /// Version 0.1 has noted this only in the file for curl.
    uses_tls: Option<bool>,
}

impl ReleasedLogin {
    fn convert(self, curl_file: &Path) -> SavedLogin {
        let has_ca =
            || fs::read_to_string(curl_file).is_ok_and(|text| text.contains("\ncacert = "));
        let has_tls = self.uses_tls.unwrap_or_else(has_ca);
        let mut http = valid_addresses(&self.urls);
        let endpoints = valid_addresses(&self.endpoints);
        if http.is_empty() && has_tls {
            let below = endpoints
                .iter()
                .filter_map(|endpoint| Options::parse_endpoint(endpoint).ok()?.below());
            http = below.map(String::from).collect();
        }
        SavedLogin {
            endpoints,
            urls: http.iter().map(|at| url(at, has_tls)).collect(),
            own: None,
            others: Table::from_iter([("api_key".to_owned(), self.api_key.into())]),
        }
    }
}

/// The file of the login. It need not exist.
pub(crate) fn path() -> Option<PathBuf> {
    Sources::of_process().login_path()
}

/// The API key in the login.
pub(super) fn api_key() -> Option<String> {
    let login = SavedLogin::parse(&fs::read_to_string(path()?).ok()?)?;
    Some(login.others.get("api_key")?.as_str()?.to_owned())
}

/// The file of a released version, beside this one.
pub(crate) fn released_path(file: &Path) -> PathBuf {
    file.with_file_name(RELEASED_FILE)
}

/// The sources of this process's settings. A login of a released version is converted, and saved
/// for the libraries if that is possible. Its own file stays, for the case of a downgrade.
pub(crate) fn sources() -> Result<Sources, String> {
    let sources = Sources::of_process();
    let Some(file) = path().filter(|file| !file.exists()) else {
        return Ok(sources);
    };
    let released = released_path(&file);
    // Either there is no login, or HOME belongs to another account than that of this process.
    let Ok(bytes) = fs::read(&released) else {
        return Ok(sources);
    };
    let login = serde_json::from_slice::<ReleasedLogin>(&bytes);
    let login = login.map_err(|error| format!("{}: {error}", released.display()))?;
    let login = login.convert(&file.with_file_name("curl"));
    if is_own_file(&released) {
        drop(login.write(&file));
    }
    Ok(sources.login_text(login.to_text()))
}

/// Whether the login or the machine's file names the cluster of commands.
pub(crate) fn is_cluster_in_a_file() -> bool {
    let has_released = path().is_some_and(|file| released_path(&file).exists());
    let settings = Sources::of_process().read();
    has_released
        || matches!(
            settings.unwrap_or_default().addresses_origin(),
            Some(Origin::Login(_) | Origin::Machine(_))
        )
}

/// Under `sudo`, a file that this process writes would be unreadable for the owner of HOME.
fn is_own_file(file: &Path) -> bool {
    fs::symlink_metadata(file)
        .is_ok_and(|metadata| metadata.is_file() && metadata.uid() == geteuid().as_raw())
}

/// Saves the members of the cluster with this authority in the login, if they have changed. A thread
/// does it, because the caller renews locks.
pub(super) fn start_refresh(file: PathBuf, authority: Option<AuthorityId>, members: Members) {
    let (running, ended) = mpsc::channel();
    let previous = lock(&LAST_REFRESH).replace(ended);
    let work = move || {
        previous.iter().flatten().for_each(drop);
        if let Err(error) = refresh(&file, authority, &members) {
            tracing::debug!(%error, "the addresses of the login can't be updated");
        }
        drop(running);
    };
    drop(
        std::thread::Builder::new()
            .name("login-refresh".to_owned())
            .spawn(work),
    );
}

/// Waits a short time for the end of [`start_refresh`].
pub(crate) fn finish_refresh() {
    if let Some(ended) = lock(&LAST_REFRESH).take() {
        let _ = ended.recv_timeout(REFRESH_TIMEOUT); // nothing is ever sent
    }
}

fn refresh(file: &Path, authority: Option<AuthorityId>, members: &Members) -> io::Result<()> {
    let text = fs::read_to_string(file)?;
    let saved = SavedLogin::parse(&text).filter(|_| text.starts_with(HEADER) && is_own_file(file));
    // The user may have logged in elsewhere since this process has read the file.
    let Some(saved) = saved.filter(|saved| saved.authority() == authority) else {
        return Ok(());
    };
    let refreshed = saved.with_members(members);
    match refreshed == saved {
        true => Ok(()),
        false => refreshed.write(file),
    }
}

/// Writes a file that only its owner can read. The file gets its name when it is complete.
pub(crate) fn write_private_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_file_with_permissions(path, bytes, None)
}

/// Replaces a file at once. Without `permissions`, only this account can read it.
pub(crate) fn write_file_with_permissions(
    path: &Path,
    bytes: &[u8],
    permissions: Option<fs::Permissions>,
) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(bytes)?;
    if let Some(permissions) = permissions {
        file.as_file().set_permissions(permissions)?;
    }
    file.as_file().sync_all()?;
    Ok(file.into_temp_path().persist(path)?)
}

#[cfg(test)]
mod tests;
