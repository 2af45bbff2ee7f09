//! A client finds its server at other addresses than the one that has failed.

use super::*;
use crate::Members;
use bytes::BytesMut;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::Member;
use tenure_rt::net::{Listener, Stream};
use tenure_rt::sync::mpsc;
use tenure_rt::{JoinHandle, select};

/// Passes one connection on to the server. Returns its address, and the task that can be aborted.
async fn proxy_once(server: &Server) -> (String, JoinHandle<Option<()>>) {
    let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await;
    let listener = listener.expect("a port is free");
    let address = listener.local_addr().expect("it is bound").to_string();
    let server = server.address().parse().expect("it is an address");
    let task = spawn(async move {
        let mut client = listener.accept().await.0.handshake().await.ok()?;
        let mut server = Stream::connect(server).await.ok()?;
        let [mut sent, mut answered] = <[BytesMut; 2]>::default();
        loop {
            let read = select! { biased;
                read = client.read(&mut sent) => read,
                read = server.read(&mut answered) => read,
            };
            read.ok().filter(|read| *read > 0)?;
            server.write_all(&mut sent).await.ok()?;
            client.write_all(&mut answered).await.ok()?;
        }
    });
    (address, task)
}

/// The members that a client at this address is told.
async fn members_at(address: String) -> Members {
    let (sender, mut told) = mpsc::channel(1);
    let options = Options::new([address]).on_members(move |it| drop(sender.try_send(it)));
    let client = Client::connect(options).expect("the options are good");
    client.servers().await.expect("it is served");
    told.try_recv().expect("they come before the answer")
}

#[test]
fn a_client_goes_on_at_a_member_unless_discovery_is_off() {
    test(async {
        let server = Server::start().await;
        for is_on in [true, false] {
            let (address, proxy) = proxy_once(&server).await;
            let options = Options::new([address]).discovery(is_on);
            let client = Client::connect(options).expect("the options are good");
            let _guard = client
                .lock(&format!("{is_on}"))
                .acquire()
                .await
                .expect("it is free");
            proxy.abort();
            proxy.await.expect_err("it was aborted");
            let timeout = if is_on {
                TIMEOUT
            } else {
                Duration::from_secs(1)
            };
            let second = client.lock("second").timeout(timeout).acquire().await;
            assert_eq!(
                second.map(drop).map_err(|it| it.is_no_service()),
                is_on.then_some(()).ok_or(true)
            );
        }
    });
}

#[test]
fn a_learned_address_that_leads_to_another_cluster_is_not_used() {
    test(async {
        let server = Server::start().await;
        let (address, proxy) = proxy_once(&server).await;
        let members = members_at(address.clone()).await;
        assert_eq!(members.native, [server.address()]);
        proxy.abort();
        let me = NodeId::new(1);
        let member = Member {
            node: me,
            ..Member::default()
        };
        let other = Config::new(ClusterId([8; 16]), me, vec![member]);
        server.set_config(other.expect("it is valid"));
        let options = Options::new([address]).known_members(members);
        let client = Client::connect(options).expect("the options are good");
        while server.connections() < 3 {
            let claim = client.lock("a").timeout(Duration::from_millis(100));
            let error = claim
                .acquire()
                .await
                .expect_err("no server of its cluster runs");
            assert!(error.is_without_effect());
        }
    });
}

#[test]
fn https_needs_a_key_and_never_goes_without_tls() {
    test(async {
        let server = Server::start().await;
        let key = format!("tnr_0_{}", "1".repeat(32));
        let options = Options::new([format!("https://{}", server.address())]);
        let error = Client::connect(options.clone()).expect_err("it can't trust a server");
        assert!(error.to_string().contains("needs an API key"), "{error}");

        let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await;
        let listener = listener.expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        let options = Options::new([format!("https://{address}")]).api_key(key);
        let _client = Client::connect(options).expect("the options are good");
        for _ in 0..3 {
            let stream = listener.accept().await.0.handshake().await;
            let mut stream = stream.expect("there is nothing to do");
            let mut first = BytesMut::new();
            stream.read(&mut first).await.expect("it is connected");
            assert_eq!(first[..2], [22, 3], "a TLS handshake");
            let mut plain = BytesMut::from("HTTP/1.1 400 Bad Request\r\n\r\n");
            stream.write_all(&mut plain).await.expect("it is connected");
        }
    });
}

#[test]
fn a_damaged_api_key_is_never_sent() {
    test(async {
        let server = Server::start().await;
        let key = format!("tnr_0_{}", "1".repeat(32));
        let connect = |key: &str| Client::connect(Options::new([server.address()]).api_key(key));
        for damaged in [&format!("Bearer {key}"), &key[..37], "@job.key"] {
            let error = connect(damaged).expect_err("it names no cluster");
            assert!(error.to_string().contains("copy it again"), "{error}");
        }
        let folder = tempfile::tempdir().expect("there is room");
        let file = folder.path().join("key");
        std::fs::write(&file, &key[..37]).expect("there is room");
        let options = Options::new([server.address()]).api_key_file(file);
        let client = Client::connect(options.patience(Duration::from_millis(300)));
        let client = client.expect("the file may still be replaced");
        client.servers().await.expect_err("it does not connect");
        assert_eq!(server.connections(), 0);
        connect(&format!(" {key}\r\n")).expect("spaces are no damage");
    });
}
