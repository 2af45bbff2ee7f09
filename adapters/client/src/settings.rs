//! Finds the cluster of a process, in the same way for programs and for the command line. Most
//! programs need only [`Options::from_env`].
//!
//! Each setting comes from the first source that has it: arguments, variables, the user's login, the
//! machine's file. `docs/use/connecting.md` has the rules.

use crate::options::{Options, api_key_in};
use files::Found;
use layer::{Addresses, ApiKeySetting, Layer};
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::fmt::{self, Debug, Formatter};
use std::io;
use std::path::{Path, PathBuf};
use tenure_core::base::token::ApiKey;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{
    AuthorityId, Connector, authority_in_api_key, is_key_for_tls, read_trusted_authorities,
};

mod certificate;
mod files;
mod layer;
mod routes;

pub(crate) use certificate::{CertificateFiles, ClientCertificate};
pub(crate) use routes::{ProxySetting, RouteSettings};

/// The native addresses of the servers that `tenure serve --dev` starts.
pub const DEFAULT_ENDPOINTS: [&str; 3] = ["127.0.0.1:7601", "127.0.0.1:7611", "127.0.0.1:7621"];

/// The message for a text that does not have the form of an API key.
pub const NO_API_KEY: &str = "not an API key: `tenure user add` prints one, tnr_…_…";

const CERTIFICATE_AT_PROXY: &str = "this command uses HTTP, where a client certificate cannot pass a proxy that ends TLS: use an API key, or a server's own address";
const UNLISTED_PROXY: &str = "the API key is from a file that does not list this proxy, so it is not sent there: add the URL to that client.toml, or set TENURE_API_KEY";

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

impl Origin {
    /// The file, if this is one.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Self::Login(file) | Self::Machine(file) => Some(file),
            Self::Arguments | Self::Variables => None,
        }
    }
}

/// Whether a variable with this value counts as unset. CI systems and templates leave such values.
pub fn is_blank(value: &OsStr) -> bool {
    trim_pasted_value(&value.to_string_lossy()).is_empty()
}

type Variables = dyn Fn(&str) -> Option<OsString>;
type KeyReader = dyn Fn(&Path) -> io::Result<String>;

