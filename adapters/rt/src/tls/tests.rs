//! Handshakes over real sockets.

use super::{
    AuthenticatedUser, Authorities, AuthorityId, Connector, LocalCertificate, OperatorCerts, Port,
    TlsAcceptor,
};
use crate::net::{Dialer, Listener, OnLoopback, Stream};
use crate::{block_on, spawn};
use bytes::BytesMut;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_core::node::Secrets;

mod crowd;
mod dates;
mod key_exchange;
mod operator_certs;
mod pinned_clients;
mod rotation;
mod tunnel;

fn authority(byte: u8) -> Authorities {
    Authorities::from_secrets(&Secrets::new([byte; 32])).expect("the key is good")
}

/// A listener of a server with this authority.
async fn listen(authority: &Authorities, port: Port) -> Listener {
    listen_with(authority, &OperatorCerts::default(), port).await
}

/// A listener of a server with certificates that an operator provided.
async fn listen_with(authority: &Authorities, certs: &OperatorCerts, port: Port) -> Listener {
    let hosts = vec!["db1.example".to_owned(), "127.0.0.1".to_owned()];
    let server = LocalCertificate::for_server(authority, hosts).expect("the names are good");
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    listener.with_tls(Some(TlsAcceptor::new(&server, certs, port)))
}

/// Connects a dialer to a listener. Returns the result of each side.
async fn connect_pair(
    listener: Listener,
    dialer: Dialer,
) -> (io::Result<Stream>, io::Result<Stream>) {
    let address = listener.local_addr().expect("it listens");
    let dialed = spawn(async move { dialer.connect(address).await });
    let (incoming, _) = listener.accept().await;
    let taken = incoming.handshake().await;
    (taken, dialed.await.expect("it ends"))
}

async fn assert_delivers(from: &mut Stream, to: &mut Stream, text: &str) {
    let mut output = BytesMut::from(text);
    from.write_all(&mut output).await.expect("it is connected");
    let mut received = BytesMut::new();
    while received.len() < text.len() {
        assert_ne!(to.read(&mut received).await.expect("it is connected"), 0);
    }
    assert_eq!(received, text);
}

#[test]
fn every_server_makes_the_same_authority_of_the_token_key() {
    assert_eq!(authority(1).signing_id(), authority(1).signing_id());
    assert_ne!(authority(1).signing_id(), authority(2).signing_id());
    let digits = authority(1).signing_id().to_string();
    assert_eq!(digits.parse(), Ok(authority(1).signing_id()));
    assert_eq!(digits[1..].parse::<AuthorityId>(), Err(()));
    assert_eq!(
        digits.replace(&digits[..1], "+").parse::<AuthorityId>(),
        Err(())
    );
}

#[test]
fn each_caller_is_known_by_its_certificate() {
    let callers = |authority: &Authorities| {
        [
            (
                LocalCertificate::for_server(authority, Vec::new()).ok(),
                AuthenticatedUser::Server,
            ),
            (
                LocalCertificate::for_root(authority).ok(),
                AuthenticatedUser::Root,
            ),
            (None, AuthenticatedUser::Anonymous),
        ]
    };
    block_on(async {
        let ours = authority(1);
        for port in [Port::Clients, Port::Http, Port::Peers] {
            for (me, user) in callers(&ours) {
                let dialer = Dialer::with(
                    Connector::new(ours.signing_id(), me.as_ref()),
                    OnLoopback::Tls,
                );
                let (taken, dialed) = connect_pair(listen(&ours, port).await, dialer).await;
                if port == Port::Peers && user != AuthenticatedUser::Server {
                    assert!(taken.is_err(), "{user:?} is no peer");
                    continue;
                }
                let (mut taken, mut dialed) =
                    (taken.expect("it is let in"), dialed.expect("it is"));
                assert_eq!(taken.peer_identity().user(), user);
                assert_delivers(&mut dialed, &mut taken, "who has deploy/prod?").await;
                assert_delivers(&mut taken, &mut dialed, &"x".repeat(300_000)).await;
                drop(dialed);
                let end = taken.read(&mut BytesMut::new()).await;
                assert_eq!(end.expect("it ends with a word"), 0);
            }
        }
    })
    .expect("there is a runtime");
}

