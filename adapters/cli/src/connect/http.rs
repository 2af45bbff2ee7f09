//! Sends the HTTP requests of operators to a server that answers.

use crate::args::ServiceArgs;
use crate::connect::probe::{self, EndpointAnswer};
use crate::connect::request::{Request, Retry};
use crate::connect::route::Route;
use crate::connect::{credentials, ingress, native_client};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::response_reader::read_body;
use crate::output::{print, suggested_commands};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt;
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::time::Duration;
use tenure_client::{Client, Servers, codes};
use tenure_core::base::time::HostTime;
use tenure_core::base::value_parsers::Address;
use tenure_rt::net::Dialer;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, spawn};
use tenure_server::bodies::none_if_unreadable;
pub(crate) use tenure_server::client::HttpRequest;
use tenure_server::client::persistent::PersistentClient;
use tenure_server::client::{CONNECT_TIMEOUT, Download, is_answer_lost, send_to_host};
use tenure_server::console::progress::Progress;

/// How long to wait for further servers after the first has answered.
const STRAGGLER_WAIT: Duration = Duration::from_millis(200);

/// The pause before a request is repeated at a proxy.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// How long a busy or distant server may take to accept a connection, if the command has that time.
pub(crate) const SLOW_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for an answer that needs no majority.
const STALE_READ_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a server may be silent while it sends a file. It writes a whole snapshot before the first
/// byte.
const DOWNLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before the servers are searched again, for [`Retry::UntilServed`].
const UNSERVED_PAUSE: Duration = Duration::from_millis(200);

const NO_ADDRESS: &str = "no server has reported its HTTP address";

/// The HTTP API at known addresses.
pub(crate) struct Api {
    /// In the order in which they are tried.
    addresses: Vec<String>,
    /// The time for each request.
    timeout: Duration,
    /// The connection to the first address, for [`Retry::UntilDecided`].
    connection: PersistentClient,
}

impl Api {
    pub(crate) fn at(addresses: &[String], timeout: Duration) -> Self {
        Self {
            addresses: addresses.to_vec(),
            timeout,
            connection: PersistentClient::default(),
        }
    }

    pub(crate) async fn get<Body: DeserializeOwned>(
        &mut self,
        route: impl Into<Route>,
    ) -> Result<Body, Exit> {
        self.send(&Request::get(route)).await
    }

    pub(crate) async fn send<Body: DeserializeOwned>(
        &mut self,
        request: &Request<'_>,
    ) -> Result<Body, Exit> {
        let until = clock::now().plus(self.timeout);
        let answer = match request.retry {
            Retry::UntilDecided => Box::pin(self.send_until_decided(until, request)).await?,
            Retry::IfNotApplied | Retry::AtEachServer | Retry::UntilServed => {
                send_with_failover(credentials::dialer(), &self.addresses, until, request).await?
            }
        };
        read_body(&answer)
    }

    async fn send_until_decided(
        &mut self,
        until: HostTime,
        request: &Request<'_>,
    ) -> Result<Value, Exit> {
        let path = request.route.to_string();
        let api_key = credentials::api_key();
        let message = HttpRequest {
            method: request.method,
            form: request.form,
            expect: request.expect,
            api_key: api_key.as_deref(),
            ..HttpRequest::get(&path)
        };
        let mut reason = NO_ADDRESS.to_owned();
        while let Some(address) = self.addresses.first() {
            let answer = self
                .connection
                .send(credentials::dialer(), address, &message);
            reason = match clock::timeout(self.timeout / 2, answer).await {
                Some(Ok((200 | 201, body))) => return Ok(body),
                Some(Ok((status @ (429 | 503 | 504), body))) => {
                    problem_to_exit(status, &body).message
                }
                Some(Ok((status, body))) => return Err(problem_to_exit(status, &body)),
                Some(Err(error)) => format!("{address}: {error}"),
                None => format!("{address}: no answer in time"),
            };
            if clock::now() >= until {
                break;
            }
            self.connection = PersistentClient::default();
            self.addresses.rotate_left(1);
            clock::sleep(RETRY_PAUSE).await;
        }
        Err(Exit::new(Code::NoService, reason).mark_has_reason())
    }
}