/// The sources of the settings.
pub struct Sources {
    arguments: Layer,
    variables: Box<Variables>,
    /// Finds the home in the database of accounts.
    account_home: Box<dyn Fn() -> Option<PathBuf>>,
    read_key: Box<KeyReader>,
    login_text: Option<String>,
    reads_user: bool,
    /// The certificate authorities of the cluster, if the process is its operator.
    operator_authorities: Option<Vec<String>>,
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
        Self {
            account_home: Box::new(std::env::home_dir),
            ..Self::with_variables(|name| std::env::var_os(name))
        }
    }

    pub(crate) fn with_variables(variables: impl Fn(&str) -> Option<OsString> + 'static) -> Self {
        Self {
            arguments: Layer::empty(Origin::Arguments),
            variables: Box::new(variables),
            account_home: Box::new(|| None),
            read_key: Box::new(api_key_in),
            login_text: None,
            reads_user: true,
            operator_authorities: None,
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

    /// Whether the program has chosen its zone, or needs none. Then the zone of a file does not matter.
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

    /// Reads no API key, and only the zone of the files, for an operator who knows the cluster and its
    /// certificate authorities. With [`Self::has_zone`] it reads no file.
    #[must_use]
    pub fn for_operator(mut self, authorities: Vec<String>) -> Self {
        self.operator_authorities = Some(authorities);
        self.without_user()
    }

    /// The file of the login, according to the XDG Base Directory Specification. It need not exist.
    pub fn login_path(&self) -> Option<PathBuf> {
        Some(self.login_place()?.file)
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
            "TENURE_API_KEY" | "TENURE_CERT" | "TENURE_CERT_KEY" => self.reads_user,
            _ => true,
        };
        let variables = Layer::from_variables(|name| self.variable(name).filter(|_| counts(name)))?;
        let mut settings = ClientSettings {
            is_of_operator: self.operator_authorities.is_some(),
            ..ClientSettings::default()
        };
        settings.routes.authorities = self.authorities();
        settings.routes.has_https_proxy =
            tenure_rt::net::ForwardProxy::read_variable("https_proxy", &self.variables).is_some();
        settings.add(&self.arguments, self)?;
        settings.add(&variables, self)?;
        settings.add_zone(&variables);
        if self.reads_user || settings.is_of_operator && !self.knows_zone(&settings) {
            self.add_files(&mut settings)?;
        }
        Ok(settings)
    }

    fn variable(&self, name: &str) -> Option<OsString> {
        (self.variables)(name).filter(|value| !is_blank(value))
    }

    fn authorities(&self) -> Option<String> {
        Some(trim_pasted_value(&self.variable("TENURE_CA")?.to_string_lossy()).to_owned())
    }

    const fn knows_zone(&self, settings: &ClientSettings) -> bool {
        self.has_zone || settings.zone.is_some()
    }

    fn add_files(&self, settings: &mut ClientSettings) -> io::Result<()> {
        let mut files: Vec<Layer> = Vec::new();
        for found in [self.read_login()?, self.read_machine_file()?] {
            let gives_zone =
                |file: &Layer| file.zone.is_some() && !self.is_of_another_cluster(file, settings);
            let knows_zone = self.knows_zone(settings) || files.iter().any(gives_zone);
            let is_needed = !(settings.has_cluster() && knows_zone);
            match found {
                Found::File(file) => {
                    settings.warnings.extend_from_slice(&file.warnings);
                    if self.reads_user {
                        settings.add_file(&file, self)?;
                    }
                    files.push(*file);
                }
                Found::Unreadable(error) if is_needed => return Err(error),
                Found::IgnoredLogin(warning) if is_needed => settings.warnings.push(warning),
                Found::Nothing | Found::Unreadable(_) | Found::IgnoredLogin(_) => {}
            }
        }
        // Only the API key in use tells which file is about another cluster.
        for file in &files {
            self.add_zone_of_file(settings, file);
        }
        let of_zone = files
            .iter()
            .find(|file| settings.zone_origin() == Some(&file.origin));
        let in_use = Addresses {
            endpoints: settings.endpoints(),
            urls: settings.urls(),
        };
        settings.is_zone_optional = of_zone
            .is_some_and(|file| in_use.are_all_loopback() && !in_use.is_any_in(&file.addresses));
        Ok(())
    }

    /// A lock in the wrong zone excludes no other holder, so only a proof sets a zone aside.
    fn add_zone_of_file(&self, settings: &mut ClientSettings, file: &Layer) {
        let (None, Some(zone), Some(path)) = (&settings.zone, &file.zone, file.origin.file())
        else {
            return;
        };
        if !self.is_of_another_cluster(file, settings) {
            settings.add_zone(file);
        } else if !self.has_zone {
            settings.warnings.push(format!(
                "{} is skipped, because its API key is of another cluster: its zone {zone} does not apply. Set TENURE_ZONE to choose the zone",
                path.display()
            ));
        }
    }

    /// During a rotation of the token key, the keys of one cluster name two authorities. So an
    /// address counts for more than a key.
    fn is_of_another_cluster(&self, file: &Layer, settings: &ClientSettings) -> bool {
        let mut own = self.operator_authorities.clone().unwrap_or_default();
        own.extend(settings.authority().map(|authority| authority.to_string()));
        if own.is_empty() || settings.addresses.is_any_in(&file.addresses) {
            return false;
        }
        file.read_authority(self)
            .is_some_and(|authority| !own.contains(&authority.to_string()))
    }
}

