//! Certificates that an operator provides: one for the server that browsers and other programs
//! trust, and authorities for client certificates. They can change while connections are open.

use super::client_authorities::ClientAuthorities;
use super::pem;
use super::x509::Certificate;
use crate::clock;
use crate::sync::watch;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use std::time::Duration;
use webpki::EndEntityCert;

/// How long before its end a certificate is to be renewed at the latest.
const RENEWED_BEFORE: Duration = Duration::from_hours(30 * 24);

/// Why a file cannot be used.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CertError {
    /// The file contains no certificate in PEM.
    #[error("it contains no certificate")]
    NoCertificate,
    /// The file contains no private key in PEM, or one that TLS 1.3 does not support.
    #[error("it contains no private key that TLS 1.3 supports")]
    NoKey,
    /// The key belongs to another certificate.
    #[error("the key does not match the certificate")]
    NoPair,
    /// The file is gone or empty, but was not before.
    #[error("a file is missing or empty")]
    Gone,
    /// The file contains no list of revoked certificates in PEM.
    #[error("it contains no list of revoked certificates")]
    NoList,
    /// A block of PEM would be skipped.
    #[error(
        "a PEM block is damaged, indented or of an unsupported kind: write the file again, with plain certificates or lists"
    )]
    DamagedBlock,
    /// The file of the revocation lists has a certificate, which would have no effect.
    #[error("the file of the revocation lists contains a certificate: move it to the authorities")]
    CertificateAmongLists,
    /// A certificate cannot be used.
    #[error("certificate {number} {reason}")]
    Certificate {
        /// Its position in the file, from 1.
        number: usize,
        /// The reason.
        reason: &'static str,
    },
    /// A revocation list cannot be used.
    #[error("revocation list {number} {reason}")]
    List {
        /// Its position in the file, from 1.
        number: usize,
        /// The reason.
        reason: &'static str,
    },
}

impl CertError {
    pub(super) const fn from_parse_error(number: usize, error: &webpki::Error) -> Self {
        let reason = parse_error_reason(error);
        Self::Certificate { number, reason }
    }
}

/// Why the library cannot parse a certificate, as the end of a sentence.
const fn parse_error_reason(error: &webpki::Error) -> &'static str {
    match error {
        webpki::Error::UnsupportedCertVersion => {
            "is not of version 3: issue it again with an extension, such as subjectAltName"
        }
        webpki::Error::UnsupportedCriticalExtension => {
            "has an unsupported critical extension, such as certificatePolicies: issue it again without `critical`"
        }
        _ => "is damaged",
    }
}

/// All certificates and further host names that the operator provides. Each port has a clone.
#[derive(Clone, Debug, Default)]
pub struct OperatorCerts(watch::Sender<OperatorCertsState>);

#[derive(Debug, Default)]
struct OperatorCertsState {
    names: Vec<String>,
    pair: Option<Arc<CertifiedKey>>,
    /// When each certificate of the pair's chain begins and ends, since 1970.
    validities: Vec<[Duration; 2]>,
    authorities: ClientAuthorities,
    /// The version of the trusted authorities. It grows with each change.
    version: u64,
}

impl OperatorCerts {
    /// Begins without certificates. Clients reach the server by these `names` too, besides the hosts
    /// of its own addresses.
    pub fn with_host_names(names: Vec<String>) -> Self {
        let certs = Self::default();
        certs.0.send_modify(|known| known.names = names);
        certs
    }

    /// The further names of the server, such as that of a load balancer.
    pub fn host_names(&self) -> Vec<String> {
        self.0.borrow().names.clone()
    }

    /// Uses this certificate for new connections, unless the client asks for the cluster's own.
    /// Both files are PEM.
    ///
    /// # Errors
    ///
    /// The files are invalid, or do not match. The previous pair stays in use.
    pub fn set_server_cert(&self, certificate: &[u8], key: &[u8]) -> Result<(), CertError> {
        let pair = Arc::new(parse_cert_and_key(certificate, key)?);
        let validity = |(number, der): (usize, &CertificateDer<'_>)| {
            let validity = Certificate::parse(der).and_then(|parsed| parsed.validity_period());
            validity.ok_or(CertError::from_parse_error(number, &webpki::Error::BadDer))
        };
        let validities = (1..).zip(&pair.cert).map(validity);
        let validities = validities.collect::<Result<_, _>>()?;
        self.0
            .send_modify(|known| (known.pair, known.validities) = (Some(pair), validities));
        Ok(())
    }

