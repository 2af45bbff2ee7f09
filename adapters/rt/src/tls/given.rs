//! Certificates that an operator provides: one for the server that browsers and other programs
//! trust, and authorities for client certificates. They can change while connections are open.

use super::algorithms;
use crate::clock;
use crate::sync::watch;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use std::time::Duration;
use webpki::{
    CertRevocationList, EndEntityCert, KeyUsage, OwnedCertRevocationList, RevocationOptionsBuilder,
    UnknownStatusPolicy, anchor_from_trusted_cert,
};

/// How long before its end a certificate is to be renewed at the latest.
const RENEWED_BEFORE: Duration = Duration::from_hours(30 * 24);

/// Why a file cannot be used.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum GivenError {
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
}

/// All certificates and further host names that the operator provides. Each port has a clone.
#[derive(Clone, Debug, Default)]
pub struct Given(watch::Sender<GivenCertificates>);

#[derive(Debug, Default)]
struct GivenCertificates {
    names: Vec<String>,
    pair: Option<Arc<CertifiedKey>>,
    authorities: Vec<CertificateDer<'static>>,
    revoked: Vec<CertRevocationList<'static>>,
    /// The version of the trusted authorities. It grows with each change.
    version: u64,
}

impl Given {
    /// Begins without certificates. Clients reach the server by these `names` too, besides the hosts
    /// of its own addresses.
    pub fn with_names(names: Vec<String>) -> Self {
        let given = Self::default();
        given.0.send_modify(|known| known.names = names);
        given
    }

    /// The further names of the server, such as that of a load balancer.
    pub fn names(&self) -> Vec<String> {
        self.0.borrow().names.clone()
    }

    /// Uses this certificate for new connections, unless the client asks for the cluster's own.
    /// Both files are PEM.
    ///
    /// # Errors
    ///
    /// The files are invalid, or do not match. The previous pair stays in use.
    pub fn serve(&self, certificate: &[u8], key: &[u8]) -> Result<(), GivenError> {
        let pair = Arc::new(pair(certificate, key)?);
        self.0.send_modify(|known| known.pair = Some(pair));
        Ok(())
    }

    /// Trusts client certificates that these authorities signed, except those that are `revoked`.
    /// Both files are PEM, and may be empty. An authority counts until the operator removes it: the
    /// dates of a trust anchor are not checked (RFC 5280, 6.1.1), so its end needs no announcement.
    ///
    /// # Errors
    ///
    /// A file is not empty, but contains nothing valid. The previous files stay in use.
    pub fn believe(&self, authorities: &[u8], revoked: &[u8]) -> Result<(), GivenError> {
        let authorities = match authorities {
            [] => Vec::new(),
            some => certificates(some)?,
        };
        let lists = CertificateRevocationListDer::pem_slice_iter(revoked)
            .map(|list| Some(OwnedCertRevocationList::from_der(&list.ok()?).ok()?.into()));
        let lists: Vec<_> = lists.collect::<Option<_>>().ok_or(GivenError::NoList)?;
        if lists.is_empty() && !revoked.is_empty() {
            return Err(GivenError::NoList);
        }
        self.0.send_modify(|known| {
            (known.authorities, known.revoked) = (authorities, lists);
            known.version += 1;
        });
        Ok(())
    }

    /// When the server's certificate expires, since 1970. None if there is no certificate.
    pub fn ends(&self) -> Option<Duration> {
        match self.checked_at(Duration::from_secs(u64::MAX >> 1))? {
            webpki::Error::CertExpired { not_after, .. } => {
                Some(Duration::from_secs(not_after.as_secs()))
            }
            _ => None,
        }
    }

    /// How long the server's certificate is still valid, if it is to be renewed by now: from the last
    /// quarter of its validity on, and at most 30 days before its end. With a fixed 30 days, a
    /// certificate that a tool renews every few hours or days would always cause a warning.
    pub fn ends_soon(&self) -> Option<Duration> {
        let ends = self.ends()?;
        let begins = match self.checked_at(Duration::ZERO)? {
            webpki::Error::CertNotValidYet { not_before, .. } => {
                Duration::from_secs(not_before.as_secs())
            }
            _ => Duration::ZERO,
        };
        let left = ends.saturating_sub(clock::since_1970());
        let soon = RENEWED_BEFORE.min(ends.saturating_sub(begins) / 4);
        (left <= soon).then_some(left)
    }

