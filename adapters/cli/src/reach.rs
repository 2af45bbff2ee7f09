//! Checks whether the given servers answer, and why not.

use crate::access;
use crate::print::joined;
use bytes::BytesMut;
use std::io::ErrorKind;
use std::time::Duration;
use tenure_client::{Client, Options, Servers};
use tenure_core::ids::ClusterId;
use tenure_core::wire::client::{ClientConnection, ServerMessage};
use tenure_rt::net::Stream;
use tenure_rt::sync::mpsc;
use tenure_rt::tls::User;
use tenure_rt::{clock, spawn};

/// How long a server may take to accept a connection, and again to answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// How long a server without TLS may take to send its hello, if it is not very busy.
const HELLO_PATIENCE: Duration = Duration::from_millis(300);

/// The answer at one endpoint.
pub(crate) struct EndpointAnswer {
    pub(crate) endpoint: String,
    /// The servers of the cluster, or why this endpoint did not answer.
    pub(crate) answer: Result<Servers, String>,
    /// The cluster of the server there, if it has sent a hello.
    pub(crate) cluster: Option<ClusterId>,
    /// Whether nothing listens at the endpoint.
    is_refused: bool,
}

/// Asks all endpoints at once for the servers of the cluster. A server without a leader answers
/// too.
pub(crate) async fn ask_each(endpoints: &[String]) -> Vec<EndpointAnswer> {
    let ask = |endpoint: &String| spawn(ask_one(endpoint.clone()));
    let asked: Vec<_> = endpoints.iter().map(ask).collect();
    let mut all = Vec::with_capacity(asked.len());
    for one in asked {
        all.extend(one.await);
    }
    all
}

/// The first answer to the question for the servers of the cluster. `None` if none answers soon.
pub(crate) async fn first_answer(endpoints: &[String]) -> Option<Servers> {
    let (tell, mut told) = mpsc::channel(endpoints.len().max(1));
    for endpoint in endpoints.iter().cloned() {
        let tell = tell.clone();
        drop(spawn(async move {
            if let Ok(servers) = ask_one(endpoint).await.answer {
                drop(tell.send(servers).await);
            }
        }));
    }
    drop(tell);
    clock::timeout(3 * PATIENCE, told.recv()).await.flatten()
}

async fn ask_one(endpoint: String) -> EndpointAnswer {
    let (mut is_refused, mut cluster) = (false, None);
    let answer = match access::dialer().dial(&endpoint, PATIENCE).await {
        Err(error) => {
            is_refused = error.kind() == ErrorKind::ConnectionRefused;
            Err(error.to_string())
        }
        Ok(stream) => match greeting(stream).await {
            Greeting::WantsTls => Err(
                "uses TLS, and needs an API key: run `tenure login HOST:PORT`, set TENURE_API_KEY, or add --root PATH, its data directory or configuration file".to_owned(),
            ),
            Greeting::Hello(named) => {
                cluster = Some(named);
                discover_servers(&endpoint).await
            }
            Greeting::Unknown => discover_servers(&endpoint).await,
        },
    };
    EndpointAnswer {
        endpoint,
        answer,
        cluster,
        is_refused,
    }
}

/// How a server begins a connection.
enum Greeting {
    /// With a hello that names its cluster.
    Hello(ClusterId),
    /// It expects TLS, and this client has none.
    WantsTls,
    /// Too late, or with something else.
    Unknown,
}

/// Reads the hello, which a server sends at once. One that expects TLS waits for the client to begin
/// instead, and answers invalid bytes with a TLS alert.
async fn greeting(mut stream: Stream) -> Greeting {
    const ALERT: u8 = 21; // RFC 8446, section 5.1
    let is_plain = stream.caller().user() == User::Local;
    let patience = if is_plain { HELLO_PATIENCE } else { PATIENCE };
    let mut heard = BytesMut::new();
    if let Some(cluster) = clock::timeout(patience, read_hello(&mut stream, &mut heard)).await {
        return cluster.map_or(Greeting::Unknown, Greeting::Hello);
    }
    let asked = async {
        stream.write_all(&mut BytesMut::zeroed(5)).await.ok()?;
        stream.read(&mut heard).await.ok()?;
        if is_plain && heard.first() == Some(&ALERT) {
            return Some(Greeting::WantsTls);
        }
        read_hello(&mut stream, &mut heard)
            .await
            .map(Greeting::Hello)
    };
    let asked = clock::timeout(PATIENCE, asked).await;
    asked.flatten().unwrap_or(Greeting::Unknown)
}

async fn read_hello(stream: &mut Stream, input: &mut BytesMut) -> Option<ClusterId> {
    let mut connection = ClientConnection::default();
    loop {
        match connection.read(input).ok()?.map(|heard| heard.message) {
            Some(ServerMessage::Hello { cluster, .. }) => return Some(cluster),
            None if stream.read(input).await.ok()? > 0 => {}
            Some(_) | None => return None,
        }
    }
}

async fn discover_servers(endpoint: &str) -> Result<Servers, String> {
    let options = access::of_client(Options::new([endpoint]).patience(PATIENCE));
    let client = Client::connect(options).map_err(|error| error.to_string())?;
    let servers = client.servers().await;
    servers.map_err(|error| match error.is_no_service() {
        true => "accepts connections but does not answer: its process hangs, or this is not the port for native clients (7601 \
                 by default; HTTP has another one)"
            .to_owned(),
        false => error.to_string(),
    })
}

/// Explains why no server answered, for each endpoint.
pub(crate) async fn why(endpoints: &[String]) -> String {
    let heard = ask_each(endpoints).await;
    if heard.iter().all(|heard| heard.is_refused) {
        let endpoints = endpoints.join(", ");
        return format!(
            "no server listens at {endpoints}. Set --endpoints or TENURE_ENDPOINTS to the addresses of the servers, or start one: \
             tenure serve --dev"
        );
    }
    let each = heard.iter().map(|heard| {
        let said = match &heard.answer {
            Err(error) => error.clone(),
            Ok(servers) => match servers.servers.iter().find(|server| server.leader) {
                Some(leader) => format!("answers by now, and server {} leads", leader.node),
                None => {
                    "answers, but there is no leader: a majority of the servers must run".to_owned()
                }
            },
        };
        format!("{} {said}", heard.endpoint)
    });
    joined(each, "; ")
}
