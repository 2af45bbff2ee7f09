//! Exchanges an ID token or an authorization code for a signed API key.
//!
//! Without an API key, nothing identifies the cluster. So these secrets go only to a certificate that
//! `TENURE_CA` or the system trusts, or, without `TENURE_CA`, to a loopback address that the user has named.

use crate::args::DEFAULT_PATIENCE;
use crate::connect::http::{HttpRequest, RETRY_PAUSE, connect_timeout, problem_to_exit};
use crate::connect::native_client::REFUSED_TIMEOUT;
use crate::connect::{notes, saved_login};
use crate::output::exit::{Code, Exit};
use crate::output::response_reader::read_body;
use crate::output::text::join_with;
use serde_json::Value;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;
use tenure_client::settings::{ClientSettings, Sources};
use tenure_client::{Options, api_key_in};
use tenure_core::base::value_parsers::{Address, trim_pasted_value};
use tenure_core::config::SignedKey;
use tenure_rt::clock;
use tenure_rt::net::{Dialer, RouteError};
use tenure_rt::tls::is_other_cluster_error;
use tenure_server::bodies::{LoginBody, SignedKeyBody};
use tenure_server::client::{is_answer_lost, send_to_host};

pub(crate) mod browser;
mod callback;
pub(crate) mod id_token;
mod job_key_file;
pub(super) mod renewal;

const LOGIN_PATH: &str = "/v1/login";
/// How long a server may take to report its health, once it is connected.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);
/// A server may make four requests to the provider, of 5 s each, and pause as long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The servers at which this process may sign in.
pub(crate) struct LoginServers {
    settings: ClientSettings,
    patience: Option<Duration>,
    /// Chooses among the users whose rules match.
    user: Option<String>,
    /// The address that has received a secret without TLS.
    plain_text_recipient: OnceLock<String>,
}

/// The value of a variable, unless it is blank.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    Some(trim_pasted_value(&value.to_string_lossy()).to_owned()).filter(|text| !text.is_empty())
}

impl LoginServers {
    /// Those at the `explicit` addresses, or else those of the settings, but never the default ones.
    pub(crate) fn find(explicit: &[String], patience: Option<Duration>) -> Result<Self, Exit> {
        // A pipe may be the one from which `login` reads its key.
        let read_key = |file: &Path| match file.exists() && !file.is_file() {
            true => Err(io::Error::other("the file of the API key is a pipe")),
            false => api_key_in(file),
        };
        let read = |sources: Sources| {
            sources
                .endpoints(explicit)
                .key_reader(read_key)
                .has_zone(true)
                .read()
        };
        let has_address = |settings: &ClientSettings| settings.addresses_origin().is_some();
        let settings = saved_login::sources()
            .map_err(io::Error::other)
            .and_then(read);
        // A file may be broken, or have an API key that only another account can read.
        let settings = settings.or_else(|error| {
            let of_variables = read(Sources::of_process().without_user());
            of_variables.ok().filter(has_address).ok_or(error)
        });
        match settings.map_err(Exit::config)? {
            settings if has_address(&settings) => Ok(Self {
                settings,
                patience,
                user: variable("TENURE_LOGIN_USER"),
                plain_text_recipient: OnceLock::new(),
            }),
            _ => Err(Exit::usage(
                "the cluster's address is missing: run `tenure login URL`, or set TENURE_URLS",
            )),
        }
    }

    pub(crate) fn for_user(self, user: Option<&str>) -> Self {
        let user = user.map(|name| trim_pasted_value(name).to_owned());
        Self {
            user: user.or(self.user),
            ..self
        }
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.settings.written_addresses()
    }

    /// Returns a key for each user who has a matching rule.
    async fn exchange(&self, proof: &[(&str, &str)]) -> Result<Vec<SignedKeyBody>, Exit> {
        let user = self.user.as_deref().map(|user| ("user", user));
        let request = HttpRequest {
            method: "POST",
            form: &[proof, user.as_slice()].concat(),
            ..HttpRequest::get(LOGIN_PATH)
        };
        let answer = self.send(&request).await.map_err(|mut exit| {
            let user = self.user.iter().map(|user| format!(" as {user}"));
            exit.message = format!("cannot sign in{}: {exit}", String::from_iter(user));
            exit
        })?;
        let keys = read_body::<LoginBody>(&answer)
            .map(|body| body.keys)
            .unwrap_or_default();
        match !keys.is_empty()
            && keys
                .iter()
                .all(|key| SignedKey::parse(&key.api_key).is_some())
        {
            true => Ok(keys),
            false => Err(Exit::config(
                "the answer has no signed API key: check the address",
            )),
        }
    }

    /// Warns if the sign-in went without TLS. An error stays one line, and includes the warning.
    fn warn_of_plain_text(
        &self,
        mut outcome: Result<SignedKeyBody, Exit>,
    ) -> Result<SignedKeyBody, Exit> {
        if let Some(address) = self.plain_text_recipient.get() {
            let warning = format!(
                "went to {address} without TLS, so any program with that port can use it. Name the cluster's CA in TENURE_CA"
            );
            match &mut outcome {
                Ok(_) => notes::warn_once(&format!("this sign-in {warning}")),
                Err(exit) => exit.message = format!("{}. This sign-in {warning}", exit.message),
            }
        }
        outcome
    }

