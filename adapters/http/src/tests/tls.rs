//! HTTP at a port with TLS.

use super::forwarding::add_zone_with_streams;
use super::sockets::{read_until, send_text, served};
use super::test_server::{World, test};
use crate::client::{HttpRequest, send_to_address};
use crate::{ClusterTlsInfo, Keyring, SharedKeyring, serve};
use http::Method;
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use tenure_core::base::limits::CONFIG_HISTORY_MAX;
use tenure_core::node::Secrets;
use tenure_rt::net::{Dialer, Listener, OnLoopback, Stream};
use tenure_rt::spawn;
use tenure_rt::sync::watch;
use tenure_rt::tls::{Authorities, Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};

const TOKEN_KEY: &str = "the key of all tokens";

/// A server, and dialers with and without a certificate.
struct Server {
    address: SocketAddr,
    authority: String,
    authorities: Authorities,
    operator_certs: OperatorCerts,
    keyring: watch::Sender<Keyring>,
    root: Dialer,
    stranger: Dialer,
}

impl Server {
    async fn start(world: &World) -> Self {
        let secrets = Secrets::new([7; 32]);
        let authority = Authorities::from_secrets(&secrets).expect("the key is good");
        let server = LocalCertificate::for_server(&authority, Vec::new()).expect("the key is good");
        let root = LocalCertificate::for_root(&authority).expect("the key is good");
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it listens");
        let operator_certs = OperatorCerts::default();
        let acceptor = TlsAcceptor::new(&server, &operator_certs, Port::Http);
        let mut served = served(world);
        let named: Arc<str> = authority.signing_id().to_string().into();
        let cluster = ClusterTlsInfo {
            certificate: authority.pem().into(),
            authority: Arc::clone(&named),
            token_key: Some(TOKEN_KEY.into()),
        };
        let keyring = Keyring::new(&secrets, named, Some(cluster));
        let (keyring, read) = watch::channel(keyring);
        served.keyring = SharedKeyring::new(read).0;
        served.config = world.config.clone();
        drop(spawn(serve(listener.with_tls(Some(acceptor)), served)));
        let dialer = |me| Dialer::with(Connector::new(authority.signing_id(), me), OnLoopback::Tls);
        Self {
            address,
            authority: authority.signing_id().to_string(),
            operator_certs,
            keyring,
            root: dialer(Some(&root)),
            stranger: dialer(None),
            authorities: authority,
        }
    }

    async fn request(&self, dialer: &Dialer, request: &HttpRequest<'_>) -> (u16, Value) {
        let response = send_to_address(dialer, self.address, "tenure.internal", request).await;
        response.expect("it answers")
    }
}

fn post<'a>(path: &'a str, form: &'a [(&'a str, &'a str)]) -> HttpRequest<'a> {
    HttpRequest {
        method: "POST",
        form,
        ..HttpRequest::get(path)
    }
}

#[test]
fn an_anonymous_client_sees_only_the_health_and_an_operator_everything() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let healthy = server
            .request(&server.stranger, &HttpRequest::get("/healthz"))
            .await;
        assert_eq!(healthy.0, 200);
        for path in [
            "/v1/locks",
            "/v1/zones/default/locks",
            "/v1/config",
            "/metrics",
        ] {
            let (status, problem) = server
                .request(&server.stranger, &HttpRequest::get(path))
                .await;
            assert_eq!(
                (status, &problem["code"]),
                (401, &"unauthenticated".into()),
                "{path}"
            );
        }
        let (status, _) = server
            .request(&server.root, &HttpRequest::get("/v1/locks"))
            .await;
        assert_eq!(status, 200);
    });
}

