//! Finds the cluster of a process, in the same way for programs and for the command line. Most
//! programs need only [`Options::from_env`].
//!
//! Each setting comes from the first source that has it: arguments, variables, the user's login, the
//! machine's file. `docs/CLIENTS.md` has the rules.

use crate::options::{Options, api_key_in};
use layer::{Addresses, ApiKeySetting, Layer};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt::{self, Debug, Formatter};
use std::io;
use std::path::{Path, PathBuf};
use tenure_core::base::token::ApiKey;
use tenure_rt::tls::{authority_in_api_key, is_key_for_tls};

mod layer;

/// The native addresses of the servers that `tenure serve --dev` starts.
pub const DEFAULT_ENDPOINTS: [&str; 3] = ["127.0.0.1:7601", "127.0.0.1:7611", "127.0.0.1:7621"];

/// The message for a text that does not have the form of an API key.
pub const NO_API_KEY: &str = "not an API key: `tenure user add` prints one, tnr_…_…";

const MACHINE_FILE: &str = "/etc/tenure/client.toml";

/// Where a setting comes from.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Origin {
    /// The program or its command line.
    Arguments,
    /// The `TENURE_` variables.
    Variables,
    /// The user's login, in this file.
    Login(PathBuf),
    /// The machine's file.
    Machine(PathBuf),
}

type Variables = dyn Fn(&str) -> Option<OsString>;
type KeyReader = dyn Fn(&Path) -> io::Result<String>;

/// The sources of the settings.
pub struct Sources {
    arguments: Layer,
    variables: Box<Variables>,
    read_key: Box<KeyReader>,
    login_text: Option<String>,
    reads_user: bool,
    has_zone: bool,
}

impl Debug for Sources {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

impl Sources {
    /// The variables of this process, and the files that they lead to.
    pub fn of_process() -> Self {
        Self::with_variables(|name| std::env::var_os(name))
    }

    pub(crate) fn with_variables(variables: impl Fn(&str) -> Option<OsString> + 'static) -> Self {
        Self {
            arguments: Layer::empty(Origin::Arguments),
            variables: Box::new(variables),
            read_key: Box::new(api_key_in),
            login_text: None,
            reads_user: true,
            has_zone: false,
        }
    }

    /// Addresses that go before those of all other sources, unless there are none.
    #[must_use]
    pub fn endpoints(mut self, endpoints: &[String]) -> Self {
        self.arguments.addresses.endpoints = endpoints.to_vec();
        self
    }

    /// An API key, or `@FILE`, that goes before those of all other sources, unless it is empty.
    #[must_use]
    pub fn api_key(mut self, api_key: &str) -> Self {
        self.arguments.api_key = ApiKeySetting::parse(api_key, Path::new(""));
        self
    }

    /// Whether the program has chosen its zone, so that the zone of a skipped file needs no warning.
    #[must_use]
    pub const fn has_zone(mut self, has_zone: bool) -> Self {
        self.has_zone = has_zone;
        self
    }

    /// Reads the files of API keys with this function, instead of [`api_key_in`].
    #[must_use]
    pub fn key_reader(mut self, read: impl Fn(&Path) -> io::Result<String> + 'static) -> Self {
        self.read_key = Box::new(read);
        self
    }

    /// Takes this text as the content of the login's file.
    #[must_use]
    pub fn login_text(mut self, text: String) -> Self {
        self.login_text = Some(text);
        self
    }

    /// Reads no file and no API key, for a process that has other credentials.
    #[must_use]
    pub const fn without_user(mut self) -> Self {
        self.reads_user = false;
        self
    }

    /// The file of the login, according to the XDG Base Directory Specification. It need not exist.
    pub fn login_path(&self) -> Option<PathBuf> {
        let absolute = |name| {
            self.variable(name)
                .map(PathBuf::from)
                .filter(|it| it.is_absolute())
        };
        let folder =
            absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")));
        Some(folder?.join("tenure/client.toml"))
    }

