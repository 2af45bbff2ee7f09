//! TLS inside a WebSocket.

use super::*;
use crate::net::Exchange;
use crate::sync::oneshot;
use std::time::Duration;
use tungstenite::handshake::derive_accept_key;

/// The two ends of a tunnel, and what keeps it open.
async fn open_tunnel() -> (Stream, Stream, oneshot::Sender<()>) {
    let http = listen(&authority(1), Port::Http).await;
    let mut native = listen(&authority(1), Port::Clients).await;
    let sender = native.accept_tunnels().unwrap();
    let address = http.local_addr().unwrap().to_string();
    let dialer = Dialer::trusting(&authority(1).signing_id().to_string()).unwrap();
    let client = spawn(async move { dialer.dial_tunnel(&address, Duration::from_secs(60)).await });
    let (incoming, from) = http.accept().await;
    let mut outer = incoming.handshake().await.unwrap();
    let mut request = BytesMut::new();
    outer.read(&mut request).await.unwrap();
    let key = request
        .trim_ascii()
        .rsplit(|it| *it == b' ')
        .next()
        .unwrap();
    let answer = format!(
        "HTTP/1.1 101 \r\nSec-WebSocket-Accept: {}\r\n\r\n",
        derive_accept_key(key)
    );
    outer.write_all(&mut answer.as_str().into()).await.unwrap();
    let keep_open = sender.send(outer, from).await;
    let server = native.accept().await.0.handshake().await.unwrap();
    (client.await.unwrap().unwrap(), server, keep_open)
}

#[test]
fn both_ends_send_more_at_once_than_the_sockets_hold() {
    let exchange = async |mut stream: Stream| {
        let sent = BytesMut::from(&*Vec::from_iter(0..251_u8).repeat(40_000));
        let mut output = sent.clone();
        let mut input = BytesMut::new();
        while input.len() < sent.len() {
            assert_ne!(
                stream.exchange(&mut input, &mut output).await.unwrap(),
                Exchange::Ended
            );
        }
        stream.write_all(&mut output).await.unwrap();
        assert!(input == sent);
        stream
    };
    block_on(async {
        let (client, server, _keep_open) = open_tunnel().await;
        let client = spawn(exchange(client));
        let _server = exchange(server).await;
        client.await.unwrap();
    })
    .unwrap();
}

#[test]
fn a_client_on_loopback_is_anonymous_and_the_server_can_end_its_tunnel() {
    block_on(async {
        let (mut client, mut server, keep_open) = open_tunnel().await;
        assert_eq!(server.peer_identity().user(), AuthenticatedUser::Anonymous);
        assert_delivers(&mut client, &mut server, "hello").await;
        drop(keep_open);
        client.write_all(&mut "late".into()).await.unwrap();
        for _ in 0..2 {
            assert!(server.read(&mut BytesMut::new()).await.is_err());
        }
    })
    .unwrap();
}
