//! A client that costs much less than its server, so that one core can play thousands of machines.
//!
//! The core's client makes all decisions, as in `tenure` and the Rust library. But this one checks no
//! certificate, and its clock stops while it waits for the other clients of this process.

use super::requests::{key, lease, proof_of};
use bytes::{Buf as _, BufMut as _, BytesMut};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, Error, SignatureScheme};
use std::future::pending;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::Seed;
use tenure_core::base::time::HostTime;
use tenure_core::client::{CallId, Client, ClientCall, Input, LinkId, Output, Settings};
use tenure_core::protocol::command::{Acquire, Mode};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::client::ServerMessage;
use tenure_rt::net::{Dialer, Exchange, Stream};
use tenure_rt::sync::Mutex;
use tenure_rt::{clock, select, yield_now};

const TTL: Duration = Duration::from_secs(30);

/// What the clients of one crowd share.
pub(super) struct Fleet {
    settings: Settings,
    tls: Arc<ClientConfig>,
    /// Lets one client connect in each round of the runtime, after those that have input.
    dial_turn: Mutex<()>,
}

impl Fleet {
    pub(super) fn new(settings: Settings) -> Self {
        let provider = CryptoProvider {
            kx_groups: vec![kx_group::X25519MLKEM768],
            ..default_provider()
        };
        let tls = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the algorithms are those of TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate));
        Self {
            settings,
            tls: Arc::new(tls.with_no_client_auth()),
            dial_turn: Mutex::new(()),
        }
    }

    /// Connects, takes a lock of its own, and releases it. `None` if a call fails.
    pub(super) async fn run_job(self: Arc<Self>, seed: u64) -> Option<()> {
        let mut client = LightClient {
            core: Client::new(self.settings.clone(), Seed::new(seed), clock::now()),
            fleet: self,
            outputs: Vec::new(),
            link: None,
            stopped_for: Duration::ZERO,
        };
        let lock = LockSet::one(key(&format!("job/{seed}")), Mode::Exclusive);
        let claim = ClientCall::Acquire {
            acquire: Acquire::of(lock, lease(TTL)),
            renew: true,
            timeout: None,
        };
        client.step(Input::Tick);
        let fence = proof_of(client.call(CallId(1), claim).await?)?.fence;
        let released = client.call(CallId(2), ClientCall::Release { fence });
        released.await.map(drop)
    }
}

struct LightClient {
    core: Client,
    fleet: Arc<Fleet>,
    outputs: Vec<Output>,
    link: Option<Link>,
    stopped_for: Duration,
}

impl LightClient {
    fn now(&self) -> HostTime {
        HostTime::ZERO.plus(clock::now().since(HostTime::ZERO) - self.stopped_for)
    }

    fn step(&mut self, input: Input) {
        let now = self.now();
        self.core.step(now, input, &mut self.outputs);
        self.core.step(now, Input::Flush, &mut self.outputs);
    }

    async fn call(&mut self, call: CallId, request: ClientCall) -> Option<ServerMessage> {
        self.step(Input::Call { call, request });
        loop {
            if self.outputs.is_empty() {
                let input = self.next_input().await;
                self.step(input);
                continue;
            }
            match self.outputs.remove(0) {
                Output::Answer { result, .. } => return result.ok(),
                Output::Connect { link, address, .. } => self.connect(link, &address).await,
                Output::Disconnect { .. } => self.link = None,
                Output::Send { bytes, .. } => self.link.iter_mut().for_each(|it| it.send(&bytes)),
                _ => {}
            }
        }
    }

    async fn connect(&mut self, link: LinkId, address: &str) {
        let began = clock::now();
        let turn = self.fleet.dial_turn.lock().await;
        yield_now().await;
        drop(turn);
        self.stopped_for += clock::now().since(began);
        match Dialer::PLAIN
            .dial(address, self.core.connect_timeout())
            .await
        {
            Ok(stream) => self.link = Some(Link::new(link, stream, &self.fleet.tls)),
            Err(_) => self.step(Input::Down { link }),
        }
    }

    async fn next_input(&mut self) -> Input {
        let until_tick = self.core.wake_at().since(self.now());
        let received = async {
            let Some(link) = &mut self.link else {
                return pending().await;
            };
            link.receive()
                .await
                .unwrap_or(Input::Down { link: link.id })
        };
        let input = select! { biased;
            input = received => input,
            () = clock::sleep(until_tick) => Input::Tick,
        };
        self.link.take_if(|_| matches!(input, Input::Down { .. }));
        input
    }
}

struct Link {
    id: LinkId,
    stream: Stream,
    tls: ClientConnection,
    is_connected: bool,
    input: BytesMut,
    output: BytesMut,
}

impl Link {
    fn new(id: LinkId, stream: Stream, config: &Arc<ClientConfig>) -> Self {
        let name = ServerName::try_from("tenure.internal").expect("it is a name");
        Self {
            id,
            stream,
            tls: ClientConnection::new(Arc::clone(config), name).expect("it is valid"),
            is_connected: false,
            input: BytesMut::new(),
            output: BytesMut::new(),
        }
    }

    fn send(&mut self, bytes: &[u8]) {
        self.tls.writer().write_all(bytes).expect("it has room");
    }

    /// Dropping the future loses nothing.
    async fn receive(&mut self) -> io::Result<Input> {
        let link = self.id;
        loop {
            let state = self.tls.process_new_packets().map_err(io::Error::other)?;
            if !self.is_connected && !self.tls.is_handshaking() {
                self.is_connected = true;
                return Ok(Input::Connected { link });
            }
            if let count @ 1.. = state.plaintext_bytes_to_read() {
                let mut bytes = vec![0; count];
                self.tls.reader().read_exact(&mut bytes)?;
                let bytes = bytes.into();
                return Ok(Input::Received { link, bytes });
            }
            if !self.input.is_empty() {
                let count = self.tls.read_tls(&mut &self.input[..])?;
                self.input.advance(count.max(1));
                continue;
            }
            while self.tls.wants_write() {
                self.tls.write_tls(&mut (&mut self.output).writer())?;
            }
            if self
                .stream
                .exchange(&mut self.input, &mut self.output)
                .await?
                == Exchange::Ended
            {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("only TLS 1.3 is offered".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }
}
