//! Sends requests to an identity provider: only with TLS, without redirects, and within bounds of time and size.

use crate::client::url::Url;
use crate::client::{Download, HttpRequest, erase_type};
use http::HeaderValue;
use http::header::{ACCEPT, AUTHORIZATION, USER_AGENT};
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, io};
use tenure_core::base::value_parsers::{decode_text, trim_pasted_value};
use tenure_rt::net::{Dialer, ForwardProxy, OnLoopback, Routes};
use tenure_rt::tls::{Connector, is_other_cluster_error, system_ca_file};
use tenure_rt::{clock, run_blocking};

const TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: usize = 256 << 10;

/// How to reach an identity provider. The files are read for each request, so they can be replaced.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq)]
#[serde(deny_unknown_fields, expecting = "a table `[[issuer]]` with `url`")]
pub struct IssuerSettings {
    /// The issuer, as trust rules name it.
    pub url: String,
    /// The CAs to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// A bearer token for the discovery document and the keys.
    pub token_file: Option<PathBuf>,
    /// The secret with which authorization codes are redeemed.
    pub client_secret_file: Option<PathBuf>,
    /// The issuer's keys, which are then not fetched.
    pub jwks_file: Option<PathBuf>,
}

/// What a provider has answered.
pub(super) struct Answer {
    pub(super) status: u16,
    /// Null if it is no JSON.
    pub(super) document: Value,
}

/// The text of a file, without what editors add.
pub(super) async fn read_file(path: &Path) -> Result<String, String> {
    let owned = path.to_owned();
    let read = move || {
        Ok(trim_pasted_value(decode_text(&fs::read(owned)?).map_err(io::Error::other)?).to_owned())
    };
    run_blocking(read)
        .await
        .and_then(|result| result)
        .map_err(|error| format!("{}: {error}", path.display()))
}

impl IssuerSettings {
    /// Whether these are the settings of this issuer.
    pub fn is_for(&self, issuer: &str) -> bool {
        self.url.trim_end_matches('/') == issuer.trim_end_matches('/')
    }

    pub(super) async fn get(&self, url: &str) -> Result<Value, String> {
        let token = match &self.token_file {
            Some(path) => Some(read_file(path).await?),
            None => None,
        };
        self.get_with_token(url, token).await
    }

    pub(super) async fn get_with_token(
        &self,
        url: &str,
        token: Option<String>,
    ) -> Result<Value, String> {
        let authorization = token.map(|token| format!("Bearer {token}"));
        let answer = self.send(url, authorization, &[]).await?;
        match answer.status {
            200 if answer.document.is_object() => Ok(answer.document),
            200 => Err(format!("{url} answers with no JSON object")),
            status => Err(format!("{url} answers with status {status}")),
        }
    }

    /// Posts the form, or gets the address if that is empty.
    pub(super) async fn send(
        &self,
        address: &str,
        authorization: Option<String>,
        form: &[(&str, &str)],
    ) -> Result<Answer, String> {
        let url = Url::parse(address)
            .ok()
            .filter(Url::has_tls)
            .ok_or_else(|| format!("{address:?} is no URL with https://"))?;
        let dialer = self.dialer(&url).await?;
        let exchange = async {
            let method = if form.is_empty() { "GET" } else { "POST" };
            let mut request = HttpRequest {
                method,
                form,
                ..HttpRequest::get(url.path_and_query())
            }
            .build_form_request(url.authority())?;
            let headers = request.headers_mut();
            headers.insert(ACCEPT, HeaderValue::from_static("application/json, */*"));
            headers.insert(USER_AGENT, HeaderValue::from_static("tenure"));
            if let Some(value) = authorization {
                headers.insert(
                    AUTHORIZATION,
                    value
                        .try_into()
                        .map_err(|_| io::Error::other("the bearer token has more than one line"))?,
                );
            }
            let stream = erase_type(dialer.dial(&url.address().to_string(), TIMEOUT)).await?;
            let mut answer = Download::start_on_stream(stream, request).await?;
            let body = answer.read_at_most(ANSWER_BYTES_MAX).await?;
            Ok(Answer {
                status: answer.status(),
                document: serde_json::from_slice(&body).unwrap_or_default(),
            })
        };
        match clock::timeout(TIMEOUT, exchange).await {
            Some(Err(error)) if is_other_cluster_error(&error) => Err(format!(
                "no trusted CA signed the certificate of {address}: name its CA as ca_file in [[issuer]]"
            )),
            Some(result) => result.map_err(|error| format!("{address}: {error}")),
            None => Err(format!("{address} does not answer in time")),
        }
    }

    async fn dialer(&self, url: &Url) -> Result<Dialer, String> {
        let path = self.ca_file.clone().or_else(system_ca_file);
        let path = path.ok_or(
            "this system has no CA certificates: install them, or name a ca_file in [[issuer]]",
        )?;
        let connector =
            Connector::for_external_host(url.address().host(), read_file(&path).await?.as_bytes());
        let connector = connector.map_err(|error| format!("{}: {error}", path.display()))?;
        let variable =
            |name| ForwardProxy::read_variable(name, &|variable_name| env::var_os(variable_name));
        let proxy = variable("https_proxy")
            .map(|url| ForwardProxy::parse(&url, Some(&variable("no_proxy").unwrap_or_default())));
        let proxy = proxy
            .transpose()
            .map_err(|advice| format!("HTTPS_PROXY is invalid: {advice}"))?;
        Ok(
            Dialer::with(connector, OnLoopback::Tls).or_routes(&Arc::new(Routes::new(
                Vec::new(),
                proxy,
                false,
            ))),
        )
    }
}