/// Finds the servers and sends a request, both within the patience of the service.
pub(crate) async fn send<Body: DeserializeOwned>(
    service: &ServiceArgs,
    request: &Request<'_>,
) -> Result<Body, Exit> {
    let until = clock::now().plus(service.timeout());
    loop {
        let answer = async { find_servers(service).await?.send(request).await }.await;
        let is_unserved = answer
            .as_ref()
            .is_err_and(|exit| exit.code == Code::NoService);
        let has_time = clock::now().plus(UNSERVED_PAUSE) < until;
        if request.retry != Retry::UntilServed || !is_unserved || !has_time {
            return answer;
        }
        clock::sleep(UNSERVED_PAUSE).await;
    }
}

pub(crate) async fn get<Body: DeserializeOwned>(
    service: &ServiceArgs,
    route: impl Into<Route>,
) -> Result<Body, Exit> {
    send(service, &Request::get(route)).await
}

/// The servers for one request, which gets the time that the search has left.
async fn find_servers(service: &ServiceArgs) -> Result<Api, Exit> {
    let until = clock::now().plus(service.timeout());
    let addresses = responsive_addresses(service).await?;
    Ok(Api::at(&addresses, until.since(clock::now())))
}

/// The HTTP addresses of the servers, beginning with those that answer.
pub(crate) async fn responsive_addresses(service: &ServiceArgs) -> Result<Vec<String>, Exit> {
    let until = clock::now().plus(service.timeout());
    let addresses = discover_addresses(service).await?;
    Ok(sort_responsive_first(credentials::dialer(), &addresses, until).await)
}

/// Whether any server answers over HTTP. A firewall may leave only the native port open, and a
/// request would need the whole patience to fail.
pub(crate) async fn is_reachable(service: &ServiceArgs) -> bool {
    let Ok(addresses) = discover_addresses(service).await else {
        return false;
    };
    if ingress::are_all_proxies(&addresses) {
        return true;
    }
    let mut responsive = find_responsive(credentials::dialer(), &addresses);
    let first = clock::timeout(SLOW_CONNECT_TIMEOUT, responsive.recv()).await;
    first.flatten().is_some()
}

/// Writes a resource into an empty file, from the first server that sends all of it. The inner error
/// is that of the file.
pub(crate) async fn download(
    service: &ServiceArgs,
    path: &str,
    to: &mut File,
) -> Result<io::Result<()>, Exit> {
    let until = clock::now().plus(service.timeout());
    let addresses = discover_addresses(service).await?;
    let api_key = credentials::api_key();
    let request = HttpRequest {
        api_key: api_key.as_deref(),
        connect_timeout: connect_timeout(until, &addresses),
        ..HttpRequest::get(path)
    };
    let mut failures = Vec::new();
    for http in sort_responsive_first(credentials::dialer(), &addresses, until).await {
        match download_from(&http, &request, to).await {
            Ok(DownloadOutcome::File(written)) => return Ok(written),
            Ok(DownloadOutcome::Problem(status @ (429 | 500..), body)) => {
                failures.push(format!(
                    "{http}: {}",
                    problem_to_exit(status, &body).message
                ));
            }
            Ok(DownloadOutcome::Problem(404, _)) => {
                failures.push(format!(
                    "{http}: this server is too old for the request: upgrade it"
                ));
            }
            Ok(DownloadOutcome::Problem(status, body)) => {
                return Err(problem_to_exit(status, &body));
            }
            Err(error) => failures.push(format!("{http}: {error}")),
        }
    }
    Err(Exit::new(Code::NoService, failures.join("; ")).mark_has_reason())
}

