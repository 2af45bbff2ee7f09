//! Checks the certificates that the cluster's own authority signed.
//!
//! The dates of these certificates are ignored. A server whose clock starts at 1970 must still be
//! let in, and the keys exist only in the memory of a process.

use super::cluster_authority::{Authorities, AuthorityId};
use super::{UNTRUSTED, signature_algorithms};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert, spki_for_anchor};

/// The role that the cluster's authority certifies.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum CertificateRole {
    /// A server of the cluster.
    Server,
    /// An operator who can read the token key.
    Root,
}

impl CertificateRole {
    /// The name in the certificates of this role.
    pub(super) const fn host_name(self) -> &'static str {
        match self {
            Self::Server => "tenure.internal",
            Self::Root => "root.tenure.internal",
        }
    }
}

/// The authorities that are accepted.
#[derive(Clone, Debug)]
pub(super) enum TrustedAuthorities {
    /// The one that an API key or an invitation names.
    Named(AuthorityId),
    /// Those of the cluster that this process belongs to.
    Own(Authorities),
}

impl TrustedAuthorities {
    fn contains(&self, id: AuthorityId) -> bool {
        match self {
            Self::Named(named) => *named == id,
            Self::Own(authorities) => authorities.ids().contains(&id),
        }
    }
}

/// The role that an accepted authority certifies for the owner of a certificate. None if none of
/// them signed the certificate.
pub(super) fn certified_role(
    trusted: &TrustedAuthorities,
    chain: &[CertificateDer<'_>],
) -> Option<CertificateRole> {
    let (leaf, others) = chain.split_first()?;
    let now = UnixTime::now();
    [CertificateRole::Server, CertificateRole::Root]
        .into_iter()
        .find(|role| {
            verify_chain(trusted, leaf, others, *role, KeyUsage::client_auth(), now).is_ok()
        })
}

/// Checks that an accepted authority signed this certificate, for this role and use. The new
/// authority may stand between them, if the old one signed it.
fn verify_chain(
    trusted: &TrustedAuthorities,
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    role: CertificateRole,
    usage: KeyUsage,
    now: UnixTime,
) -> Result<(), webpki::Error> {
    let anchors = others
        .iter()
        .filter_map(|one| anchor_from_trusted_cert(one).ok());
    let is_ours =
        |anchor: &_| trusted.contains(AuthorityId::from_public_key(&spki_for_anchor(anchor)));
    let anchors: Vec<_> = anchors.filter(is_ours).collect();
    if anchors.is_empty() {
        return Err(webpki::Error::UnknownIssuer);
    }
    let leaf = EndEntityCert::try_from(leaf)?;
    let algorithms = signature_algorithms().all;
    let check_at = |time| {
        leaf.verify_for_usage(algorithms, &anchors, others, time, usage, None, None)
            .map(drop)
    };
    match check_at(now) {
        Err(webpki::Error::CertExpired { not_after, .. }) => check_at(not_after),
        Err(webpki::Error::CertNotValidYet { not_before, .. }) => check_at(not_before),
        checked => checked,
    }?;
    let name = ServerName::try_from(role.host_name())
        .map_err(|_| webpki::Error::MalformedDnsIdentifier)?;
    leaf.verify_is_valid_for_subject_name(&name)
}

/// Accepts the servers of the cluster with these authorities, at any address.
#[derive(Debug)]
pub(super) struct ServerVerifier(pub(super) TrustedAuthorities);

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_of_cluster = || {
            others
                .iter()
                .any(|certificate| AuthorityId::of_certificate(certificate).is_some())
        };
        match verify_server_chain(&self.0, leaf, others, KeyUsage::server_auth(), now) {
            Ok(()) => Ok(ServerCertVerified::assertion()),
            Err(CertificateError::UnknownIssuer) if !is_of_cluster() => {
                Err(Error::General(UNTRUSTED.to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("only TLS 1.3 is supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, signed, signature_algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_algorithms().supported_schemes()
    }
}

/// Checks the certificate of a server of the cluster, for a handshake.
fn verify_server_chain(
    trusted: &TrustedAuthorities,
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    usage: KeyUsage,
    now: UnixTime,
) -> Result<(), CertificateError> {
    verify_chain(trusted, leaf, others, CertificateRole::Server, usage, now).map_err(|error| {
        match error {
            webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
            webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
            webpki::Error::CertNotValidForName(_) => CertificateError::NotValidForName,
            _ => CertificateError::ApplicationVerificationFailure,
        }
    })
}

/// Asks clients for a certificate.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trusted: TrustedAuthorities,
    /// Whether the port accepts only servers of the cluster. At other ports a certificate proves only
    /// that the client has its key. Whether it is valid is checked later, so that the error can say
    /// why not.
    pub(super) only_servers: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.only_servers
    }

    /// Names no issuer, so a client sends whichever certificate it has (RFC 8446, 4.2.4). With a
    /// list, Go, Java and browsers would hold back all others, and could not learn why those are
    /// refused.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.only_servers {
            verify_server_chain(&self.trusted, leaf, others, KeyUsage::client_auth(), now)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("only TLS 1.3 is supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // A certificate that cannot be parsed proves no user, so its key does not matter. The
        // handshake goes on: the client may have an API key, or is told the reason.
        if !self.only_servers && EndEntityCert::try_from(cert).is_err() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, cert, signed, signature_algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_algorithms().supported_schemes()
    }
}
