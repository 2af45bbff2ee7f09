//! Checks whether the given servers answer, and why not.

use crate::connect::credentials;
use crate::output::exit::{Code, Exit};
use crate::output::text::join_with;
use bytes::BytesMut;
use std::io::ErrorKind;
use std::time::Duration;
use tenure_client::{Client, Options, Servers};
use tenure_core::base::ids::ClusterId;
use tenure_core::base::value_parsers::Address;
use tenure_core::wire::client::{ClientConnection, ServerMessage};
use tenure_rt::net::{Dialer, Stream};
use tenure_rt::sync::mpsc;
use tenure_rt::tls::{AuthenticatedUser, is_other_cluster_error};
use tenure_rt::{clock, spawn};
use tenure_server::console::shell_quote;

/// How long a server may take to accept a connection, and again to answer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);

/// The answer at one endpoint.
pub(crate) struct EndpointAnswer {
    pub(crate) endpoint: String,
    /// The servers of the cluster, or why this endpoint did not answer.
    pub(crate) answer: Result<Servers, String>,
    /// The cluster of the server there, if it has sent a hello.
    pub(crate) cluster: Option<ClusterId>,
    /// Whether the endpoint is a port for HTTP. Then the answer is that of the native port beside it.
    pub(crate) is_http: bool,
    /// Whether nothing listens at the endpoint.
    is_refused: bool,
    /// Whether the server there needs an API key and this process has none, or credentials of another
    /// cluster.
    lacks_credentials: bool,
}

/// Asks all endpoints at once for the servers of the cluster. A server without a leader answers
/// too.
pub(crate) async fn probe_all(endpoints: &[String]) -> Vec<EndpointAnswer> {
    let start_probe = |endpoint: &String| spawn(probe_endpoint(endpoint.clone()));
    let tasks: Vec<_> = endpoints.iter().map(start_probe).collect();
    let mut all = Vec::with_capacity(tasks.len());
    for one in tasks {
        all.extend(one.await);
    }
    all
}

/// The answers of the endpoints, until one has listed the servers of the cluster, or none does so
/// soon.
pub(crate) async fn probe_until_answer(endpoints: &[String]) -> Vec<EndpointAnswer> {
    let (sender, mut receiver) = mpsc::channel(endpoints.len().max(1));
    for endpoint in endpoints.iter().cloned() {
        let sender = sender.clone();
        drop(spawn(async move {
            drop(sender.send(probe_endpoint(endpoint).await).await)
        }));
    }
    drop(sender);
    let until = clock::now().plus(3 * TIMEOUT);
    let mut answers: Vec<EndpointAnswer> = Vec::new();
    while answers.last().is_none_or(|one| one.answer.is_err())
        && let Some(Some(one)) = clock::timeout(until.since(clock::now()), receiver.recv()).await
    {
        answers.push(one);
    }
    answers
}

/// Probes all addresses of a name at once, since the first one may be that of a server that hangs.
async fn probe_endpoint(endpoint: String) -> EndpointAnswer {
    let found = clock::timeout(TIMEOUT, credentials::dialer().resolve(&endpoint)).await;
    let found = found
        .and_then(Result::ok)
        .filter(|addresses| addresses.len() > 1);
    let addresses = found.unwrap_or_else(|| vec![endpoint.clone()]);
    let (sender, mut receiver) = mpsc::channel(addresses.len());
    for address in addresses {
        let sender = sender.clone();
        let endpoint = endpoint.clone();
        drop(spawn(async move {
            drop(sender.send(probe_address(endpoint, &address).await).await);
        }));
    }
    drop(sender);
    let mut failures = Vec::new();
    while let Some(one) = receiver.recv().await {
        if one.answer.is_ok() {
            return one;
        }
        failures.push(one);
    }
    let most_telling = failures
        .into_iter()
        .min_by_key(|failure| failure.is_refused);
    most_telling.expect("each probe has a result")
}