#[test]
fn only_a_server_that_was_invited_hears_the_token_key() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let number = [("id", "1"), ("peer", "127.0.0.1:7602")];
        let refused = server
            .request(&server.stranger, &post("/v1/members:join", &number))
            .await;
        assert_eq!(refused.0, 401, "{}", refused.1);
        let (_, invited) = server
            .request(&server.root, &post("/v1/members:invite", &[]))
            .await;
        let secret = invited["secret"].as_str().expect("it is invited");
        assert_eq!(secret.len(), 64);
        assert_eq!(&secret[32..], server.authority);
        let join = [("secret", secret), ("peer", "127.0.0.1:9602")];
        let (status, joined) = server
            .request(&server.stranger, &post("/v1/members:join", &join))
            .await;
        assert_eq!(
            (status, &joined["token_key"]),
            (200, &TOKEN_KEY.into()),
            "{joined}"
        );
        // After a rotation, an owner of the old key could still have this invitation.
        server.keyring.send_modify(|keyring| {
            if let Some(cluster) = &mut keyring.cluster {
                cluster.authority = "5f0c".repeat(8).into();
            }
        });
        let (status, refused) = server
            .request(&server.stranger, &post("/v1/members:join", &join))
            .await;
        assert_eq!((status, &refused["code"]), (410, &"invitation-over".into()));
    });
}

#[test]
fn the_token_key_is_told_only_to_a_server_that_was_let_in_and_not_for_ever() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let join = async |invite: &[(&str, &str)], peer: &str| {
            let (_, invited) = server
                .request(&server.root, &post("/v1/members:invite", invite))
                .await;
            let secret = invited["secret"]
                .as_str()
                .expect("it is invited")
                .to_owned();
            let form = [("secret", secret.as_str()), ("peer", peer)];
            let (_, joined) = server
                .request(&server.stranger, &post("/v1/members:join", &form))
                .await;
            (secret, joined)
        };
        let (_, waits) = join(&[("approve", "true")], "127.0.0.1:9602").await;
        assert_eq!(waits["code"], "not-ready", "{waits}");

        let brief = [("role", "observer"), ("ttl", "1s")];
        let (secret, joined) = join(&brief, "127.0.0.1:9612").await;
        assert_eq!(joined["token_key"], TOKEN_KEY, "{joined}");
        let form = [("secret", secret.as_str()), ("peer", "127.0.0.1:9612")];
        loop {
            let (status, again) = server
                .request(&server.stranger, &post("/v1/members:join", &form))
                .await;
            if again["token_key"].is_null() {
                assert_eq!((status, &again["code"]), (410, &"invitation-over".into()));
                break;
            }
        }
    });
}

#[test]
fn only_an_approval_admits_a_server_however_many_changes_come_between() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let as_root = async |path: &str, form: &[(&str, &str)]| {
            server.request(&server.root, &post(path, form)).await
        };
        let fill_history = async || {
            for _ in 0..CONFIG_HISTORY_MAX {
                let set = world.request(Method::PATCH, "/v1/config?members_min=0", &[], "");
                assert_eq!(set.await.status, 200);
            }
        };
        let (_, admin) = as_root("/v1/users", &[("user", "ann"), ("right", "admin")]).await;
        let (_, invited) = as_root("/v1/members:invite", &[("approve", "true")]).await;
        let secret = invited["secret"].as_str().expect("it is invited");
        let form = [("secret", secret), ("peer", "127.0.0.1:9602")];
        let request = post("/v1/members:join", &form);
        let join = async || server.request(&server.stranger, &request).await;
        fill_history().await;
        assert_eq!(join().await.0, 503);
        for role in ["voter", "observer"] {
            let form = [("role", role)];
            let by_admin = HttpRequest {
                api_key: admin["api_key"].as_str(),
                ..post("/v1/members/2:role", &form)
            };
            assert_eq!(server.request(&server.stranger, &by_admin).await.0, 403);
            assert_eq!(as_root("/v1/members/2:role", &form).await.0, 409);
        }
        fill_history().await;
        assert_eq!(join().await.0, 503);
        assert_eq!(as_root("/v1/members/2:approve", &[]).await.0, 200);
        assert_eq!(join().await.1["token_key"], TOKEN_KEY);
    });
}