    /// Reads the settings.
    ///
    /// # Errors
    ///
    /// A variable or a file is invalid, or a file can't be read.
    pub fn read(&self) -> io::Result<ClientSettings> {
        // A variable that does not count may be invalid.
        let counts = |name: &str| match name {
            "TENURE_ENDPOINTS" | "TENURE_URLS" => self.arguments.addresses.is_empty(),
            "TENURE_API_KEY" => self.reads_user,
            _ => true,
        };
        let variables = Layer::from_variables(|name| self.variable(name).filter(|_| counts(name)))?;
        let mut settings = ClientSettings::default();
        settings.add(&self.arguments, &self.read_key)?;
        settings.add(&variables, &self.read_key)?;
        if self.reads_user {
            let files = [self.read_login()?, self.read_machine_file()?];
            for file in files.iter().flatten() {
                settings.add_file(file, &self.read_key)?;
            }
            for file in files.iter().flatten().filter(|_| !self.has_zone) {
                settings.warn_of_skipped_zone(file);
            }
        }
        Ok(settings)
    }

    /// An empty variable counts as unset, as CI systems and Compose files set them.
    fn variable(&self, name: &str) -> Option<OsString> {
        (self.variables)(name).filter(|value| !value.is_empty())
    }

    fn read_login(&self) -> io::Result<Option<Layer>> {
        let Some(path) = self.login_path() else {
            return Ok(None);
        };
        // Either there is no login, or HOME belongs to another account than that of this process.
        let text = self.login_text.clone().map(String::into_bytes);
        let bytes = text.or_else(|| std::fs::read(&path).ok());
        let parse = |bytes: Vec<u8>| Layer::from_file(Origin::Login(path.clone()), &path, &bytes);
        bytes.map(parse).transpose()
    }

    fn read_machine_file(&self) -> io::Result<Option<Layer>> {
        let path = match self.variable("TENURE_CLIENT_FILE") {
            Some(path) => PathBuf::from(path),
            None if Path::new(MACHINE_FILE).exists() => PathBuf::from(MACHINE_FILE),
            None => return Ok(None),
        };
        let bytes = std::fs::read(&path).map_err(|error| {
            let advice = "make it readable, or name another file in TENURE_CLIENT_FILE";
            io::Error::new(
                error.kind(),
                format!("{}: {error}; {advice}", path.display()),
            )
        })?;
        Layer::from_file(Origin::Machine(path.clone()), &path, &bytes).map(Some)
    }
}

/// The settings that the [`Sources`] have given. Their serialized form contains the API key.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ClientSettings {
    addresses: Addresses,
    addresses_origin: Option<Origin>,
    api_key: Option<ApiKey>,
    api_key_file: Option<PathBuf>,
    zone: Option<String>,
    discovery: Option<bool>,
    requires_tls: bool,
    is_tls_noted: bool,
    warnings: Vec<String>,
}

impl ClientSettings {
    /// The addresses for the native protocol, each as `HOST:PORT`. They are those for HTTP if the
    /// source has no others, and [`DEFAULT_ENDPOINTS`] if no source has any.
    pub fn endpoints(&self) -> Vec<String> {
        match &self.addresses {
            all if all.is_empty() => DEFAULT_ENDPOINTS.map(String::from).into(),
            all if all.endpoints.is_empty() => self.urls(),
            all => normalized(&all.endpoints),
        }
    }

    /// The addresses for HTTP, each as `HOST:PORT`, if the source names any.
    pub fn urls(&self) -> Vec<String> {
        normalized(&self.addresses.urls)
    }

    /// Where the addresses come from. `None` if no source has any.
    pub const fn addresses_origin(&self) -> Option<&Origin> {
        self.addresses_origin.as_ref()
    }

    /// The API key, as it was when the settings were read.
    pub fn api_key(&self) -> Option<&str> {
        self.api_key.as_ref().map(|key| key.0.as_str())
    }

    /// The file of the API key, if it can be read again.
    pub fn api_key_file(&self) -> Option<&Path> {
        self.api_key_file.as_deref()
    }

    /// Reads the file of the API key again. The key stays if the file has no valid one, as while it
    /// is being replaced.
    pub fn reload_api_key(&mut self) {
        let key = self.api_key_file().and_then(|file| api_key_in(file).ok());
        if let Some(key) = key.filter(|it| authority_in_api_key(it).is_some()) {
            self.api_key = Some(ApiKey(key));
        }
    }

