//! Checks whether the given servers answer, and why not.

use crate::access;
use crate::print::joined;
use bytes::BytesMut;
use std::io::ErrorKind;
use std::time::Duration;
use tenure_client::{Client, Options, Servers};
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
    told.recv().await
}

async fn ask_one(endpoint: String) -> EndpointAnswer {
    let mut is_refused = false;
    let answer = match access::dialer().dial(&endpoint, PATIENCE).await {
        Err(error) => {
            is_refused = error.kind() == ErrorKind::ConnectionRefused;
            Err(error.to_string())
        }
        Ok(stream) => match wants_tls(stream).await {
            true => Err(
                "uses TLS, and needs an API key: run `tenure login HOST:PORT`, set TENURE_API_KEY, or add --root PATH, its data directory or configuration file".to_owned(),
            ),
            false => discover_servers(&endpoint).await,
        },
    };
    EndpointAnswer {
        endpoint,
        answer,
        is_refused,
    }
}

/// Whether the server expects TLS. Such a server waits for the client to begin, and answers invalid
/// bytes with a TLS alert. A server without TLS sends a hello at once.
async fn wants_tls(mut stream: Stream) -> bool {
    const ALERT: u8 = 21; // RFC 8446, section 5.1
    if stream.caller().user() != User::Local {
        return false;
    }
    let mut heard = BytesMut::new();
    let hello = clock::timeout(HELLO_PATIENCE, stream.read(&mut heard)).await;
    if hello.is_some() {
        return false;
    }
    let asked = async {
        stream.write_all(&mut BytesMut::zeroed(5)).await?;
        stream.read(&mut heard).await
    };
    let asked = clock::timeout(PATIENCE, asked).await;
    matches!(asked, Some(Ok(1..))) && heard.first() == Some(&ALERT)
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
