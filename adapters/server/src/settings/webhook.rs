//! The settings of the webhook, from the table `[notify]` or from flags.

use super::resolve_path_field;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_http::client::url::Url;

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
        if ca_file.is_some() && !url.has_tls() {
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
            path.map(|path| resolve_path_field(folder, name, path))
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
