//! A client with the rights of a user.

use super::test;
use crate::{Client, Options};
use bytes::BytesMut;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::{Config, KeyHash, Member, Principal};
use tenure_core::node::Secrets;
use tenure_core::wire::client::ServerConnection;
use tenure_rt::net::{Dialer, Listener, OnLoopback, Stream};
use tenure_rt::spawn;
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};

/// What the client of the next connection proves.
async fn accept_principal(listener: &Listener) -> (Stream, Principal) {
    let (me, member) = (NodeId::new(1), Member::default());
    let member = Member { node: me, ..member };
    let config = Config::new(ClusterId([1; 16]), me, vec![member]).expect("it is right");
    let (incoming, _) = listener.accept().await;
    let mut stream = incoming.handshake().await.expect("it is connected");
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let mut server = ServerConnection::new(Principal::Local, &config, &mut output);
    let mut requests = Vec::new();
    while requests.is_empty() {
        let written = stream.write_all(&mut output).await;
        written.expect("the client reads");
        let read = stream.read(&mut input).await;
        assert!(read.expect("the client asks") > 0, "it went away");
        let taken = server.read_requests(&config, &mut input, &mut requests, &mut output);
        taken.expect("it is a request");
    }
    (stream, requests[0].request.principal)
}

/// During a rotation of the token key, the old API key ends with the authority that it names.
#[test]
fn a_running_client_uses_the_new_api_key_in_its_file_and_the_authority_that_it_names() {
    test(async {
        let authorities =
            Authorities::from_secrets(&Secrets::new([1; 32])).expect("the key is good");
        let server =
            LocalCertificate::for_server(&authorities, Vec::new()).expect("the key is good");
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it listens").to_string();
        let acceptor = TlsAcceptor::new(&server, &OperatorCerts::default(), Port::Clients);
        let listener = listener.with_tls(Some(acceptor));
        let file = std::env::temp_dir().join(format!("tenure-api-key-{}", std::process::id()));
        let write = || {
            let key = format!("tnr_0_{}", authorities.signing_id());
            std::fs::write(&file, format!("{key}\n")).expect("there is room");
            Principal::Key(KeyHash::of(key))
        };
        let first = write();
        let dialer = Dialer::with(
            Connector::new(authorities.signing_id(), None),
            OnLoopback::Tls,
        );
        let mut options = Options::new([address]).api_key_file(&file).dialer(dialer);
        options.key_poll_interval = Duration::from_millis(5);
        let client = Client::connect(options).expect("the options are good");
        drop(spawn(async move { client.servers().await }));
        let (open, proof) = accept_principal(&listener).await;
        assert_eq!(proof, first);

        let next = Secrets::new([2; 32]);
        authorities.replace(&next).expect("the key is good");
        let second = write();
        let (_, proof) = accept_principal(&listener).await;
        assert_eq!(proof, second);
        drop(open);
        std::fs::remove_file(&file).expect("it is there");
    });
}

/// A named pipe without a writer blocks its readers, as a hung network file system does.
#[test]
fn a_key_file_that_blocks_stops_neither_the_client_nor_its_next_connection() {
    test(async {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it listens").to_string();
        let file = std::env::temp_dir().join(format!("tenure-key-pipe-{}", std::process::id()));
        std::fs::write(&file, "the-key").expect("there is room");
        let mut options = Options::new([address]).api_key_file(&file);
        options.key_poll_interval = Duration::from_millis(5);
        let client = Client::connect(options).expect("the options are good");
        drop(spawn(async move { client.servers().await }));
        let (open, first) = accept_principal(&listener).await;
        assert_eq!(first, Principal::Key(KeyHash::of("the-key")));

        std::fs::remove_file(&file).expect("it is there");
        let made = std::process::Command::new("mkfifo").arg(&file).status();
        assert!(made.expect("it runs").success());
        drop(open);
        let (_, second) = accept_principal(&listener).await;
        assert_eq!(second, first);
        std::fs::remove_file(&file).expect("it is there");
    });
}