    /// Trusts client certificates that these authorities signed, except those that are `revoked`.
    /// Both files are PEM, and may be empty. An authority counts until the operator removes it: the
    /// dates of a trust anchor are not checked (RFC 5280, 6.1.1), so its end needs no announcement.
    ///
    /// # Errors
    ///
    /// A file has a part that cannot be used. The previous files stay in use.
    pub fn trust_client_cas(&self, authorities: &[u8], revoked: &[u8]) -> Result<(), CertError> {
        let authorities = ClientAuthorities::parse(authorities, revoked)?;
        self.0.send_modify(|known| {
            known.authorities = authorities;
            known.version += 1;
        });
        Ok(())
    }

    /// When the first certificate of the server's chain expires, since 1970. None if there is no
    /// certificate.
    pub fn expires_at(&self) -> Option<Duration> {
        let known = self.0.borrow();
        known.validities.iter().map(|[_, ends]| *ends).min()
    }

    /// How long the server's chain is still valid, if a certificate is to be renewed by now: from the
    /// last quarter of its validity on, and at most 30 days before its end. With a fixed 30 days, a
    /// certificate that a tool renews every few hours or days would always cause a warning.
    pub fn time_left_if_expiring(&self) -> Option<Duration> {
        let now = clock::since_1970();
        let is_due = |[begins, ends]: &[Duration; 2]| {
            ends.saturating_sub(now) <= RENEWED_BEFORE.min(ends.saturating_sub(*begins) / 4)
        };
        let is_any_due = self.0.borrow().validities.iter().any(is_due);
        let left = self.expires_at()?.saturating_sub(now);
        is_any_due.then_some(left)
    }

    pub(super) fn server_cert(&self) -> Option<Arc<CertifiedKey>> {
        self.0.borrow().pair.clone()
    }

    pub(super) fn trust_version(&self) -> u64 {
        self.0.borrow().version
    }

    /// Notifies of each later version.
    pub(super) fn subscribe(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.0.subscribe()
    }

    /// The name in a client's certificate, or why the certificate is not valid at the time `at`.
    pub(super) fn verify_client_name(
        &self,
        chain: &[CertificateDer<'_>],
        at: Duration,
    ) -> Result<String, String> {
        let Some((leaf, others)) = chain.split_first() else {
            return Err("the client sent no certificate".to_owned());
        };
        let unreadable = |error| format!("the certificate {}", parse_error_reason(&error));
        let leaf = EndEntityCert::try_from(leaf).map_err(unreadable)?;
        let name =
            subject_name(&leaf).ok_or("the certificate has no URI, DNS name or common name")?;
        let checked = self.0.borrow().authorities.verify_client(&leaf, others, at);
        match checked {
            Ok(()) => Ok(name),
            Err(webpki::Error::CertExpired { not_after, .. }) => {
                let days = at.as_secs().saturating_sub(not_after.as_secs()) / 86_400;
                Err(format!("the certificate of {name} expired {days} days ago"))
            }
            Err(webpki::Error::CertRevoked) => Err(format!("the certificate of {name} is revoked")),
            Err(webpki::Error::UnknownIssuer) => {
                Err(format!("no configured CA signed the certificate of {name}"))
            }
            Err(webpki::Error::CertNotValidYet { .. }) => Err(format!(
                "the certificate of {name} is not valid yet: compare the clocks"
            )),
            Err(webpki::Error::RequiredEkuNotFoundContext(_)) => Err(format!(
                "the certificate of {name} is not for clients: issue it with the extended key usage clientAuth"
            )),
            Err(error) => Err(format!(
                "the certificate of {name} is not accepted: {error}"
            )),
        }
    }
}

/// Parses a certificate and its key, both PEM.
pub(super) fn parse_cert_and_key(
    certificate: &[u8],
    key: &[u8],
) -> Result<CertifiedKey, CertError> {
    let chain = pem::parse_certificates(certificate)?;
    let leaf = chain.first().ok_or(CertError::NoCertificate)?;
    EndEntityCert::try_from(leaf).map_err(|error| CertError::from_parse_error(1, &error))?;
    let key = PrivateKeyDer::from_pem_slice(pem::normalize_pem_text(key).as_bytes());
    let key = any_supported_type(&key.map_err(|_| CertError::NoKey)?);
    let pair = CertifiedKey::new(chain, key.map_err(|_| CertError::NoKey)?);
    pair.keys_match().map_err(|_| CertError::NoPair)?;
    Ok(pair)
}

/// The name in a certificate. This is the first URI, such as a SPIFFE ID, or else the first DNS
/// name, or else the common name.
fn subject_name(leaf: &EndEntityCert<'_>) -> Option<String> {
    let mut names = leaf.valid_uri_names().chain(leaf.valid_dns_names());
    let common_name = || Certificate::parse(&leaf.der())?.common_name();
    names.next().map(str::to_owned).or_else(common_name)
}
