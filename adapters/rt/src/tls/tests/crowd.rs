//! Handshakes at a server that has no time for new clients.

use super::{authority, connect_pair, listen};
use crate::net::{Dialer, Listener, OnLoopback};
use crate::tls::handshake_limit::{HandshakeClass, Turn};
use crate::tls::{Authorities, ConnectionPurpose, Connector, Port};
use crate::{block_on, select, yield_now};
use rustls::{ClientConnection, StreamOwned};
use std::future::ready;
use std::io::{ErrorKind, Write as _};
use std::net::TcpStream;
use std::pin::pin;
use std::thread;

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

fn send_hello(ours: &Authorities, listener: &Listener) -> StreamOwned<ClientConnection, TcpStream> {
    let config = Connector::new(ours.signing_id(), None).config;
    let name = "tenure.internal".try_into().expect("it is a name");
    let mut tls = ClientConnection::new(config, name).expect("it is valid");
    let address = listener.local_addr().expect("it listens");
    let mut socket = TcpStream::connect(address).expect("it listens");
    socket.set_nodelay(true).expect("it is connected");
    tls.write_tls(&mut socket).expect("it is connected");
    StreamOwned::new(tls, socket)
}

async fn assert_a_client_that_leaves_needs_no_turn(ours: &Authorities) {
    let listener = listen(ours, Port::Clients).await;
    drop(send_hello(ours, &listener));
    let failure = listener.accept().await.0.handshake().await.err();
    assert_eq!(failure.map(|it| it.kind()), Some(ErrorKind::UnexpectedEof));
}

async fn is_pending(future: impl Future) -> bool {
    select! { biased;
        _ = future => false,
        () = ready(()) => true,
    }
}

async fn assert_a_new_client_waits_and_loses_no_bytes(ours: &Authorities, turns: [Turn; 2]) {
    /// A client with early data sends this right after its hello (RFC 8446, appendix D.4).
    const CHANGE_CIPHER_SPEC: [u8; 6] = [20, 3, 3, 0, 1, 1];
    let listener = listen(ours, Port::Clients).await;
    let mut client = send_hello(ours, &listener);
    let mut handshake = pin!(listener.accept().await.0.handshake());
    let holds_up_measurements = async {
        while !is_pending(HandshakeClass::Measurements.turn()).await {
            yield_now().await;
        }
    };
    select! { biased;
        _ = &mut handshake => panic!("it has ended without a turn"),
        () = holds_up_measurements => {}
    }
    let sent = client.sock.write_all(&CHANGE_CIPHER_SPEC);
    sent.expect("it is connected");
    yield_now().await; // the runtime learns that the socket is readable
    assert!(is_pending(&mut handshake).await);
    drop(turns);
    let client = thread::spawn(move || client.flush().map(|()| client));
    handshake.await.expect("no byte is lost");
    client.join().expect("it ends").expect("it is connected");
}

#[test]
fn a_crowd_delays_no_returning_client_and_nothing_is_computed_in_vain() {
    let ran = block_on(async {
        let ours = authority(1);
        let turns = take_all_turns_of_new_clients().await;
        assert_returning_clients_connect(&ours).await;
        assert_a_client_that_leaves_needs_no_turn(&ours).await;
        assert_a_new_client_waits_and_loses_no_bytes(&ours, turns).await;
    });
    ran.expect("there is a runtime");
}