/// What a server answered to the request for a file.
enum DownloadOutcome {
    /// The file, and whether it could be written.
    File(io::Result<()>),
    /// The status and the document of an error.
    Problem(u16, Value),
}

async fn download_from(
    http: &str,
    request: &HttpRequest<'_>,
    to: &mut File,
) -> io::Result<DownloadOutcome> {
    let mut answer =
        with_download_timeout(Download::start(credentials::dialer(), http, request)).await?;
    if answer.status() != 200 {
        let status = answer.status();
        return Ok(DownloadOutcome::Problem(
            status,
            with_download_timeout(answer.read_json()).await?,
        ));
    }
    // Another server may have sent a part.
    let mut written = to.set_len(0).and_then(|()| to.rewind());
    let mut progress = Progress::of_bytes("Saving the backup", answer.bytes_left());
    while written.is_ok()
        && let Some(piece) = with_download_timeout(answer.next_chunk()).await?
    {
        written = to.write_all(&piece);
        progress.add_bytes(piece.len());
    }
    Ok(DownloadOutcome::File(written))
}

async fn with_download_timeout<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let done = clock::timeout(DOWNLOAD_IDLE_TIMEOUT, step).await;
    done.unwrap_or_else(|| Err(io::Error::other("no answer in time")))
}

/// Reads a part of the shared configuration, to print it. An operator with the token key needs it
/// most when there is no majority, and then gets what one server knows, with a warning.
pub(crate) async fn fetch_shared_config<Body: DeserializeOwned>(
    service: &ServiceArgs,
    path: &str,
) -> Result<Body, Exit> {
    let mut api = find_servers(service).await?;
    match api.get(path).await {
        Err(exit) if exit.code == Code::NoService && credentials::is_root_operator() => {
            api.timeout = STALE_READ_TIMEOUT;
            let known = api.get(Route::new(path).field("stale", true)).await;
            known
                .inspect(|_| print::print_stale_warning())
                .map_err(|_| exit)
        }
        read => read,
    }
}