async fn probe_address(endpoint: String, address: &str) -> EndpointAnswer {
    let mut one = probe_both_ports(endpoint, address).await;
    // A proxy answers a request without TLS by an error of its own, or not at all.
    let is_unexplained = one.cluster.is_none() && !one.is_refused && !one.lacks_credentials;
    if is_unexplained && credentials::settings().requires_tls() && !credentials::dialer().has_tls()
    {
        let reason = "has an https:// URL, which needs an API key: set TENURE_API_KEY, or run `tenure login` with that URL";
        one.answer = Err(reason.to_owned());
        one.lacks_credentials = true;
    }
    one
}

async fn probe_both_ports(endpoint: String, address: &str) -> EndpointAnswer {
    let dialer = credentials::dialer();
    let dialed = dialer.dial_endpoint(address, TIMEOUT).await;
    if dialer.is_ingress(address) {
        return EndpointAnswer {
            is_http: true,
            ..probe_port(endpoint.clone(), &endpoint, dialed).await
        };
    }
    let direct = probe_port(endpoint, address, dialed).await;
    let http = Address::parse(address).ok().filter(|_| direct.is_http);
    let Some(native) = http.as_ref().and_then(Options::native_beside) else {
        return direct;
    };
    let native = native.to_string();
    let dialed = dialer.dial_beside_http(address, &native, TIMEOUT).await;
    let is_tunnel = dialed.as_ref().is_ok_and(Stream::is_tunnel);
    let beside = probe_port(
        native.clone(),
        if is_tunnel { address } else { &native },
        dialed,
    )
    .await;
    let explained = |reason| {
        if beside.lacks_credentials || is_tunnel {
            return reason;
        }
        format!(
            "is a port for HTTP, and the native port is not {native} ({reason}): set --endpoints or TENURE_ENDPOINTS to the native address"
        )
    };
    EndpointAnswer {
        answer: beside.answer.map_err(explained),
        cluster: beside.cluster,
        lacks_credentials: beside.lacks_credentials,
        ..direct
    }
}

async fn probe_port(
    endpoint: String,
    address: &str,
    dialed: std::io::Result<Stream>,
) -> EndpointAnswer {
    let mut is_refused = false;
    let mut is_http = false;
    let mut cluster = None;
    let mut lacks_credentials = false;
    let answer = match dialed {
        Err(error) => {
            is_refused = error.kind() == ErrorKind::ConnectionRefused;
            lacks_credentials = is_other_cluster_error(&error);
            Err(credentials::describe_dial_error(
                &error,
                credentials::settings(),
            ))
        }
        Ok(stream) => match read_greeting(stream).await {
            Greeting::RequiresTls => {
                lacks_credentials = true;
                Err(format!(
                    "uses TLS, and needs an API key: run `tenure login {}`, set TENURE_API_KEY, or add --root PATH with the server's data directory or configuration file",
                    shell_quote::quote(&endpoint)
                ))
            }
            Greeting::Http => {
                is_http = true;
                Err("is a port for HTTP".to_owned())
            }
            Greeting::Hello(named) => {
                cluster = Some(named);
                let if_silent =
                    "runs, but does not serve: it may be cut off from a majority of the servers";
                discover_servers(address, if_silent).await
            }
            Greeting::Unknown => {
                let if_silent = "accepts connections but does not answer: its process hangs, or it is not a Tenure server";
                discover_servers(address, if_silent).await
            }
        },
    };
    EndpointAnswer {
        endpoint,
        answer,
        cluster,
        is_http,
        is_refused,
        lacks_credentials,
    }
}

/// Whether a server greets native clients at this address.
pub(crate) async fn is_native_port(dialer: &Dialer, address: &str, timeout: Duration) -> bool {
    match dialer.dial(address, timeout).await {
        Ok(stream) => matches!(read_greeting(stream).await, Greeting::Hello(_)),
        Err(_) => false,
    }
}

/// How a server begins a connection.
pub(super) enum Greeting {
    /// With a hello that names its cluster.
    Hello(ClusterId),
    /// It expects TLS, and this client has none.
    RequiresTls,
    /// It speaks HTTP.
    Http,
    /// Too late, or with something else.
    Unknown,
}

