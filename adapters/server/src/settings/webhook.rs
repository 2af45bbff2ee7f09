//! The settings of the webhook, from the table `[notify]` or from flags.

use super::resolve_path_field;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::value_parsers::{Address, ParsedDuration, trim_pasted_value};

/// The default interval at which an unchanged state is repeated.
const EVERY: Duration = Duration::from_secs(10);
const EVERY_MIN: Duration = Duration::from_millis(100);
const EVERY_MAX: Duration = Duration::from_hours(1);

/// Where and how often a server posts its state.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Webhook {
    url: Url,
    token_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    interval: Duration,
}

impl Webhook {
    /// Checks the settings. The files are not read yet.
    ///
    /// # Errors
    ///
    /// The text says what is wrong. It does not repeat the URL, which may contain a secret.
    pub fn new(
        url: &str,
        token_file: Option<PathBuf>,
        ca_file: Option<PathBuf>,
        every: Option<Duration>,
    ) -> Result<Self, String> {
        let url = Url::parse(url).map_err(|reason| format!("the URL is invalid: {reason}"))?;
        if ca_file.is_some() && !url.has_tls {
            return Err("a CA file needs a URL with https://".to_owned());
        }
        let every = every.unwrap_or(EVERY);
        if !(EVERY_MIN..=EVERY_MAX).contains(&every) {
            return Err("the interval must be from 100ms to 1h".to_owned());
        }
        Ok(Self {
            url,
            token_file,
            ca_file,
            interval: every,
        })
    }

    pub(crate) const fn url(&self) -> &Url {
        &self.url
    }

    pub(crate) fn token_file(&self) -> Option<&Path> {
        self.token_file.as_deref()
    }

    pub(crate) fn ca_file(&self) -> Option<&Path> {
        self.ca_file.as_deref()
    }

    pub(crate) const fn interval(&self) -> Duration {
        self.interval
    }
}

/// A URL of HTTP (RFC 9110, 4.2).
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Url {
    has_tls: bool,
    address: Address,
    /// The host, with the port if the URL names one.
    authority: String,
    /// The path and the query.
    target: String,
}

impl Url {
    fn parse(text: &str) -> Result<Self, String> {
        let text = trim_pasted_value(text);
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let (has_tls, port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err("it must begin with http:// or https://".to_owned()),
        };
        if !rest.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("it has a space or a character outside ASCII: escape it, as in %20".into());
        }
        // A client never sends the fragment.
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("it has a user or a password: use a token file instead".to_owned());
        }
        let address = match authority.contains(':') && !authority.ends_with(']') {
            true => Address::parse(authority),
            false => Address::parse(&format!("{authority}:{port}")),
        };
        Ok(Self {
            has_tls,
            address: address.map_err(|error| error.to_string())?,
            authority: authority.to_owned(),
            target: format!("/{}", target.strip_prefix('/').unwrap_or(target)),
        })
    }

    pub(crate) const fn has_tls(&self) -> bool {
        self.has_tls
    }

    pub(crate) const fn address(&self) -> &Address {
        &self.address
    }

    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    pub(crate) fn path_and_query(&self) -> &str {
        &self.target
    }
}

/// The fields of `[notify]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table `[notify]` with `url`")]
pub(super) struct WebhookFile {
    url: String,
    token_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    every: Option<String>,
}

impl WebhookFile {
    /// Checks the fields. Relative paths start at `folder`.
    pub(super) fn to_webhook(&self, folder: &Path) -> Result<Webhook, String> {
        let file = |name, path: Option<&Path>| {
            path.map(|it| resolve_path_field(folder, name, it))
                .transpose()
        };
        let webhook = || {
            Webhook::new(
                &self.url,
                file("token_file", self.token_file.as_deref())?,
                file("ca_file", self.ca_file.as_deref())?,
                self.every.as_deref().map(parse_interval).transpose()?,
            )
        };
        webhook().map_err(|reason| format!("notify: {reason}"))
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    match ParsedDuration::parse(text) {
        Ok(span) if span.has_unit() => Ok(Duration::from_millis(span.as_ms())),
        Ok(_) => Err("`every`: the unit is missing, as in \"10s\"".to_owned()),
        Err(error) => Err(format!("`every`: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::Url;

    #[test]
    fn a_url_is_an_address_a_host_and_a_target() {
        for (text, has_tls, parts) in [
            ("http://lb", false, ["lb:80", "lb", "/"]),
            (" 'HTTPS://lb/a/b'\r\n", true, ["lb:443", "lb", "/a/b"]),
            ("http://lb:81?a=b@c#d", false, ["lb:81", "lb:81", "/?a=b@c"]),
            ("https://[::1]/", true, ["[::1]:443", "[::1]", "/"]),
            ("http://[::1]:81//a", false, ["[::1]:81", "[::1]:81", "//a"]),
        ] {
            let url = Url::parse(text).expect(text);
            let address = url.address().to_string();
            assert_eq!(
                [address.as_str(), url.authority(), url.path_and_query()],
                parts
            );
            assert_eq!(url.has_tls(), has_tls);
        }
    }
}
