//! A client with a far and a near way to its server.

use super::server::Server;
use super::{path, session_of, test};
use crate::{Client, Options};
use bytes::BytesMut;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tenure_rt::net::{Listener, Stream};
use tenure_rt::sync::watch;
use tenure_rt::{clock, select, spawn};

const FAR: Duration = Duration::from_millis(150);

/// An endpoint that passes all bytes on to a server, and delays the answers.
struct DelayProxy {
    endpoint: String,
    delay: watch::Sender<Duration>,
    /// How often the name of the lock `marked` has passed.
    marks: watch::Sender<usize>,
}

impl DelayProxy {
    async fn start(server: &Server) -> Self {
        let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await;
        let listener = listener.expect("a port is free");
        let way = Self {
            endpoint: listener.local_addr().expect("it is bound").to_string(),
            delay: watch::channel(Duration::ZERO).0,
            marks: watch::channel(0).0,
        };
        let (delay, marks) = (way.delay.subscribe(), way.marks.clone());
        let server = server.address().parse().expect("an address");
        drop(spawn(async move {
            loop {
                let client = listener.accept().await.0.handshake().await;
                let client = client.expect("there is nothing to do");
                let server = Stream::connect(server).await.expect("it listens");
                drop(spawn(forward_bytes(
                    client,
                    server,
                    delay.clone(),
                    marks.clone(),
                )));
            }
        }));
        way
    }

    /// Whether the requests of the client take this way.
    async fn is_used_by(&self, client: &Client) -> bool {
        let before = *self.marks.borrow();
        client.inspect(path("marked")).await.expect("it is served");
        *self.marks.borrow() > before
    }
}

async fn forward_bytes(
    mut client: Stream,
    mut server: Stream,
    delay: watch::Receiver<Duration>,
    marks: watch::Sender<usize>,
) -> Option<()> {
    let (mut sent, mut answered) = (BytesMut::new(), BytesMut::new());
    loop {
        let read = select! {
            biased;
            read = client.read(&mut sent) => read,
            read = server.read(&mut answered) => read,
        };
        read.ok().filter(|read| *read > 0)?;
        if sent.windows(6).any(|bytes| bytes == b"marked") {
            marks.send_modify(|marks| *marks += 1);
        }
        server.write_all(&mut sent).await.ok()?;
        if !answered.is_empty() {
            let delay = *delay.borrow();
            clock::sleep(delay).await;
            client.write_all(&mut answered).await.ok()?;
        }
    }
}

#[test]
fn a_client_moves_to_the_nearer_endpoint_with_its_session_and_locks() {
    test(async {
        let server = Server::start().await;
        let ways = [
            DelayProxy::start(&server).await,
            DelayProxy::start(&server).await,
        ];
        let options = Options::new(ways.iter().map(|way| &way.endpoint))
            .session(session_of(60_000))
            .measure_every(Some(Duration::ZERO));
        let client = Client::connect(options).expect("the options are good");
        let of_session = client.lock("a").acquire().await.expect("it is free");
        let fixed = client.lock("b").forever().acquire().await;
        let fixed = fixed.expect("it is free");
        let first = usize::from(ways[1].is_used_by(&client).await);
        ways[first].delay.send_replace(FAR);
        while !ways[1 - first].is_used_by(&client).await {}
        for (name, guard) in [("a", &of_session), ("b", &fixed)] {
            let seen = client.inspect(path(name)).await.expect("it is served");
            assert_eq!(seen.value.holders[0].fence, guard.fence());
        }
        of_session.release().await.expect("the session lives");
    });
}

#[test]
fn a_client_with_one_endpoint_or_without_the_option_measures_nothing() {
    test(async {
        let quiet = [Server::start().await, Server::start().await];
        let measured = [Server::start().await, Server::start().await];
        let connections = |all: &[Server; 2]| all[0].connections() + all[1].connections();
        let connect = |servers: &[Server], every| {
            let options = Options::new(servers.iter().map(Server::address));
            Client::connect(options.measure_every(every)).expect("the options are good")
        };
        let often = Some(Duration::ZERO);
        let clients = [
            connect(&quiet[..1], often),
            connect(&quiet, None),
            connect(&measured, often),
        ];
        // The third client tells when the others would have measured several times.
        while connections(&measured) < 8 {
            for client in &clients {
                client.inspect(path("a")).await.expect("it is served");
            }
        }
        assert_eq!(connections(&quiet), 2);
    });
}

/// Measurements would multiply the handshakes of a crowd.
#[test]
fn a_client_measures_nothing_while_its_handshakes_get_no_answer() {
    test(async {
        let bind = async || Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await;
        let silent = [bind().await, bind().await].map(|it| it.expect("a port is free"));
        let url = |it: &Listener| format!("https://{}", it.local_addr().expect("it is bound"));
        let options = Options::new(silent.iter().map(url))
            .api_key(format!("tnr_0_{}", "1".repeat(32)))
            .measure_every(Some(Duration::ZERO));
        let _client = Client::connect(options).expect("the options are good");
        let mut open = Vec::new();
        while open.len() < 3 {
            let incoming = select! { biased;
                (incoming, _) = silent[0].accept() => incoming,
                (incoming, _) = silent[1].accept() => incoming,
            };
            let mut stream = incoming.handshake().await.expect("there is nothing to do");
            let mut hello = BytesMut::with_capacity(4096);
            stream.read(&mut hello).await.expect("it is connected");
            assert!(!String::from_utf8_lossy(&hello).contains("tenure-measure"));
            open.push(stream);
        }
    });
}