    /// The zone of the locks.
    pub fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }

    /// Whether the client may use addresses that servers tell it.
    pub const fn discovery(&self) -> Option<bool> {
        self.discovery
    }

    /// Whether the settings forbid a plain connection, even on loopback.
    pub const fn requires_tls(&self) -> bool {
        self.requires_tls || self.is_tls_noted
    }

    /// Whether a file about the cluster of the API key has an `https://` address.
    pub const fn is_tls_noted(&self) -> bool {
        self.is_tls_noted
    }

    /// What is wrong with the files, but does not prevent their use.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Takes the settings that are still missing from a source.
    fn add(&mut self, layer: &Layer, read_key: &KeyReader) -> io::Result<()> {
        if self.addresses_origin.is_none() && !layer.addresses.is_empty() {
            self.addresses = layer.addresses.clone();
            self.addresses_origin = Some(layer.origin.clone());
            self.requires_tls |= layer.addresses.all().any(|it| Options::is_https(it));
        } else if self.addresses.endpoints.is_empty() {
            // A URL may only tell the HTTP port of a balancer whose native port the login knows.
            self.addresses.endpoints = layer.addresses.endpoints_at_hosts_of(&self.addresses);
        }
        if self.api_key.is_none() {
            self.api_key = layer.read_api_key(read_key)?.map(ApiKey);
            self.api_key_file = layer.api_key.as_ref().and_then(ApiKeySetting::regular_file);
        }
        self.zone = self.zone.take().or_else(|| layer.zone.clone());
        self.discovery = self.discovery.or(layer.discovery);
        Ok(())
    }

    /// Like [`Self::add`], unless the file is about another cluster.
    fn add_file(&mut self, file: &Layer, read_key: &KeyReader) -> io::Result<()> {
        self.warnings.extend_from_slice(&file.warnings);
        let has_tls = file.addresses.all().any(|it| Options::is_https(it));
        let is_local_elsewhere = self.addresses.has_loopback_outside(&file.addresses);
        let Some(own_key) = self.api_key().map(str::to_owned) else {
            if !is_local_elsewhere {
                self.add(file, read_key)?;
                self.is_tls_noted |= has_tls && self.api_key.is_some();
                let is_listed = self.addresses.are_all_in(&file.addresses);
                self.requires_tls |= self.api_key.is_some() && !is_listed;
            }
            return Ok(());
        };
        // The file's key may be for another account alone. Then its cluster is unknown.
        let is_same_cluster = || {
            let key = file.read_api_key(read_key).ok()??;
            Some(authority_in_api_key(&key) == authority_in_api_key(&own_key))
        };
        // An earlier version has issued such a key. Only the file tells that it needs TLS.
        if has_tls && !is_key_for_tls(&own_key) {
            self.is_tls_noted |= is_same_cluster() == Some(true);
        }
        // During a rotation of the token key, the keys of one cluster name two authorities.
        if !is_local_elsewhere
            && self.lacks_something_of(file)
            && (self.addresses.is_any_in(&file.addresses) || is_same_cluster() != Some(false))
        {
            self.add(file, read_key)?;
        }
        Ok(())
    }

    /// A lock in the wrong zone excludes no other holder.
    fn warn_of_skipped_zone(&mut self, file: &Layer) {
        let is_skipped =
            self.zone.is_none() && !self.addresses.has_loopback_outside(&file.addresses);
        if let (Origin::Login(path) | Origin::Machine(path), Some(zone)) =
            (&file.origin, &file.zone)
            && is_skipped
        {
            self.warnings.push(format!(
                "{} is skipped, because its API key is of another cluster: its zone {zone} does not apply. Set TENURE_ZONE to choose the zone",
                path.display()
            ));
        }
    }

    fn lacks_something_of(&self, layer: &Layer) -> bool {
        self.addresses_origin.is_none() && !layer.addresses.is_empty()
            || self.addresses.endpoints.is_empty()
                && !layer
                    .addresses
                    .endpoints_at_hosts_of(&self.addresses)
                    .is_empty()
            || self.zone.is_none() && layer.zone.is_some()
            || self.discovery.is_none() && layer.discovery.is_some()
    }
}

fn normalized(addresses: &[String]) -> Vec<String> {
    addresses
        .iter()
        .map(|it| Options::normalize_endpoint(it))
        .collect()
}

#[cfg(test)]
mod tests;
