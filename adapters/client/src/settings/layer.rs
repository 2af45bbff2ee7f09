//! The settings of one source.

use super::{
    CertificateFiles, ClientCertificate, KeyReader, NO_API_KEY, Origin, ProxySetting, Sources,
};
use crate::options::Options;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use tenure_core::base::value_parsers::{
    Address, decode_text, may_be_secret, parse_bool, trim_pasted_value,
};
use tenure_rt::tls::{AuthorityId, authority_in_api_key};
use toml::{Table, Value};

/// Each setting, by its name in a file and its variable.
const SETTINGS: [(&str, &str); 8] = [
    ("endpoints", "TENURE_ENDPOINTS"),
    ("urls", "TENURE_URLS"),
    ("api_key", "TENURE_API_KEY"),
    ("zone", "TENURE_ZONE"),
    ("discovery", "TENURE_DISCOVERY"),
    ("proxy", "TENURE_PROXY"),
    ("certificate", "TENURE_CERT"),
    ("certificate_key", "TENURE_CERT_KEY"),
];

const EMPTY_ZONE: &str = "`zone` is empty, and is ignored: write the name of a zone, or remove it";

/// The addresses as the user wrote them. The two lists are one setting.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Addresses {
    pub(super) endpoints: Vec<String>,
    pub(super) urls: Vec<String>,
}

impl Addresses {
    pub(super) const fn is_empty(&self) -> bool {
        self.endpoints.is_empty() && self.urls.is_empty()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &String> {
        self.endpoints.iter().chain(&self.urls)
    }

    /// Whether one of these is on loopback, and `others` lacks it, as with a server for a test.
    pub(super) fn has_loopback_outside(&self, others: &Self) -> bool {
        self.parsed()
            .any(|address| address.is_loopback() && !others.has(&address))
    }

    pub(super) fn are_all_loopback(&self) -> bool {
        self.parsed().all(|address| address.is_loopback())
    }

    /// Whether there are addresses, and `others` has them all.
    pub(super) fn are_all_in(&self, others: &Self) -> bool {
        !self.is_empty() && self.parsed().all(|address| others.has(&address))
    }

    /// Whether `others` has one of these.
    pub(super) fn is_any_in(&self, others: &Self) -> bool {
        self.parsed().any(|address| others.has(&address))
    }

    /// The native addresses, if they are at all the hosts of `others`, and else none.
    pub(super) fn endpoints_at_hosts_of(&self, others: &Self) -> Vec<String> {
        let at_host_of = |other: Address| {
            let is_there = |text: &&String| {
                Options::parse_endpoint(text).is_ok_and(|address| address.host() == other.host())
            };
            self.endpoints.iter().find(is_there).cloned()
        };
        let found = others.parsed().map(at_host_of).collect::<Option<_>>();
        found.unwrap_or_default()
    }

    /// Whether this is one of the servers, with either of its ports.
    fn has(&self, address: &Address) -> bool {
        let is_same = |known: Address| {
            known.host() == address.host() && known.port().abs_diff(address.port()) <= 1
        };
        self.parsed().any(is_same)
    }

    fn parsed(&self) -> impl Iterator<Item = Address> {
        self.all()
            .filter_map(|address| Options::parse_endpoint(address).ok())
    }
}

pub(super) enum ApiKeySetting {
    Key(String),
    File(PathBuf),
}

impl ApiKeySetting {
    /// Reads a key or `@FILE`. A relative path counts from `folder`.
    pub(super) fn parse(text: &str, folder: &Path) -> Option<Self> {
        let text = unless_blank(text)?;
        Some(match text.strip_prefix('@') {
            Some(file) => Self::File(in_home(file).unwrap_or_else(|| folder.join(file))),
            None => Self::Key(text.to_owned()),
        })
    }

