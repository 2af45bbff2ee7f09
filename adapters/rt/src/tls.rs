//! TLS 1.3 between servers, and between them and their clients. Only this module uses rustls.
//!
//! A cluster is its own certificate authority. Each server derives it from the token key
//! ([`Authorities`]). A client needs only the ID of the authority, 32 digits ([`AuthorityId`]), to
//! recognize a server at any address.

mod api_key;
mod client_authorities;
mod client_hello;
mod cluster_authority;
mod cluster_cert_verifier;
mod external_host_connector;
mod forwarded_client;
mod handshake_limit;
mod operator_certs;
mod peer_identity;
mod pem;
mod pinned_clients;
mod stream;
mod trusted_authorities;
mod x509;

pub use api_key::{TLS_KEY_MARK, authority_in_api_key, is_key_for_tls};
pub use client_hello::ConnectionPurpose;
pub use cluster_authority::{Authorities, AuthorityId, IssueError};
pub use external_host_connector::ExternalTlsError;
pub use external_host_connector::is_ca_as_server_error;
pub use forwarded_client::ForwardedClient;
pub use operator_certs::{CertError, OperatorCerts};
pub use peer_identity::{AuthenticatedUser, CertificateChecker, PeerIdentity};
pub use pinned_clients::PinnedCertificate;
pub(crate) use stream::TlsStream;
pub use trusted_authorities::{read_trusted_authorities, system_ca_file};

use cluster_authority::RenewingCertificate;
use cluster_cert_verifier::{CertificateRole, ClientVerifier, ServerVerifier, TrustedAuthorities};
use rustls::client::{ResolvesClientCert, Resumption, WantsClientCert};
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, SignatureScheme, version};
use std::fmt::{self, Debug, Formatter};
use std::io;
use std::sync::{Arc, LazyLock};

fn crypto_provider() -> &'static Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        // The library's default order prefers P-384 to X25519, which is much faster and as secure.
        let kx_groups = vec![
            kx_group::X25519MLKEM768,
            kx_group::X25519,
            kx_group::SECP256R1,
        ];
        Arc::new(CryptoProvider {
            kx_groups,
            ..default_provider()
        })
    });
    &PROVIDER
}

/// The algorithms that verify signatures.
fn signature_algorithms() -> &'static WebPkiSupportedAlgorithms {
    &crypto_provider().signature_verification_algorithms
}

/// The certificate of this process, which is renewed before it expires.
#[derive(Clone, Debug)]
pub struct LocalCertificate(Arc<RenewingCertificate>);

impl LocalCertificate {
    /// The identity of a server of the cluster. `hosts` are names and addresses that other clients
    /// may use for it.
    ///
    /// # Errors
    ///
    /// A name or an address is invalid.
    pub fn for_server(authorities: &Authorities, hosts: Vec<String>) -> Result<Self, IssueError> {
        let renewed = RenewingCertificate::new(authorities.clone(), CertificateRole::Server, hosts);
        renewed.map(|renewed| Self(Arc::new(renewed)))
    }

    /// The identity of an operator who can read the token key.
    ///
    /// # Errors
    ///
    /// The library cannot create the certificate.
    pub fn for_root(authorities: &Authorities) -> Result<Self, IssueError> {
        let renewed =
            RenewingCertificate::new(authorities.clone(), CertificateRole::Root, Vec::new());
        renewed.map(|renewed| Self(Arc::new(renewed)))
    }
}

/// Selects the certificate for a client. Tenure's own clients ask for a certain name, and get the
/// one of the cluster's authority. All others get the operator's certificate, if there is one.
#[derive(Debug)]
struct CertificateSelector {
    own: LocalCertificate,
    operator_certs: OperatorCerts,
}

impl ResolvesServerCert for CertificateSelector {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_ours = hello.server_name() == Some(CertificateRole::Server.host_name());
        let operator_cert = self.operator_certs.server_cert().filter(|_| !is_ours);
        Some(operator_cert.unwrap_or_else(|| self.own.0.current()))
    }
}

impl ResolvesClientCert for LocalCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.current())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The purpose of a port.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Port {
    /// For servers of the cluster only.
    Peers,
    /// For the native protocol.
    Clients,
    /// For HTTP.
    Http,
}

/// Makes the server's part of handshakes.
#[derive(Clone)]
pub struct TlsAcceptor {
    config: Arc<ServerConfig>,
    checker: CertificateChecker,
    port: Port,
    allows_plain_http: bool,
}

impl TlsAcceptor {
    /// For a port of this server. `operator_certs` contains the certificates that an operator provided
    /// besides the server's own.
    pub fn new(server: &LocalCertificate, operator_certs: &OperatorCerts, port: Port) -> Self {
        let authorities = server.0.authorities.clone();
        let clients = ClientVerifier {
            trusted: TrustedAuthorities::Own(authorities.clone()),
            only_servers: port == Port::Peers,
        };
        let config = ServerConfig::builder_with_provider(Arc::clone(crypto_provider()))
            .with_protocol_versions(&[&version::TLS13])
            .expect("the algorithms are those of TLS 1.3")
            .with_client_cert_verifier(Arc::new(clients));
        let mut config = config.with_cert_resolver(Arc::new(CertificateSelector {
            own: server.clone(),
            operator_certs: operator_certs.clone(),
        }));
        // Resuming a session saves little, and its state would have to be stored.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        if port == Port::Http {
            config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }
        Self {
            config: Arc::new(config),
            checker: CertificateChecker::new(authorities, operator_certs.clone()),
            port,
            allows_plain_http: false,
        }
    }

    /// Whether programs on this machine, such as a proxy, may use the HTTP port without TLS. They
    /// are anonymous, and need an API key like all others.
    #[must_use]
    pub fn with_plain_http(mut self, is_allowed: bool) -> Self {
        self.allows_plain_http = is_allowed && self.port == Port::Http;
        self
    }

    /// Restricts a connection to a single answer over HTTP/1.1.
    pub(crate) fn limit_to_one_response(&self) -> Self {
        let mut restricted = self.clone();
        Arc::make_mut(&mut restricted.config).alpn_protocols = vec![b"http/1.1".to_vec()];
        restricted
    }
}