    /// Tries one server after the other, until one decides or the patience ends.
    async fn send(&self, request: &HttpRequest<'_>) -> Result<Value, Exit> {
        let began = clock::now();
        let until = began.plus(self.patience.unwrap_or(DEFAULT_PATIENCE));
        let request = &HttpRequest {
            connect_timeout: connect_timeout(until, &self.addresses()),
            ..*request
        };
        loop {
            let mut errors = Vec::new();
            for url in self.addresses() {
                match self.send_to(&url, request).await {
                    Ok(decided) => return decided,
                    Err(error) => errors.push(error),
                }
            }
            let is_refused = errors
                .iter()
                .all(|error| error.kind() == io::ErrorKind::ConnectionRefused);
            let patience = self.patience.unwrap_or(if is_refused {
                REFUSED_TIMEOUT
            } else {
                DEFAULT_PATIENCE
            });
            let is_lasting = errors.iter().all(is_configuration_error);
            let waited = clock::now().since(began);
            if is_lasting || waited >= patience {
                let reasons = self.addresses().into_iter().zip(&errors);
                let reasons =
                    reasons.map(|(url, error)| format!("{url}: {}", self.describe(error)));
                let code = if is_lasting {
                    Code::Config
                } else {
                    Code::NoService
                };
                return Err(Exit::new(code, join_with(reasons, "; ")).mark_has_reason());
            }
            clock::sleep((waited / 4).clamp(RETRY_PAUSE, RETRY_PAUSE_MAX)).await;
        }
    }

    /// After the outer error, another server may succeed.
    async fn send_to(
        &self,
        url: &str,
        request: &HttpRequest<'_>,
    ) -> io::Result<Result<Value, Exit>> {
        let address = Options::parse_endpoint(url).map_err(io::Error::other)?;
        let dialer = self.dialer_for(&address)?;
        let address = find_http_port(&dialer, url, address, request.connect_timeout).await?;
        let address = address.to_string();
        if !dialer.has_tls() && !request.form.is_empty() {
            self.plain_text_recipient.get_or_init(|| address.clone());
        }
        let path = &format!("{}{}", Options::url_path(url), request.path);
        let request = HttpRequest { path, ..*request };
        let answer = clock::timeout(ANSWER_TIMEOUT, send_to_host(&dialer, &address, &request));
        match answer.await.ok_or(io::ErrorKind::TimedOut)?? {
            (200, body) => Ok(Ok(body)),
            (404, _) => Ok(Err(Exit::config(format!(
                "{url} offers no sign-in: check the URL, or upgrade the servers"
            )))),
            (status @ (429 | 500..), body) => {
                Err(io::Error::other(problem_to_exit(status, &body).message))
            }
            (status, body) => Ok(Err(problem_to_exit(status, &body))),
        }
    }

    fn dialer_for(&self, address: &Address) -> io::Result<Dialer> {
        let expects_tls = self.settings.has_configured_ca()
            || self.addresses().iter().any(|url| Options::is_https(url));
        if address.is_loopback() && !expects_tls {
            return Ok(Dialer::PLAIN);
        }
        self.settings
            .dialer_for_sign_in(address.host())
            .map_err(|error| {
                io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("the trusted CAs can't be read: {error}"),
                )
            })
    }

    fn describe(&self, error: &io::Error) -> String {
        let advice = match error.kind() {
            io::ErrorKind::InvalidData => Some(
                "A sign-in needs a certificate for this host that the system trusts, or its CA in TENURE_CA",
            ),
            _ => self.settings.add_routes_to(Dialer::PLAIN).advice_for(error),
        };
        match advice {
            Some(advice) if is_other_cluster_error(error) => {
                format!("its certificate is not trusted. {advice}")
            }
            Some(advice) => format!("{error}. {advice}"),
            None => error.to_string(),
        }
    }
}

fn is_configuration_error(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
        || RouteError::of(error).is_some_and(RouteError::is_permanent)
}

/// An address that is no URL may have the native port.
async fn find_http_port(
    dialer: &Dialer,
    url: &str,
    address: Address,
    connect_timeout: Duration,
) -> io::Result<Address> {
    let path = format!("{}/healthz", Options::url_path(url));
    let request = HttpRequest {
        connect_timeout,
        ..HttpRequest::get(&path)
    };
    let check = async |at: Address| {
        let answer = clock::timeout(
            connect_timeout + HEALTH_TIMEOUT,
            send_to_host(dialer, &at.to_string(), &request),
        )
        .await;
        answer.ok_or(io::ErrorKind::TimedOut)?.map(|_| at)
    };
    let below = address.below().filter(|_| !url.contains("://"));
    match (check(address).await, below) {
        (Err(error), Some(below)) if is_answer_lost(&error) => {
            check(below).await.map_err(|second_error| {
                io::Error::other(format!("{error}; at the port below: {second_error}"))
            })
        }
        // Without TLS, the port below a closed one may belong to any program.
        (Err(error), Some(below)) if dialer.has_tls() => check(below).await.or(Err(error)),
        (checked, _) => checked,
    }
}

/// The key of the only user whose rules match.
fn only_key(mut keys: Vec<SignedKeyBody>) -> Result<SignedKeyBody, Exit> {
    let users = join_with(keys.iter().map(|key| &key.user), " or ");
    keys.pop().filter(|_| keys.is_empty()).ok_or_else(|| {
        Exit::usage(format!(
            "you can sign in as {users}: set TENURE_LOGIN_USER, or run `tenure login --user USER`"
        ))
    })
}