    /// The file, unless it can be read only once.
    pub(super) fn regular_file(&self) -> Option<PathBuf> {
        match self {
            Self::File(file) if file.is_file() => Some(file.clone()),
            Self::File(_) | Self::Key(_) => None,
        }
    }
}

pub(super) struct Layer {
    pub(super) origin: Origin,
    pub(super) addresses: Addresses,
    pub(super) api_key: Option<ApiKeySetting>,
    pub(super) zone: Option<String>,
    pub(super) discovery: Option<bool>,
    pub(super) proxy: Option<String>,
    certificate: Option<PathBuf>,
    certificate_key: Option<PathBuf>,
    pub(super) warnings: Vec<String>,
}

impl Layer {
    pub(super) fn empty(origin: Origin) -> Self {
        Self {
            origin,
            addresses: Addresses::default(),
            api_key: None,
            zone: None,
            discovery: None,
            proxy: None,
            certificate: None,
            certificate_key: None,
            warnings: Vec::new(),
        }
    }

    pub(super) fn from_variables(variable: impl Fn(&str) -> Option<OsString>) -> io::Result<Self> {
        let mut layer = Self::empty(Origin::Variables);
        for (name, variable_name) in SETTINGS {
            // A value that is not text counts as a wrong one, and not as none.
            if let Some(value) = variable(variable_name) {
                let value = Value::from(&*value.to_string_lossy());
                let set = layer.set(name, &value, Path::new(""));
                set.map_err(|reason| invalid(variable_name, reason))?;
            }
        }
        Ok(layer)
    }

    pub(super) fn from_file(origin: Origin, path: &Path, bytes: &[u8]) -> io::Result<Self> {
        let file = path.display();
        let text = decode_text(bytes).map_err(|error| invalid(&file, error))?;
        // The error itself would show the line, which may have the key.
        let table = text.parse::<Table>().map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = before.unwrap_or_default().matches('\n').count() + 1;
            invalid(format_args!("{file}, line {line}"), error.message())
        })?;
        let mut layer = Self::empty(origin);
        for (name, value) in &table {
            let set = layer.set(name, value, path.parent().unwrap_or(path));
            set.map_err(|reason| invalid(format_args!("{file}: `{name}`"), reason))?;
        }
        for warning in &mut layer.warnings {
            *warning = format!("{file}: {warning}");
        }
        Ok(layer)
    }

    fn set(&mut self, name: &str, value: &Value, folder: &Path) -> Result<(), String> {
        let text = || value.as_str().ok_or("write a string, in quotes");
        match name {
            "endpoints" => self.addresses.endpoints = parse_addresses(value)?,
            "urls" => self.addresses.urls = parse_addresses(value)?,
            "api_key" => self.api_key = ApiKeySetting::parse(text()?, folder),
            "proxy" => self.proxy = unless_blank(text()?).map(str::to_owned),
            "certificate" => self.certificate = parse_path(text()?, folder)?,
            "certificate_key" => self.certificate_key = parse_path(text()?, folder)?,
            "zone" => {
                let zone = trim_pasted_value(text()?);
                match zone.is_empty() {
                    true => self.warnings.push(EMPTY_ZONE.to_owned()),
                    false => self.zone = Some(zone.to_owned()),
                }
            }
            "discovery" => {
                let is_on = match value {
                    Value::Integer(number) => parse_bool(&number.to_string()),
                    _ => value.as_bool().or_else(|| parse_bool(value.as_str()?)),
                };
                self.discovery = Some(is_on.ok_or("write true or false")?);
            }
            _ => {
                if let Some(setting) = setting_inside(value) {
                    return Err(format!(
                        "`{setting}` is inside a table: write it without a prefix, and above any [header]"
                    ));
                }
                let name = if may_be_secret(name) { "…" } else { name };
                let known = SETTINGS.map(|(name, _)| name).join(", ");
                self.warnings
                    .push(format!("`{name}` is ignored: the settings are {known}"));
            }
        }
        Ok(())
    }

    /// How the user knows a setting of this source.
    fn subject(&self, name: &str) -> String {
        let variable = SETTINGS
            .iter()
            .find(|(known, _)| *known == name)
            .map_or(name, |(_, label)| label);
        self.origin.file().map_or_else(
            || variable.to_owned(),
            |file| format!("{}: `{name}`", file.display()),
        )
    }

    pub(super) fn read_proxy(&self, sources: &Sources) -> io::Result<Option<ProxySetting>> {
        let parsed = self
            .proxy
            .as_ref()
            .map(|text| ProxySetting::parse(text, &sources.variables));
        parsed
            .transpose()
            .map_err(|reason| invalid(self.subject("proxy"), reason))
    }

    pub(super) fn read_certificate(
        &self,
        sources: &Sources,
    ) -> io::Result<Option<ClientCertificate>> {
        let subject = self.subject("certificate");
        let Some(certificate) = self.certificate.clone() else {
            return match self.certificate_key {
                Some(_) => Err(invalid(
                    subject,
                    "it is missing, but its key is set: set both or neither",
                )),
                None => Ok(None),
            };
        };
        if self.api_key.is_some() {
            return Err(invalid(
                subject,
                "an API key is set too: remove one of them",
            ));
        }
        let files = CertificateFiles {
            certificate,
            key: self.certificate_key.clone(),
            authorities: sources.authorities(),
        };
        files
            .read()
            .map(Some)
            .map_err(|error| invalid(subject, error))
    }

    /// The cluster of this source's credentials. It is unknown if those are for another account alone.
    pub(super) fn read_authority(&self, sources: &Sources) -> Option<AuthorityId> {
        match self.read_api_key(&sources.read_key).ok()? {
            Some(key) => authority_in_api_key(&key),
            None => self.read_certificate(sources).ok()??.authority(),
        }
    }

    /// The API key of this source. Only a program's own argument may have another form than usual.
    pub(super) fn read_api_key(&self, read: &KeyReader) -> io::Result<Option<String>> {
        let subject = match &self.origin {
            Origin::Arguments => "the API key".to_owned(),
            _ => self.subject("api_key"),
        };
        let key = match &self.api_key {
            None => return Ok(None),
            Some(ApiKeySetting::Key(key)) => key.clone(),
            Some(ApiKeySetting::File(file)) => read(file)
                .map_err(|error| io::Error::new(error.kind(), format!("{subject}: {error}")))?,
        };
        match authority_in_api_key(&key).is_some() || self.origin == Origin::Arguments {
            true => Ok(Some(key)),
            false => Err(invalid(subject, NO_API_KEY)),
        }
    }
}