/// Makes the client's part of handshakes.
#[derive(Clone)]
pub struct Connector {
    config: Arc<ClientConfig>,
    /// Checks the certificates of servers again while connections are open. Only members of the
    /// cluster do so, because others do not learn when a token key is dropped.
    checker: Option<CertificateChecker>,
    /// The name that the certificate must have, if the other side is no server of a cluster.
    host: Option<ServerName<'static>>,
    purpose: ConnectionPurpose,
}

impl Debug for Connector {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

impl Connector {
    /// Connects to servers of the cluster with this authority, as `me`. Without that, the client
    /// does not authenticate by a certificate.
    pub fn new(authority: AuthorityId, me: Option<&LocalCertificate>) -> Self {
        let config = Self::config_builder(TrustedAuthorities::Named(authority));
        Self::from_config(match me {
            Some(me) => config.with_client_cert_resolver(Arc::new(me.clone())),
            None => config.with_no_client_auth(),
        })
    }

    /// Connects to servers of the cluster that `me` belongs to. During a rotation of the token key
    /// both authorities are accepted.
    pub fn for_local_cluster(me: &LocalCertificate) -> Self {
        let authorities = me.0.authorities.clone();
        let config = Self::config_builder(TrustedAuthorities::Own(authorities.clone()));
        let operator_certs = OperatorCerts::default();
        Self {
            checker: Some(CertificateChecker::new(authorities, operator_certs)),
            ..Self::from_config(config.with_client_cert_resolver(Arc::new(me.clone())))
        }
    }

    /// Connects with a certificate that another authority signed. The certificate and its key are
    /// PEM.
    ///
    /// # Errors
    ///
    /// They are invalid, or do not match.
    pub fn certified(
        authority: AuthorityId,
        certificate: &[u8],
        key: &[u8],
    ) -> Result<Self, CertError> {
        let pair = Arc::new(SingleCertAndKey::from(operator_certs::parse_cert_and_key(
            certificate,
            key,
        )?));
        let config = Self::config_builder(TrustedAuthorities::Named(authority));
        Ok(Self::from_config(config.with_client_cert_resolver(pair)))
    }

    /// Connects in the same way, but to servers of the cluster with this authority.
    #[must_use]
    pub fn to_cluster(&self, authority: AuthorityId) -> Self {
        let mut config = ClientConfig::clone(&self.config);
        let servers = Arc::new(ServerVerifier(TrustedAuthorities::Named(authority)));
        // This is rustls's name for a custom verifier.
        config.dangerous().set_certificate_verifier(servers);
        Self::from_config(config)
    }

    pub(crate) fn with_purpose(self, purpose: ConnectionPurpose) -> Self {
        Self { purpose, ..self }
    }

    fn config_builder(trusted: TrustedAuthorities) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        ClientConfig::builder_with_provider(Arc::clone(crypto_provider()))
            .with_protocol_versions(&[&version::TLS13])
            .expect("the algorithms are those of TLS 1.3")
            .dangerous() // rustls's name for a custom verifier
            .with_custom_certificate_verifier(Arc::new(ServerVerifier(trusted)))
    }

    fn from_config(mut config: ClientConfig) -> Self {
        config.resumption = Resumption::disabled();
        Self {
            config: Arc::new(config),
            checker: None,
            host: None,
            purpose: ConnectionPurpose::Begin,
        }
    }
}

/// The error if the other side does not use TLS.
const NO_TLS: &str = "it does not use TLS";
/// The error if the certificate is from another authority.
const FOREIGN: &str = "it does not belong to this cluster: it has another token key, or another machine intercepts the connection";

/// The error if the certificate is from no cluster at all.
pub(crate) const UNTRUSTED: &str = "it does not belong to this cluster, and is no trusted proxy. A proxy needs an https:// address, no --root, and a CA in TENURE_CA or, without that, one that the system trusts";

/// Whether a handshake failed because the other side has another token key, or is no server.
pub fn is_other_cluster_error(error: &io::Error) -> bool {
    is_other_authority_error(error) || has_error_text(error, UNTRUSTED)
}

pub(crate) fn is_other_authority_error(error: &io::Error) -> bool {
    has_error_text(error, FOREIGN)
}

/// Whether a handshake failed because the other side answered with another protocol.
pub fn is_no_tls_error(error: &io::Error) -> bool {
    has_error_text(error, NO_TLS)
}

/// Whether a handshake failed because the other side does not use TLS. It sent something else, or
/// closed the connection at once.
pub(crate) fn is_peer_without_tls(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset) || is_no_tls_error(error)
}

fn has_error_text(error: &io::Error, text: &str) -> bool {
    error
        .get_ref()
        .is_some_and(|inner| inner.to_string() == text)
}

/// The error of a failed handshake, with a text that helps an operator.
fn handshake_error(error: &rustls::Error) -> io::Error {
    use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
    let message = match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => NO_TLS,
        Error::General(text) if text == UNTRUSTED => UNTRUSTED,
        Error::InvalidCertificate(CertificateError::UnknownIssuer)
        | Error::AlertReceived(AlertDescription::UnknownCA) => FOREIGN,
        _ => return io::Error::new(io::ErrorKind::InvalidData, error.to_string()),
    };
    io::Error::new(io::ErrorKind::InvalidData, message)
}

#[cfg(all(test, not(madsim)))]
mod tests;