    /// The error of a check of the server's certificate at this time. The library reports a date of a
    /// certificate only if that is why the certificate is not valid.
    fn checked_at(&self, time: Duration) -> Option<webpki::Error> {
        let pair = self.pair()?;
        let leaf = EndEntityCert::try_from(pair.cert.first()?).ok()?;
        let time = UnixTime::since_unix_epoch(time);
        let algorithms = algorithms().all;
        let usage = KeyUsage::server_auth();
        let checked = leaf.verify_for_usage(algorithms, &[], &[], time, usage, None, None);
        checked.err()
    }

    pub(super) fn pair(&self) -> Option<Arc<CertifiedKey>> {
        self.0.borrow().pair.clone()
    }

    pub(super) fn version(&self) -> u64 {
        self.0.borrow().version
    }

    /// Notifies of each later version.
    pub(super) fn versions(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.0.subscribe()
    }

    /// The name in a client's certificate, or why the certificate is not valid at the time `at`.
    pub(super) fn name(
        &self,
        chain: &[CertificateDer<'_>],
        at: Duration,
    ) -> Result<String, String> {
        let Some((leaf, others)) = chain.split_first() else {
            return Err("the client sent no certificate".to_owned());
        };
        let unread = || "the certificate can't be read".to_owned();
        let leaf = EndEntityCert::try_from(leaf).map_err(|_| unread())?;
        let name = name_in(&leaf).ok_or_else(unread)?;
        let checked = self.0.borrow().check(&leaf, others, at);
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
            Err(error) => Err(format!(
                "the certificate of {name} is not accepted: {error}"
            )),
        }
    }
}

impl GivenCertificates {
    fn check(
        &self,
        leaf: &EndEntityCert<'_>,
        others: &[CertificateDer<'_>],
        at: Duration,
    ) -> Result<(), webpki::Error> {
        let anchors = self.authorities.iter().map(anchor_from_trusted_cert);
        let anchors: Vec<_> = anchors.collect::<Result<_, _>>()?;
        let lists: Vec<&CertRevocationList<'_>> = self.revoked.iter().collect();
        // An authority without a list revokes nothing.
        let revocation = RevocationOptionsBuilder::new(&lists).ok();
        let revocation =
            revocation.map(|it| it.with_status_policy(UnknownStatusPolicy::Allow).build());
        let at = UnixTime::since_unix_epoch(at);
        let algorithms = algorithms().all;
        let usage = KeyUsage::client_auth();
        leaf.verify_for_usage(algorithms, &anchors, others, at, usage, revocation, None)
            .map(drop)
    }
}

/// Parses a certificate and its key, both PEM.
pub(super) fn pair(certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, GivenError> {
    let chain = certificates(certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| GivenError::NoKey)?;
    let key = any_supported_type(&key).map_err(|_| GivenError::NoKey)?;
    let pair = CertifiedKey::new(chain, key);
    pair.keys_match().map_err(|_| GivenError::NoPair)?;
    Ok(pair)
}

pub(super) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, GivenError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let some = all.ok().filter(|all| !all.is_empty());
    some.ok_or(GivenError::NoCertificate)
}

/// The name in a certificate. This is the first URI, such as a SPIFFE ID, or else the first DNS
/// name, or else the common name.
fn name_in(leaf: &EndEntityCert<'_>) -> Option<String> {
    let mut names = leaf.valid_uri_names().chain(leaf.valid_dns_names());
    let name = names.next().or_else(|| common_name(leaf.subject()));
    name.map(str::to_owned)
}

/// Finds the text after the identifier of a common name (X.520, 2.5.4.3) in the DER of a subject.
fn common_name(subject: &[u8]) -> Option<&str> {
    const ID: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];
    // Directories list the names from the root on, so the last one is that of the owner.
    let at = subject.windows(ID.len()).rposition(|window| window == ID)?;
    let [_, length, text @ ..] = subject.get(at + ID.len()..)? else {
        return None;
    };
    // Longer texts have a length of several bytes, but a common name has at most 64 characters (RFC
    // 5280).
    let length = usize::from(*length);
    let text = text.get(..length).filter(|_| length < 0x80)?;
    std::str::from_utf8(text)
        .ok()
        .filter(|text| !text.is_empty())
}