/// The settings that the [`Sources`] have given. Their serialized form contains the credentials.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ClientSettings {
    addresses: Addresses,
    addresses_origin: Option<Origin>,
    api_key: Option<ApiKey>,
    api_key_file: Option<PathBuf>,
    pub(crate) certificate: Option<ClientCertificate>,
    #[serde(default)]
    pub(crate) routes: RouteSettings,
    zone: Option<String>,
    zone_origin: Option<Origin>,
    is_zone_optional: bool,
    is_of_operator: bool,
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

    /// All addresses as their source has them, those for HTTP first.
    pub fn written_addresses(&self) -> Vec<String> {
        let Addresses { endpoints, urls } = &self.addresses;
        let others = endpoints.iter().filter(|endpoint| !urls.contains(endpoint));
        urls.iter().chain(others).cloned().collect()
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
        if let Some(key) = key.filter(|key| authority_in_api_key(key).is_some()) {
            self.api_key = Some(ApiKey(key));
        }
    }

    /// The cluster that the API key or the client certificate names.
    pub fn authority(&self) -> Option<AuthorityId> {
        match &self.certificate {
            Some(certificate) => certificate.authority(),
            None => authority_in_api_key(self.api_key()?),
        }
    }

    /// The dialer for the user of these settings. `None` without a valid API key or a certificate.
    pub fn dialer(&self) -> Option<Dialer> {
        Some(self.add_routes_to(match &self.certificate {
            Some(certificate) => certificate.dialer(),
            None if self.requires_tls() => Dialer::for_api_key(self.api_key()?)?.without_fallback(),
            None => Dialer::for_api_key(self.api_key()?)?,
        }))
    }

    /// The dialer for a client that has no API key by which to recognize the cluster. It requires a
    /// certificate for `host` that `TENURE_CA`, or else the system, trusts.
    ///
    /// # Errors
    ///
    /// No trusted CA can be read.
    pub fn dialer_for_sign_in(&self, host: &str) -> io::Result<Dialer> {
        let pem = read_trusted_authorities(self.routes.authorities.as_deref())?;
        let tls = Connector::for_external_host(host, &pem.unwrap_or_default());
        // This handshake serves for proxies too, so no address needs a second one.
        let routes = RouteSettings {
            addresses: Vec::new(),
            ..self.routes.clone()
        };
        let dialer = Dialer::with(tls.map_err(io::Error::other)?, OnLoopback::Tls);
        Ok(dialer.or_routes(&routes.to_routes()))
    }

    /// Whether `TENURE_CA` or a file of settings names a CA.
    pub const fn has_configured_ca(&self) -> bool {
        self.routes.authorities.is_some()
    }

    /// Lets a dialer pass the proxies of these settings.
    pub fn add_routes_to(&self, dialer: Dialer) -> Dialer {
        dialer.or_routes(&self.routes.to_routes())
    }

    const fn has_credentials(&self) -> bool {
        self.api_key.is_some() || self.certificate.is_some()
    }

    /// The zone of the locks.
    pub fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }

    /// Where the zone comes from. `None` if no source has one.
    pub const fn zone_origin(&self) -> Option<&Origin> {
        self.zone_origin.as_ref()
    }

    /// Whether the client uses the zone `default` if its server runs with `--dev` and lacks
    /// [`Self::zone`]: that comes from a file, and the addresses are on loopback and not in that file.
    pub const fn is_zone_optional(&self) -> bool {
        self.is_zone_optional
    }

    /// The warning for a server with `--dev` that lacks an optional zone.
    pub(crate) fn dev_zone_warning(&self) -> Option<String> {
        let zone = self.zone().filter(|_| self.is_zone_optional)?;
        let file = self.zone_origin()?.file()?.display();
        Some(format!(
            "the server runs with --dev and lacks the zone {zone} of {file}, so this client uses the zone default. Set TENURE_ZONE to choose the zone"
        ))
    }

    /// Whether a source has named the cluster.
    pub(crate) const fn has_cluster(&self) -> bool {
        self.addresses_origin.is_some() || self.is_of_operator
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

    fn add_zone(&mut self, layer: &Layer) {
        if self.zone.is_none() && layer.zone.is_some() {
            self.zone.clone_from(&layer.zone);
            self.zone_origin = Some(layer.origin.clone());
        }
    }

    /// Takes the settings that are still missing from a source, except for the zone.
    fn add(&mut self, layer: &Layer, sources: &Sources) -> io::Result<()> {
        if self.addresses_origin.is_none() && !layer.addresses.is_empty() {
            self.addresses = layer.addresses.clone();
            self.addresses_origin = Some(layer.origin.clone());
            self.routes.addresses = match layer.origin {
                _ if self.is_of_operator => Vec::new(),
                // `tenure login` writes `urls` by itself, also for addresses that were no URLs.
                Origin::Login(_) if !layer.addresses.endpoints.is_empty() => {
                    layer.addresses.endpoints.clone()
                }
                _ => layer.addresses.all().cloned().collect(),
            };
            self.requires_tls |= layer
                .addresses
                .all()
                .any(|address| Options::is_https(address));
        } else if self.addresses.endpoints.is_empty() {
            // A URL may only tell the HTTP port of a balancer whose native port the login knows.
            self.addresses.endpoints = layer.addresses.endpoints_at_hosts_of(&self.addresses);
        }
        if self.routes.proxy.is_none() {
            self.routes.proxy = layer.read_proxy(sources)?;
        }
        if !self.has_credentials() {
            self.certificate = layer.read_certificate(sources)?;
            self.routes.http_refusal = self
                .certificate
                .as_ref()
                .map(|_| CERTIFICATE_AT_PROXY.to_owned());
            self.api_key = layer.read_api_key(&sources.read_key)?.map(ApiKey);
            self.api_key_file = layer.api_key.as_ref().and_then(ApiKeySetting::regular_file);
        }
        self.discovery = self.discovery.or(layer.discovery);
        Ok(())
    }

    /// Like [`Self::add`], unless the file is about another cluster, or may be so because it does not list
    /// a loopback address that is in use.
    fn add_file(&mut self, file: &Layer, sources: &Sources) -> io::Result<()> {
        let has_tls = file
            .addresses
            .all()
            .any(|address| Options::is_https(address));
        let is_local_elsewhere = self.addresses.has_loopback_outside(&file.addresses);
        if !self.has_credentials() {
            if !is_local_elsewhere {
                self.add(file, sources)?;
                self.is_tls_noted |= has_tls && self.api_key.is_some();
                if self.api_key.is_some() && !self.addresses.are_all_in(&file.addresses) {
                    self.requires_tls = true;
                    self.routes.http_refusal = Some(UNLISTED_PROXY.to_owned());
                }
            }
            return Ok(());
        }
        let own = self.authority();
        let is_same_cluster = || Some(Some(file.read_authority(sources)?) == own);
        // An earlier version has issued such a key. Only the file tells that it needs TLS.
        if has_tls && !self.api_key().is_some_and(is_key_for_tls) {
            self.is_tls_noted |= is_same_cluster() == Some(true);
        }
        // During a rotation of the token key, the keys of one cluster name two authorities.
        if !is_local_elsewhere
            && self.lacks_something_of(file)
            && (self.addresses.is_any_in(&file.addresses) || is_same_cluster() != Some(false))
        {
            self.add(file, sources)?;
        }
        Ok(())
    }

    fn lacks_something_of(&self, layer: &Layer) -> bool {
        self.addresses_origin.is_none() && !layer.addresses.is_empty()
            || self.addresses.endpoints.is_empty()
                && !layer
                    .addresses
                    .endpoints_at_hosts_of(&self.addresses)
                    .is_empty()
            || self.discovery.is_none() && layer.discovery.is_some()
            || self.routes.proxy.is_none() && layer.proxy.is_some()
    }
}

fn normalized(addresses: &[String]) -> Vec<String> {
    addresses
        .iter()
        .map(|address| Options::normalize_endpoint(address))
        .collect()
}

#[cfg(test)]
mod tests;
