//! Makes the native client of a command from its options.

use crate::args::{EndpointList, ServiceArgs, resolve_root_path};
use crate::connect::{credentials, notes};
use crate::output::exit::Exit;
use std::io::IsTerminal as _;
use std::time::Duration;
use tenure_client::{Client, Options, TraceId};
use tenure_core::base::token::PrivateKey;
use tenure_rt::clock;

/// How long to wait silently before a notice is printed.
pub(crate) const NOTICE_DELAY: Duration = Duration::from_secs(1);

/// How long servers may refuse connections, if the user gave no patience: they may be starting.
pub(super) const REFUSED_TIMEOUT: Duration = Duration::from_secs(1);

/// How long this process waits at its end for servers that do not answer.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The variable with the W3C trace context of a process, as in the HTTP header of this name.
pub(crate) const TRACEPARENT: &str = "TRACEPARENT";

impl ServiceArgs {
    /// Chooses the identity of this process, as which it connects to the servers.
    pub(crate) fn init_credentials(&self) -> Result<(), Exit> {
        credentials::init(
            resolve_root_path(self.root.clone()).as_deref(),
            &EndpointList::flatten(&self.endpoints),
            self.given_zone().is_some(),
            self.patience,
        )?;
        credentials::warn_of_unexpected_zone(self.zone.as_deref());
        Ok(())
    }

    /// The native endpoints of the servers: those that the user gave, or else known ones.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        credentials::endpoints(&EndpointList::flatten(&self.endpoints))
    }

    /// The zone that the user gave, or else that of the settings.
    pub(crate) fn zone(&self) -> &str {
        let zone = self.given_zone().or(credentials::settings().zone());
        zone.unwrap_or("default")
    }

    /// The zone for requests over HTTP. It is that of a native client, which leaves an optional zone
    /// if a server with `--dev` lacks it.
    pub(crate) async fn settled_zone(&self) -> String {
        if self.given_zone().is_none()
            && credentials::settings().is_zone_optional()
            && let Ok(client) = connect_client(self)
        {
            drop(client.servers().await); // the request itself reports an outage
            return client.zone();
        }
        self.zone().to_owned()
    }
}

/// A client of the service.
pub(crate) fn connect_client(service: &ServiceArgs) -> Result<Client, Exit> {
    Ok(Client::connect(client_options(service, None))?)
}

/// The options of a client of the service. Its tokens are bound to `key`, if there is one.
pub(crate) fn client_options(service: &ServiceArgs, key: Option<&PrivateKey>) -> Options {
    // The trace of the process that started this one, if it passed one on.
    let traceparent = std::env::var(TRACEPARENT).unwrap_or_default();
    let options = Options::new(service.endpoints())
        .patience(service.timeout())
        .refusals(service.patience.unwrap_or(REFUSED_TIMEOUT))
        .zone(service.given_zone().unwrap_or_default())
        .trace(TraceId::of_traceparent(&traceparent).unwrap_or_default());
    let options = match notes::members() {
        Some(members) => options.known_members(members),
        None => options,
    };
    let options = credentials::apply_to_options(options);
    match key {
        Some(key) => options.key(key.clone()),
        None => options,
    }
}

/// Lets the client finish its requests. Without a server the caller waits only briefly, and the
/// lock ends with its ttl.
pub(crate) async fn close_client(client: Client) {
    if clock::timeout(CLOSE_TIMEOUT, client.finish())
        .await
        .is_none()
    {
        tracing::debug!("no server answered the last requests");
    }
}

/// Waits for an answer. Prints a notice on a terminal if it does not come soon.
pub(crate) async fn await_with_slow_notice<T>(answer: impl Future<Output = T>) -> T {
    let mut answer = std::pin::pin!(answer);
    if let Some(answer) = clock::timeout(NOTICE_DELAY, &mut answer).await {
        return answer;
    }
    if std::io::stderr().is_terminal() {
        eprintln!("tenure: no server has answered yet, trying again …");
    }
    answer.await
}
