//! A receiver of webhooks on loopback. The test decides how each request is answered.

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned, version};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::mpsc::{self, channel};
use std::time::Instant;
use tenure_tests::members::PATIENCE;

trait Socket: Read + Write + Send {}

impl<T: Read + Write + Send> Socket for T {}

/// Reads the head of a request, with its last empty line. None if the connection ends before.
pub(crate) fn head(from: &mut impl BufRead) -> Option<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        from.read_line(&mut head).ok().filter(|read| *read > 0)?;
    }
    Some(head)
}

/// The value of a header.
pub(crate) fn header<'h>(head: &'h str, name: &str) -> Option<&'h str> {
    let mut lines = head.lines();
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// A request that has no answer yet. Its connection stays open as long as this lives.
pub(crate) struct PendingPost {
    pub(crate) head: String,
    pub(crate) body: Value,
    socket: Box<dyn Socket>,
}

impl PendingPost {
    fn read(mut socket: Box<dyn Socket>) -> Option<Self> {
        let mut reader = BufReader::new(&mut socket);
        let head = head(&mut reader)?;
        let mut body = vec![0; header(&head, "Content-Length")?.parse().ok()?];
        reader.read_exact(&mut body).ok()?;
        let body = serde_json::from_slice(&body).expect("it is JSON");
        Some(Self { head, body, socket })
    }

    /// Answers with this first line. The server may have hung up, because it has a newer state.
    pub(crate) fn answer(&mut self, line: &str) {
        let written = self.socket.write_all(format!("{line}\r\n\r\n").as_bytes());
        drop(written.and_then(|()| self.socket.flush()));
    }
}

pub(crate) struct Receiver {
    pub(crate) address: SocketAddr,
    posted: mpsc::Receiver<PendingPost>,
}

impl Receiver {
    pub(crate) fn start(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("it listens");
        let (sender, posted) = channel();
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let socket: Box<dyn Socket> = match tls.clone().map(ServerConnection::new) {
                    Some(tls) => Box::new(StreamOwned::new(tls.expect("it is whole"), socket)),
                    None => Box::new(socket),
                };
                if PendingPost::read(socket).is_some_and(|posted| sender.send(posted).is_err()) {
                    return;
                }
            }
        });
        Self { address, posted }
    }

    pub(crate) fn with_certificate(certificate: &Certificate, key: &KeyPair) -> Self {
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(default_provider()));
        let config = config.with_protocol_versions(&[&version::TLS13]);
        let config = config.expect("it has TLS 1.3").with_no_client_auth();
        let config = config.with_single_cert(vec![certificate.der().clone()], key);
        Self::start(Some(Arc::new(config.expect("they match"))))
    }

    pub(crate) fn next(&self) -> PendingPost {
        self.posted.recv_timeout(PATIENCE).expect("a request comes")
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.posted.try_recv().is_err()
    }

    /// Accepts all messages before the first one that `is_it`, and returns that without an answer.
    pub(crate) fn accept_until(&self, is_it: impl Fn(&PendingPost) -> bool) -> PendingPost {
        let until = Instant::now() + PATIENCE;
        loop {
            let mut posted = self.next();
            if is_it(&posted) {
                return posted;
            }
            assert!(Instant::now() < until, "the last one: {}", posted.body);
            posted.answer("HTTP/1.1 204 No Content");
        }
    }

    /// Accepts all messages up to the first one whose body `is_it`, and returns that body.
    pub(crate) fn accept(&self, is_it: impl Fn(&Value) -> bool) -> Value {
        let mut posted = self.accept_until(|posted| is_it(&posted.body));
        posted.answer("HTTP/1.1 204 No Content");
        posted.body
    }
}

/// A certificate authority.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) pem: String,
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Self {
            pem: params.self_signed(&key).expect("it is whole").pem(),
            issuer: Issuer::new(params, key),
        }
    }

    /// A receiver whose certificate names `host`, and ends with the beginning of `year`.
    pub(crate) fn receiver(&self, host: &str, year: i32) -> Receiver {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::new([host.to_owned()]).expect("it is a host");
        params.not_after = date_time_ymd(year, 1, 1);
        let certificate = params.signed_by(&key, &self.issuer).expect("it is whole");
        Receiver::with_certificate(&certificate, &key)
    }
}