/// Sends the probe, and reads the first answer. A native port sends its hello, or a TLS alert if it
/// expects TLS.
pub(super) async fn read_greeting(mut stream: Stream) -> Greeting {
    const ALERT: u8 = 21; // RFC 8446, section 5.1
    let is_plain = stream.peer_identity().user() == AuthenticatedUser::Local;
    let greeting = async {
        let mut probe = BytesMut::from(&Options::PORT_PROBE[..]);
        stream.write_all(&mut probe).await.ok()?;
        let mut input = BytesMut::new();
        stream.read(&mut input).await.ok()?;
        if is_plain && input.first() == Some(&ALERT) {
            return Some(Greeting::RequiresTls);
        }
        if input.starts_with(b"HTTP/") {
            let requires_tls = String::from_utf8_lossy(&input).contains("this port uses TLS");
            return Some(if requires_tls {
                Greeting::RequiresTls
            } else {
                Greeting::Http
            });
        }
        let cluster = read_hello(&mut stream, &mut input).await;
        cluster.map(Greeting::Hello)
    };
    let greeting = clock::timeout(TIMEOUT, greeting).await;
    greeting.flatten().unwrap_or(Greeting::Unknown)
}

async fn read_hello(stream: &mut Stream, input: &mut BytesMut) -> Option<ClusterId> {
    let mut connection = ClientConnection::default();
    loop {
        match connection
            .read_response(input)
            .ok()?
            .map(|read| read.message)
        {
            Some(ServerMessage::Hello { cluster, .. }) => return Some(cluster),
            None if stream.read(input).await.ok()? > 0 => {}
            Some(_) | None => return None,
        }
    }
}

async fn discover_servers(endpoint: &str, if_silent: &str) -> Result<Servers, String> {
    // A tunnel takes three handshakes.
    let patience = TIMEOUT
        * if credentials::dialer().is_ingress(endpoint) {
            3
        } else {
            1
        };
    let options = credentials::apply_to_options(Options::new([endpoint]).patience(patience));
    // The zone of the settings may not exist yet.
    let client = Client::connect(options.zone("")).map_err(|error| error.to_string())?;
    let servers = client.servers().await;
    servers.map_err(|error| match error.is_no_service() {
        true => if_silent.to_owned(),
        false => error.to_string(),
    })
}

/// Adds the reason for each endpoint to the error that no server answered. If all servers that run
/// need other credentials, a retry cannot help, and the exit code says so.
pub(crate) async fn diagnose_no_service(error: &str, endpoints: &[String]) -> Exit {
    let answers = probe_all(endpoints).await;
    let mut running = answers.iter().filter(|one| !one.is_refused).peekable();
    let code = match running.peek().is_some() && running.all(|one| one.lacks_credentials) {
        true => Code::NotPermitted,
        false => Code::NoService,
    };
    Exit::new(
        code,
        format!("{error}: {}", format_endpoint_failures(endpoints, &answers)),
    )
    .mark_has_reason()
}

fn format_endpoint_failures(endpoints: &[String], answers: &[EndpointAnswer]) -> String {
    if answers.iter().all(|one| one.is_refused) {
        let endpoints = endpoints.join(", ");
        let has_cluster =
            credentials::settings().addresses_origin().is_some() || credentials::is_root_operator();
        let advice = match has_cluster {
            true => {
                "Check that the servers run, and that the addresses are right (--endpoints, TENURE_ENDPOINTS, `tenure login` or /etc/tenure/client.toml)"
            }
            false => {
                "Set --endpoints or TENURE_ENDPOINTS to the address of a server. On a server, add --root PATH with its data directory. To try Tenure out, start one: tenure serve --dev"
            }
        };
        let proxy = credentials::dialer().advice_for(&ErrorKind::ConnectionRefused.into());
        let advice = join_with([advice].into_iter().chain(proxy), ". ");
        return format!("no server listens at {endpoints}. {advice}");
    }
    let each = answers.iter().map(|one| {
        let status = match &one.answer {
            Err(error) => error.clone(),
            Ok(servers) => match servers.servers.iter().find(|server| server.leader) {
                Some(leader) => format!("answers now, and server {} is the leader", leader.node),
                None => {
                    "answers, but there is no leader: a majority of the servers must run".to_owned()
                }
            },
        };
        format!("{} {status}", one.endpoint)
    });
    join_with(each, "; ")
}
