//! A client that is given the port for HTTP.

use super::server::Server;
use super::test;
use crate::{Client, Options};
use bytes::BytesMut;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_core::wire::client::opcodes;
use tenure_rt::net::Listener;
use tenure_rt::spawn;

/// The port for HTTP takes one connection, so the client must recognize it by its first answer.
#[test]
fn a_client_goes_from_the_http_port_to_the_next_one_without_a_wait() {
    test(async {
        let (server, http) = loop {
            let server = Server::start().await;
            let native: SocketAddr = server.address().parse().expect("it is an address");
            let below = SocketAddr::from((Ipv4Addr::LOCALHOST, native.port() - 1));
            if let Ok(http) = Listener::bind(below).await {
                break (server, http);
            }
        };
        let endpoint = http.local_addr().expect("it is bound").to_string();
        let probe = spawn(async move {
            let (incoming, _) = http.accept().await;
            drop(http);
            let mut stream = incoming.handshake().await.expect("there is no TLS");
            let mut request = BytesMut::new();
            stream.read(&mut request).await.expect("it is connected");
            let mut answer = BytesMut::from("HTTP/1.0 404 Not Found\r\n\r\n");
            stream
                .write_all(&mut answer)
                .await
                .expect("it is connected");
            request
        });
        let client = Client::connect(Options::new([endpoint])).expect("the options are good");
        let _guard = client.lock("a").acquire().await.expect("it is free");
        assert_eq!(probe.await.expect("it ends"), Options::PORT_PROBE[..]);
        assert_eq!(server.connections(), 1);
    });
}

/// A native port skips the probe only as long as its number has no meaning.
#[test]
fn the_probe_is_an_unassigned_register() {
    let [high, low, ..] = *Options::PORT_PROBE;
    assert_eq!(opcodes::kind(u16::from_be_bytes([high, low])), None);
}