/// The name of a setting that is in this table, at any depth.
fn setting_inside(value: &Value) -> Option<&str> {
    match value {
        Value::Array(values) => values.iter().find_map(setting_inside),
        _ => value.as_table()?.iter().find_map(|(name, inner)| {
            match SETTINGS.iter().any(|(known, _)| known == name) {
                true => Some(name.as_str()),
                false => setting_inside(inner),
            }
        }),
    }
}

fn unless_blank(text: &str) -> Option<&str> {
    Some(trim_pasted_value(text)).filter(|text| !text.is_empty())
}

fn parse_path(text: &str, folder: &Path) -> Result<Option<PathBuf>, &'static str> {
    // An error about such a file would show the private key.
    if text.contains("-----BEGIN") {
        return Err("write the name of a file, and not its content");
    }
    let file = unless_blank(text).map(|text| text.trim_start_matches('@'));
    Ok(file.map(|file| in_home(file).unwrap_or_else(|| folder.join(file))))
}

/// The path that begins with `~/`. No shell expands that after `@`, or in a file.
fn in_home(path: &str) -> Option<PathBuf> {
    Some(std::env::home_dir()?.join(path.strip_prefix("~/")?))
}

/// Reads a list of addresses, or one text that has them all.
fn parse_addresses(value: &Value) -> Result<Vec<String>, String> {
    let texts = value
        .as_array()
        .map_or(std::slice::from_ref(value), |all| all);
    let mut addresses = Vec::new();
    for text in texts {
        let text = text
            .as_str()
            .ok_or(r#"write a list of strings: ["HOST:PORT"]"#)?;
        let words = text.split(',').flat_map(str::split_whitespace);
        let words = words.map(trim_pasted_value);
        for address in words.filter(|word| !word.is_empty()) {
            if address.starts_with("tnr_") && may_be_secret(address) {
                return Err("an address is an API key: give that as `api_key`".to_owned());
            }
            let parsed = Options::parse_endpoint(address);
            parsed.map_err(|error| {
                format!("an address is invalid: {error}; write HOST, HOST:PORT or a URL")
            })?;
            addresses.push(address.to_owned());
        }
    }
    Ok(addresses)
}

fn invalid(subject: impl Display, reason: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{subject}: {reason}"))
}
