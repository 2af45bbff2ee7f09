//! The receiver of the webhook: how to connect to it, and the token that it gets.

use crate::settings::Webhook;
use crate::token_key::read_secret_file;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_http::client::{HttpRequest, post_json};
use tenure_rt::clock;
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{
    Connector, ExternalTlsError, is_ca_as_server_error, is_other_cluster_error, system_ca_file,
};

/// How long an attempt may take, from the lookup of the host to the status of the answer.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the webhook cannot be used. No text contains the token.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// The file with the token is missing or invalid.
    #[error("the token file {0}: {1}")]
    Token(PathBuf, io::Error),
    /// The file with the authorities is missing or invalid.
    #[error("the CA file {0}: {1}")]
    Authorities(PathBuf, io::Error),
    /// The settings name no authorities, and the system has none.
    #[error("this system has no CA certificates: install them, or name a CA file")]
    NoAuthorities,
    /// The host is not suitable for TLS.
    #[error("the URL is invalid: {0}")]
    Host(ExternalTlsError),
    /// The system provides no thread.
    #[error(transparent)]
    System(#[from] io::Error),
}

/// A receiver whose settings are checked.
pub(super) struct Endpoint {
    webhook: Webhook,
    dialer: Dialer,
}

impl Endpoint {
    /// Checks the files, so that a mistake ends the start.
    pub(super) fn open(webhook: &Webhook) -> Result<Self, WebhookError> {
        let url = webhook.url();
        let token = read_bearer_token(webhook)?;
        if token.is_some() && !url.has_tls() && !url.address().is_loopback() {
            tracing::warn!(
                "the token of the webhook crosses the network without TLS: use https://"
            );
        }
        let dialer = match url.has_tls() {
            true => Dialer::with(tls_connector(webhook)?, OnLoopback::Tls),
            false => Dialer::PLAIN,
        };
        let webhook = webhook.clone();
        Ok(Self { webhook, dialer })
    }

    /// Makes one attempt. The error is its cause.
    pub(super) async fn post(&self, json: &str) -> Result<(), String> {
        let token = read_bearer_token(&self.webhook).map_err(|error| error.to_string())?;
        let url = self.webhook.url();
        let request = HttpRequest {
            method: "POST",
            api_key: token.as_deref(),
            ..HttpRequest::get(url.path_and_query())
        };
        let posted = async {
            let address = url.address().to_string();
            let stream = self.dialer.dial(&address, ATTEMPT_TIMEOUT).await?;
            post_json(stream, url.authority(), &request, json).await
        };
        match clock::timeout(ATTEMPT_TIMEOUT, posted).await {
            Some(Ok(200..300)) => Ok(()),
            Some(Ok(status)) => Err(format!("it answers with status {status}")),
            Some(Err(error)) if is_other_cluster_error(&error) => {
                Err("no trusted CA signed its certificate".to_owned())
            }
            Some(Err(error)) if is_ca_as_server_error(&error) => Err(
                "it presents a CA certificate, which a server may not use: create the certificate with `openssl req -x509 -addext basicConstraints=critical,CA:FALSE …`, or use one that the CA has signed".to_owned(),
            ),
            Some(Err(error)) => Err(error.to_string()),
            None => Err("it does not answer in time".to_owned()),
        }
    }
}

/// Reads the token. Each attempt does so, so that an operator can replace it without a restart.
fn read_bearer_token(webhook: &Webhook) -> Result<Option<String>, WebhookError> {
    let read = |path: &Path| {
        let token = read_secret_file(path).and_then(|text| match trim_pasted_value(&text) {
            "" => Err(io::Error::other("it is empty")),
            token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(token.to_owned()),
            _ => Err(io::Error::other(
                "expected only the token: one word in ASCII, without `Bearer`",
            )),
        });
        token.map_err(|error| WebhookError::Token(path.to_owned(), error))
    };
    webhook.token_file().map(read).transpose()
}

fn tls_connector(webhook: &Webhook) -> Result<Connector, WebhookError> {
    let named = webhook.ca_file().map(Path::to_owned);
    let path = named.or_else(system_ca_file);
    let path = path.ok_or(WebhookError::NoAuthorities)?;
    let invalid = |error| WebhookError::Authorities(path.clone(), error);
    let pem = fs::read(&path).map_err(invalid)?;
    // Editors may have added a byte order mark.
    let pem = pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&pem);
    Connector::for_external_host(webhook.url().address().host(), pem).map_err(|error| match error {
        ExternalTlsError::Host => WebhookError::Host(error),
        ExternalTlsError::Authorities(_) => invalid(io::Error::other(error)),
    })
}