/// A server that still signs with the old token key keeps new API keys from naming the new authority.
#[test]
fn an_api_key_that_ends_with_the_old_token_key_is_marked() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let add = async |user| {
            let form = [("user", user)];
            let (status, added) = server
                .request(&server.root, &post("/v1/users", &form))
                .await;
            assert_eq!(status, 200, "{added}");
            added["old"] == true
        };
        assert!(!add("before").await);
        let new: Arc<str> = "5f0c".repeat(8).into();
        let signs = |keyring: &mut Keyring| keyring.signer = Arc::clone(&new);
        server.keyring.send_modify(signs);
        assert!(add("between").await);
        let names = |keyring: &mut Keyring| keyring.authority = Arc::clone(&new);
        server.keyring.send_modify(names);
        assert!(!add("after").await);
        // After a restart, a server does not know at once that all others sign with the new key.
        let forgets = |keyring: &mut Keyring| keyring.authority = server.authority.as_str().into();
        server.keyring.send_modify(forgets);
        let (_, listed) = server
            .request(&server.root, &HttpRequest::get("/v1/users"))
            .await;
        let users = listed["users"].as_array().expect("there are some").iter();
        let old = users.filter(|user| user["api_keys"][0]["old"] == true);
        let old: Vec<_> = old.filter_map(|user| user["user"].as_str()).collect();
        assert_eq!(old, ["before", "between"]);
    });
}

/// Sends a request on its own connection, and reads the answer until `done` is true.
async fn begin(
    dialer: &Dialer,
    server: &Server,
    request: &str,
    done: impl Fn(&str) -> bool,
) -> Stream {
    let mut stream = dialer.connect(server.address).await.expect("it listens");
    let text = format!("{request}\r\nHost: tenure.internal\r\nContent-Length: 0\r\n\r\n");
    send_text(&mut stream, &text).await;
    read_until(&mut stream, done).await;
    stream
}

#[test]
fn what_lasts_ends_when_the_certificate_by_which_it_was_asked_is_worth_nothing() {
    test(async {
        let world = World::real().await;
        let server = Server::start(&world).await;
        let off = world.request(Method::PATCH, "/v1/config?rights=off", &[], "");
        assert_eq!(off.await.status, 200);
        let mut at_owner = add_zone_with_streams(&world, "forwarded").await;
        let company = Authorities::from_secrets(&Secrets::new([8; 32])).expect("the key is good");
        let owner = LocalCertificate::for_root(&company).expect("the key is good");
        let trusted = server
            .operator_certs
            .trust_client_cas(company.pem().as_bytes(), b"");
        trusted.expect("it is an authority");
        let ours = server.authority.parse().expect("it names an authority");
        let owner = Dialer::with(Connector::new(ours, Some(&owner)), OnLoopback::Tls);
        let distrust = || {
            server
                .operator_certs
                .trust_client_cas(b"", b"")
                .expect("it is nothing");
        };
        assert_ends_with_cert(distrust, "certified", &owner, &server, &world).await;
        let rotate = || {
            let next = Secrets::new([9; 32]);
            server.authorities.replace(&next).expect("the key is good");
        };
        assert_ends_with_cert(rotate, "root", &server.root, &server, &world).await;
        for _ in ["certified", "root"] {
            at_owner
                .recv()
                .await
                .expect("it was forwarded")
                .closed()
                .await;
        }
    });
}

/// Begins an event stream, a forwarded stream, a lock and a wait, which must end when the client's certificate does.
async fn assert_ends_with_cert(
    end: impl FnOnce(),
    lock: &str,
    owner: &Dialer,
    server: &Server,
    world: &World,
) {
    let events = "GET /v1/events HTTP/1.1\r\nAccept: text/event-stream";
    let mut events = begin(owner, server, events, |text| text.contains("retry:")).await;
    let forwarded = "POST /v1/zones/shop/locks/a?ttl=connection HTTP/1.1";
    let mut forwarded = begin(owner, server, forwarded, |text| text.contains("forwarded")).await;
    let path = format!("/v1/locks/{lock}");
    let held = format!("POST {path}?ttl=connection HTTP/1.1");
    let mut held = begin(owner, server, &held, |text| text.contains("fence")).await;
    let waits = format!("POST {path}?wait=60s HTTP/1.1");
    let mut waits = begin(owner, server, &waits, |_| true).await;
    world.wait_for_queue(&path, 1).await;
    end();
    let refused = read_until(&mut waits, |text| text.contains("no configured CA")).await;
    assert!(refused.starts_with("HTTP/1.1 401 "), "{refused}");
    // The last chunk of each answer.
    for stream in [&mut events, &mut forwarded, &mut held] {
        read_until(stream, |text| text.ends_with("0\r\n\r\n")).await;
    }
}