#[test]
fn a_certificate_of_another_cluster_proves_nothing() {
    block_on(async {
        let (ours, theirs) = (authority(1), authority(2));
        let root = LocalCertificate::for_root(&theirs).ok();
        let dialer = Dialer::with(
            Connector::new(ours.signing_id(), root.as_ref()),
            OnLoopback::Tls,
        );
        let (taken, _) = connect_pair(listen(&ours, Port::Clients).await, dialer).await;
        let user = taken
            .expect("it may authenticate later")
            .peer_identity()
            .user();
        assert!(matches!(user, AuthenticatedUser::Refused(_)), "{user:?}");
        let server = LocalCertificate::for_server(&theirs, Vec::new()).ok();
        let dialer = Dialer::with(
            Connector::new(ours.signing_id(), server.as_ref()),
            OnLoopback::Tls,
        );
        let (taken, _) = connect_pair(listen(&ours, Port::Peers).await, dialer).await;
        assert!(taken.is_err());
    })
    .expect("there is a runtime");
}

#[test]
fn a_server_of_another_cluster_is_not_believed() {
    block_on(async {
        let (ours, theirs) = (authority(1), authority(2));
        let dialer = Dialer::with(Connector::new(ours.signing_id(), None), OnLoopback::Tls);
        let (_, dialed) = connect_pair(listen(&theirs, Port::Clients).await, dialer).await;
        let error = dialed.err().expect("it is another one").to_string();
        assert!(error.contains("does not belong to this cluster"), "{error}");
    })
    .expect("there is a runtime");
}

#[test]
fn an_operator_is_no_server() {
    block_on(async {
        let ours = authority(1);
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let root = LocalCertificate::for_root(&ours).expect("the key is good");
        let listener = listener.with_tls(Some(TlsAcceptor::new(
            &root,
            &OperatorCerts::default(),
            Port::Clients,
        )));
        let (_, dialed) = connect_pair(
            listener,
            Dialer::with(Connector::new(ours.signing_id(), None), OnLoopback::Tls),
        )
        .await;
        assert!(dialed.is_err());
    })
    .expect("there is a runtime");
}

#[test]
fn a_peer_that_speaks_no_tls_is_told_so() {
    block_on(async {
        let ours = authority(1);
        let (_, dialed) = connect_pair(listen(&ours, Port::Http).await, Dialer::PLAIN).await;
        assert!(dialed.is_ok(), "it is only a connection");

        let listener = listen(&ours, Port::Http).await;
        let address = listener.local_addr().expect("it listens");
        let client = spawn(async move {
            let mut stream = Stream::connect(address).await.expect("it listens");
            let mut request = BytesMut::from("GET /v1/locks HTTP/1.1\r\nHost: a\r\n\r\n");
            stream.write_all(&mut request).await.expect("it is taken");
            let mut answer = BytesMut::new();
            while matches!(stream.read(&mut answer).await, Ok(1..)) {}
            answer
        });
        let (incoming, _) = listener.accept().await;
        let error = incoming
            .handshake()
            .await
            .err()
            .expect("it is no handshake");
        assert_eq!(error.to_string(), "it does not use TLS");
        let answer = client.await.expect("it ends");
        let answer = std::str::from_utf8(&answer).expect("it is text");
        assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
        let (head, body) = answer.split_once("\r\n\r\n").expect("it has a body");
        assert!(
            head.ends_with(&format!("Content-Length: {}", body.len())),
            "{head}"
        );
        assert!(body.contains("use https://"), "{body}");

        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it listens");
        let dialer = Dialer::with(Connector::new(ours.signing_id(), None), OnLoopback::Tls);
        let dialed = spawn(async move { dialer.connect(address).await });
        let (incoming, _) = listener.accept().await;
        let mut plain = incoming.handshake().await.expect("there is nothing to do");
        let mut hello = BytesMut::from("a server that speaks first");
        plain.write_all(&mut hello).await.expect("it is connected");
        let error = dialed.await.expect("it ends").err().expect("it is no TLS");
        assert_eq!(error.to_string(), "it does not use TLS");
    })
    .expect("there is a runtime");
}
