//! Handshakes at a server that has no time for new clients.

use super::{authority, connect_pair, listen};
use crate::net::{Dialer, OnLoopback};
use crate::tls::handshake_limit::{HandshakeClass, Turn};
use crate::tls::{Authorities, ConnectionPurpose, Connector, Port};
use crate::{block_on, select};
use std::future::ready;
use std::io::ErrorKind;
use std::pin::pin;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// The queues belong to the process, so other tests wait while these turns are taken.
async fn take_all_turns_of_new_clients() -> [Turn; 2] {
    let class = HandshakeClass::NewClients;
    [class.turn().await, class.turn().await]
}

fn dialer(ours: &Authorities, purpose: ConnectionPurpose) -> Dialer {
    let connector = Connector::new(ours.signing_id(), None);
    Dialer::with(connector, OnLoopback::Tls).with_purpose(purpose)
}

async fn assert_returning_clients_connect(ours: &Authorities) {
    for port in [Port::Clients, Port::Http] {
        let returning = dialer(ours, ConnectionPurpose::Resume);
        let (taken, dialed) = connect_pair(listen(ours, port).await, returning).await;
        taken.and(dialed).expect("it has a queue of its own");
    }
}

async fn assert_a_client_that_leaves_needs_no_turn(ours: &Authorities) {
    let config = Connector::new(ours.signing_id(), None).config;
    let name = "tenure.internal".try_into().expect("it is a name");
    let mut tls = rustls::ClientConnection::new(config, name).expect("it is valid");
    let mut hello = Vec::new();
    tls.write_tls(&mut hello).expect("there is room");
    let listener = listen(ours, Port::Clients).await;
    let address = listener.local_addr().expect("it listens");
    let mut socket = TcpStream::connect(address).await.expect("it listens");
    socket.write_all(&hello).await.expect("it is connected");
    drop(socket);
    let failure = listener.accept().await.0.handshake().await.err();
    assert_eq!(failure.map(|it| it.kind()), Some(ErrorKind::UnexpectedEof));
}

async fn is_pending(future: impl Future) -> bool {
    select! { biased;
        _ = future => false,
        () = ready(()) => true,
    }
}

#[test]
fn a_crowd_delays_no_returning_client_and_nothing_is_computed_in_vain() {
    let ran = block_on(async {
        let ours = authority(1);
        let turns = take_all_turns_of_new_clients().await;
        assert_returning_clients_connect(&ours).await;
        assert_a_client_that_leaves_needs_no_turn(&ours).await;
        let mut new_client = pin!(HandshakeClass::NewClients.turn());
        assert!(is_pending(&mut new_client).await);
        assert!(is_pending(HandshakeClass::Measurements.turn()).await);
        drop(turns);
        new_client.await;
    });
    ran.expect("there is a runtime");
}