/// The HTTP addresses of the servers: those that a native endpoint reports, and those that follow
/// from the addresses that the user gave.
pub(crate) async fn discover_addresses(service: &ServiceArgs) -> Result<Vec<String>, Exit> {
    let endpoints = service.endpoints();
    if ingress::detect(&endpoints).await? {
        return Ok(endpoints);
    }
    let answers = probe::probe_until_answer(&endpoints).await;
    let explicit = answers.iter().filter(|one| one.is_http);
    let explicit: Vec<String> = explicit.map(|one| one.endpoint.clone()).collect();
    let first = answers
        .iter()
        .find_map(|one| Some((one, one.answer.as_ref().ok()?)));
    let (own, balancer) = match first {
        Some((one, servers)) => (
            usable_addresses(servers, &endpoints),
            balancer_addresses(one),
        ),
        None if !explicit.is_empty() => return Ok(explicit),
        // A server may be starting, or slow.
        None => {
            // The zone of the command may be a pattern, or may not exist yet.
            let client = Client::connect(native_client::client_options(service, None).zone(""))?;
            let servers = native_client::await_with_slow_notice(client.servers()).await?;
            (
                usable_addresses(&servers, &endpoints),
                credentials::settings().urls(),
            )
        }
    };
    if ingress::are_all_proxies(&endpoints) {
        return Ok(endpoints);
    }
    // Servers that have moved may report their old addresses until an operator corrects them.
    // With the usual ports, that for HTTP is one below the native endpoint.
    let native = endpoints.iter().filter(|at| !explicit.contains(at));
    let usual = native.filter_map(|at| Address::parse(at).ok()?.below());
    let mut addresses: Vec<String> = Vec::new();
    for address in own
        .into_iter()
        .chain(balancer)
        .chain(usual.map(String::from))
    {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

/// The servers' own HTTP addresses. Without discovery, only those of servers among the `endpoints`.
fn usable_addresses(servers: &Servers, endpoints: &[String]) -> Vec<String> {
    let may_discover = credentials::settings().discovery() != Some(false);
    let usable = servers.servers.iter().filter(|server| {
        may_discover || endpoints.contains(&server.client) || endpoints.contains(&server.http)
    });
    usable.map(|server| server.http.clone()).collect()
}

/// The HTTP addresses that the servers have in the shared configuration.
pub(crate) fn configured_addresses(servers: &Servers) -> Vec<String> {
    servers
        .servers
        .iter()
        .map(|server| server.http.clone())
        .collect()
}

/// The HTTP addresses that may belong to an endpoint which is not a server's own, such as that of a
/// load balancer. The servers' own addresses may be unreachable from here.
pub(crate) fn balancer_addresses(one: &EndpointAnswer) -> Vec<String> {
    let mut members = one.answer.iter().flat_map(|known| &known.servers);
    let is_own = members.any(|member| member.client == one.endpoint || member.http == one.endpoint);
    let Some(at) = Address::parse(&one.endpoint).ok().filter(|_| !is_own) else {
        return Vec::new();
    };
    if one.is_http {
        return vec![one.endpoint.clone()];
    }
    let mut named = credentials::http_addresses();
    // They may be meant for another cluster.
    named.retain(|url| Address::parse(url).is_ok_and(|url| url.host() == at.host() && url != at));
    if named.is_empty() {
        named.extend(at.below().map(String::from));
    }
    named
}

/// Sorts the servers that answer to the front. A process that hangs accepts connections but does
/// not answer. A name with several addresses is replaced by these, if one of them answers.
pub(crate) async fn sort_responsive_first(
    dialer: &Dialer,
    names: &[String],
    until: HostTime,
) -> Vec<String> {
    if names.len() == 1 && ingress::are_all_proxies(names) {
        return names.to_vec();
    }
    let mut receiver = find_responsive(dialer, names);
    let mut living = Vec::new();
    let mut timeout = until.since(clock::now()) / 2;
    while let Some(Some(one)) = clock::timeout(timeout, receiver.recv()).await {
        living.push(one);
        timeout = STRAGGLER_WAIT;
    }
    let addresses_of = |name: &String| match living.iter().find(|server| server.name == *name) {
        Some(one) => one.all_addresses.clone(),
        None => vec![name.clone()],
    };
    let mut sorted = Vec::from_iter(names.iter().flat_map(addresses_of));
    sorted.sort_by_key(|http| !living.iter().any(|server| server.address == *http));
    sorted
}

/// An address of a name at which a server has answered.
struct Responsive {
    name: String,
    address: String,
    all_addresses: Vec<String>,
}

/// Asks all addresses at once. The channel closes when each has answered or failed.
fn find_responsive(dialer: &Dialer, names: &[String]) -> mpsc::Receiver<Responsive> {
    let (sender, receiver) = mpsc::channel(names.len().max(1));
    for name in names {
        drop(spawn(report_responsive(
            dialer.clone(),
            name.clone(),
            sender.clone(),
        )));
    }
    receiver
}

async fn report_responsive(dialer: Dialer, name: String, sender: mpsc::Sender<Responsive>) {
    let all_addresses = match dialer.resolve(&name).await {
        Ok(found) if found.len() > 1 => found,
        Ok(_) => vec![name.clone()],
        Err(_) => return,
    };
    for address in &all_addresses {
        let one = Responsive {
            name: name.clone(),
            address: address.clone(),
            all_addresses: all_addresses.clone(),
        };
        let dialer = dialer.clone();
        let sender = sender.clone();
        drop(spawn(async move {
            let health = HttpRequest::get("/healthz");
            if send_to_host(&dialer, &one.address, &health).await.is_ok() {
                drop(sender.send(one).await);
            }
        }));
    }
}

/// Sends a request to one server after the other until one serves it. A read goes on to the next
/// server when half of the remaining time has passed.
async fn send_with_failover(
    dialer: &Dialer,
    addresses: &[String],
    until: HostTime,
    request: &Request<'_>,
) -> Result<Value, Exit> {
    let path = request.route.to_string();
    let is_safe_to_retry = request.retry != Retry::IfNotApplied;
    let traceparent = std::env::var(native_client::TRACEPARENT).ok();
    let api_key = credentials::api_key();
    let message = HttpRequest {
        method: request.method,
        form: request.form,
        expect: request.expect,
        traceparent: traceparent.as_deref(),
        api_key: api_key.as_deref(),
        connect_timeout: connect_timeout(until, addresses),
        ..HttpRequest::get(&path)
    };
    let mut reason = None;
    let mut silent = Vec::new();
    for (attempt, (index, http)) in addresses.iter().enumerate().cycle().enumerate() {
        if index == 0 && attempt > 0 {
            // A proxy may choose another server next time.
            let has_time = until.since(clock::now()) > 2 * RETRY_PAUSE;
            if !has_time || !addresses.iter().any(|address| dialer.is_ingress(address)) {
                break;
            }
            silent.clear();
            clock::sleep(RETRY_PAUSE).await;
        }
        let left = until.since(clock::now());
        let is_last = index + 1 == addresses.len();
        let timeout = match request.method {
            "GET" if !is_last => left / 2,
            _ => left,
        };
        match clock::timeout(timeout, send_to_host(dialer, http, &message)).await {
            Some(Ok((200, body))) => return Ok(body),
            Some(Ok((status, body))) => {
                let refused = problem_to_exit(status, &body);
                if !matches!(status, 429 | 503) {
                    return Err(refused);
                }
                reason.get_or_insert(refused.message);
            }
            Some(Err(error)) if is_answer_lost(&error) && !is_safe_to_retry => {
                return Err(in_doubt_error(http, error));
            }
            None if !left.is_zero() && !is_safe_to_retry => {
                return Err(in_doubt_error(http, "no answer in time"));
            }
            Some(Err(error)) => silent.push(format!("{http}: {error}")),
            None => silent.push(format!("{http}: no answer in time")),
        }
    }
    Err(match reason {
        Some(reason) => Exit::new(Code::NoService, reason).mark_has_reason(),
        None if silent.is_empty() => Exit::new(Code::NoService, NO_ADDRESS),
        None => {
            let advice =
                "if HTTP has another address, as at a load balancer, set TENURE_URLS to it";
            let advice = (silent.len() > 1).then(|| advice.to_owned());
            silent.extend(advice);
            Exit::new(Code::NoService, silent.join("; "))
        }
    })
}

/// Leaves half of the time for the request, even if all addresses but the last are silent.
pub(super) fn connect_timeout(until: HostTime, addresses: &[String]) -> Duration {
    let shares = u32::try_from(2 * addresses.len().max(1)).unwrap_or(u32::MAX);
    (until.since(clock::now()) / shares).clamp(CONNECT_TIMEOUT, SLOW_CONNECT_TIMEOUT)
}

/// The error for a change that got no answer from the server at `http`.
fn in_doubt_error(http: &str, reason: impl fmt::Display) -> Exit {
    let advice = "the change may have been made: see `tenure config history` before you repeat it";
    Exit::new(Code::NoService, format!("{advice}. {http}: {reason}"))
}

/// The document of an error. It may be a proxy's, whose fields have other types.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Problem {
    #[serde(deserialize_with = "none_if_unreadable")]
    field: Option<String>,
    #[serde(deserialize_with = "none_if_unreadable")]
    detail: Option<String>,
    #[serde(deserialize_with = "none_if_unreadable")]
    code: Option<String>,
}

pub(crate) fn problem_detail(problem: &Value) -> Option<String> {
    Problem::deserialize(problem).ok()?.detail
}

pub(crate) fn problem_to_exit(status: u16, problem: &Value) -> Exit {
    let problem = Problem::deserialize(problem).unwrap_or_default();
    let detail = problem.detail.unwrap_or_default();
    let code = problem.code.unwrap_or_default();
    let field = &terminal_safe_text(problem.field.unwrap_or_default());
    let mut message = match detail.contains(field) {
        true => format!("{detail} ({code})"), // also without a field
        false => format!("{field}: {detail} ({code})"),
    };
    if code == codes::UNKNOWN_ZONE.name {
        message += &format!(": {}", suggested_commands::unknown_zone_advice());
    }
    let exit_code = match status {
        400 | 404 => Code::Usage,
        401 | 403 => Code::NotPermitted,
        _ => Code::Refused,
    };
    Exit {
        refusal: codes::ALL.iter().find(|known| known.name == code).copied(),
        ..Exit::new(exit_code, message)
    }
}

#[cfg(test)]
mod tests {
    use super::{Code, Request, send_with_failover, sort_responsive_first};
    use bytes::BytesMut;
    use std::net::{Ipv4Addr, SocketAddr, TcpListener};
    use std::time::Duration;
    use tenure_rt::net::{Dialer, Listener};
    use tenure_rt::{block_on, clock, spawn};

    /// The address of a server that reads one request, sends `answer`, and closes the connection.
    async fn spawn_mock_server(answer: &'static str) -> String {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let server = Listener::bind(any).await.expect("a port is free");
        let at = server.local_addr().expect("it listens").to_string();
        drop(spawn(async move {
            let (incoming, _) = server.accept().await;
            let mut stream = incoming.handshake().await.expect("there is nothing to do");
            drop(stream.read(&mut BytesMut::new()).await);
            drop(stream.write_all(&mut BytesMut::from(answer)).await);
        }));
        at
    }

    #[test]
    fn a_change_whose_answer_is_lost_goes_to_no_other_server() {
        const SERVED: &str = "HTTP/1.1 200 OK\r\n\r\n{}";
        let post = |path, expect| Request::change("POST", path, &[], expect);
        let cases = [
            (post("/v1/users/ci:key", None), Some(Code::NoService)),
            (post("/v1/members/2:drain", Some(7)), None),
            (Request::harmless_post("/v1/locks/a:verify", &[]), None),
            (Request::get("/v1/config"), None),
        ];
        for (request, expected) in cases {
            let described = format!("{request:?}");
            let answer = block_on(async move {
                let addresses = [
                    spawn_mock_server("HTTP").await,
                    spawn_mock_server(SERVED).await,
                ];
                let until = clock::now().plus(Duration::from_secs(60));
                send_with_failover(&Dialer::PLAIN, &addresses, until, &request).await
            });
            let failed = answer.expect("there is a runtime").err();
            let code = failed.as_ref().map(|exit| exit.code);
            assert_eq!(code, expected, "{described}: {failed:?}");
        }
    }

    /// The system accepts connections for a process that hangs.
    #[test]
    fn a_server_that_answers_is_asked_before_those_that_hang() {
        let sorted = block_on(async {
            let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let hung = [(); 2].map(|()| TcpListener::bind(any).expect("a port is free"));
            let living = Listener::bind(any).await.expect("a port is free");
            let at = living.local_addr().expect("it listens").to_string();
            drop(spawn(async move {
                let (incoming, _) = living.accept().await;
                let mut stream = incoming.handshake().await.expect("there is nothing to do");
                drop(stream.read(&mut BytesMut::new()).await);
                let answer = "HTTP/1.1 200 OK\r\n\r\n{}";
                drop(stream.write_all(&mut BytesMut::from(answer)).await);
            }));
            let hung = hung
                .iter()
                .map(|hung| hung.local_addr().expect("it listens").to_string());
            let addresses: Vec<String> = hung.chain([at.clone()]).collect();
            let until = clock::now().plus(Duration::from_secs(60));
            (
                sort_responsive_first(&Dialer::PLAIN, &addresses, until).await,
                at,
            )
        });
        let (sorted, living) = sorted.expect("there is a runtime");
        assert_eq!(sorted.first(), Some(&living));
    }
}
