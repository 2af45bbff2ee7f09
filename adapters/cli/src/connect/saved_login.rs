//! The file in which `tenure login` saves an API key and the addresses of the servers.

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tenure_rt::net::Dialer;
use tenure_rt::tls::{TLS_KEY_MARK, authority_in_api_key, is_no_tls_error};

/// The message for a text that does not have the form of an API key.
pub(crate) const NO_API_KEY: &str = "not an API key: `tenure user add` prints one, tnr_…_…";

/// The saved result of a login.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct SavedLogin {
    pub(crate) api_key: String,
    /// The addresses of the servers for native clients.
    pub(crate) endpoints: Vec<String>,
}

/// The file of a login.
#[derive(Deserialize, Serialize)]
pub(crate) struct LoginFile {
    #[serde(flatten)]
    pub(crate) login: SavedLogin,
    /// The HTTP address at which the user logged in.
    #[serde(default)]
    pub(crate) urls: Vec<String>,
    /// Whether the cluster uses TLS. Earlier versions noted that only in the file for curl.
    #[serde(default = "has_curl_file_with_tls")]
    pub(crate) uses_tls: bool,
}

fn has_curl_file_with_tls() -> bool {
    let curl = config_folder().and_then(|folder| fs::read_to_string(folder.join("curl")).ok());
    curl.is_some_and(|curl| curl.contains("\ncacert = "))
}

/// The dialer for the user of an API key. It never goes without TLS if the key, or a login to the same
/// cluster, says that the cluster uses TLS. `None` if the text is not an API key.
pub(crate) fn dialer_for_api_key(api_key: &str) -> Option<Dialer> {
    let dialer = Dialer::for_api_key(api_key)?;
    match has_login_with_tls(api_key) {
        true => Some(dialer.without_fallback()),
        false => Some(dialer),
    }
}

fn has_login_with_tls(api_key: &str) -> bool {
    let saved = LoginFile::read().ok().flatten();
    saved.is_some_and(|saved| saved.uses_tls && saved.login.is_for_cluster_of(api_key))
}

/// Describes the error of a connection with this API key. If the server has no TLS, it adds why this
/// client requires TLS, and the cure.
pub(crate) fn describe_dial_error(error: &io::Error, api_key: &str) -> String {
    let is_marked = api_key.starts_with(&format!("tnr_{TLS_KEY_MARK}"));
    let [reason, cure] = match (is_marked, has_login_with_tls(api_key)) {
        _ if !is_no_tls_error(error) => return error.to_string(),
        (false, false) => return error.to_string(),
        (false, true) => ["the saved login has found TLS", "run `tenure logout`"],
        (true, false) => ["a server with TLS has issued the API key", "get a new key"],
        (true, true) => [
            "a server with TLS has issued the API key",
            "run `tenure logout`, and get a new key",
        ],
    };
    format!(
        "{error}, which is required because {reason}. If TLS was switched off on purpose, {cure}"
    )
}

/// The HTTP address of the saved login, if these are its endpoints.
pub(crate) fn saved_urls(endpoints: &[String]) -> Vec<String> {
    let saved = LoginFile::read().ok().flatten();
    let saved = saved.filter(|saved| saved.login.endpoints == endpoints);
    saved.map_or_else(Vec::new, |saved| saved.urls)
}

impl SavedLogin {
    pub(crate) fn is_for_cluster_of(&self, api_key: &str) -> bool {
        authority_in_api_key(&self.api_key) == authority_in_api_key(api_key)
    }

    /// Reads the saved login, if there is one.
    pub(crate) fn load() -> Result<Option<Self>, String> {
        Ok(LoginFile::read()?.map(|saved| saved.login))
    }
}

impl LoginFile {
    fn read() -> Result<Option<Self>, String> {
        let Some(file) = config_folder().map(|folder| folder.join("login")) else {
            return Ok(None);
        };
        // Either there is no login, or HOME belongs to another account than that of this process.
        let Ok(bytes) = fs::read(&file) else {
            return Ok(None);
        };
        let login = serde_json::from_slice(&bytes).map(Some);
        login.map_err(|error| format!("{}: {error}", file.display()))
    }
}

/// The folder of the saved login, according to the XDG Base Directory Specification.
pub(crate) fn config_folder() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|path| !path.is_empty());
    let config = set("XDG_CONFIG_HOME").map(PathBuf::from);
    let config = config.filter(|path| path.is_absolute());
    let config = config.or_else(|| set("HOME").map(|home| Path::new(&home).join(".config")));
    config.map(|config| config.join("tenure"))
}
