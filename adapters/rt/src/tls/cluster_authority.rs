//! The certificate authority of a cluster.
//!
//! Every server derives the same one from the token key. So operators handle no certificates, and
//! peers recognize a server that has the key without any configuration. Signatures are random, so
//! the certificate of the authority differs from server to server. Its ID is therefore the hash of
//! its public key.

use super::cluster_cert_verifier::CertificateRole;
use super::pem::parse_certificates;
use crate::sync::watch;
use crate::{clock, lock};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SanType,
};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use sha2::{Digest as _, Sha256};
use std::fmt::{self, Debug, Display, Formatter};
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::token::from_hex;
use tenure_core::node::{SecondKeyRole, Secrets};
use time::OffsetDateTime;

/// The validity of a certificate. Browsers refuse certificates that are valid for more than a few
/// months.
const LIFE: Duration = Duration::from_hours(60 * 24);
/// Certificates are valid from a day ago, because clocks differ.
const EARLIER: Duration = Duration::from_hours(24);
/// The bytes before the 32 bytes of a private key on the curve P-256 in PKCS #8 (RFC 5208, RFC
/// 5915), without the public key.
const PKCS8_HEAD: [u8; 35] = [
    0x30, 0x41, 0x02, 0x01, 0x00, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01,
    0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x04, 0x27, 0x30, 0x25, 0x02, 0x01,
    0x01, 0x04, 0x20,
];

/// A certificate could not be created.
#[derive(Debug, thiserror::Error)]
#[error("a certificate can't be made: {0}")]
pub struct IssueError(String);

impl IssueError {
    pub(super) fn new(error: impl Display) -> Self {
        Self(error.to_string())
    }
}

/// The ID of an authority: the first half of the SHA-256 of its public key. It is not secret. A
/// client that has it can recognize the cluster's servers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct AuthorityId([u8; 16]);

impl AuthorityId {
    /// The first CA of a cluster among the certificates of a PEM file.
    pub fn find_in(pem: &[u8]) -> Option<Self> {
        parse_certificates(pem)
            .ok()?
            .iter()
            .find_map(|certificate| Self::of_certificate(certificate))
    }

    /// `None` unless this is the certificate of a cluster's CA.
    pub(super) fn of_certificate(der: &[u8]) -> Option<Self> {
        let certificate = super::x509::Certificate::parse(der)?;
        let id = Self::from_public_key(certificate.public_key());
        (certificate.common_name()? == id.common_name()).then_some(id)
    }

    fn common_name(self) -> String {
        format!("Tenure {self}")
    }

    /// The ID for this public key, as a certificate contains it.
    pub(super) fn from_public_key(public_key: &[u8]) -> Self {
        let hash: [u8; 32] = Sha256::digest(public_key).into();
        Self(std::array::from_fn(|index| hash[index]))
    }
}

impl Display for AuthorityId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for AuthorityId {
    type Err = ();

    /// Parses 32 hex digits.
    fn from_str(digits: &str) -> Result<Self, ()> {
        from_hex(digits).map(Self).ok_or(())
    }
}

/// The certificate authority of a cluster. During a rotation of the token key there is a second one,
/// which is accepted and does not sign.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The certificates that follow each one that it signs, up to the authority that clients know:
    /// its own, and after the swap that of the old authority, which signed its own. OpenSSL would
    /// stop at a self-signed certificate that it does not know.
    chain: Vec<CertificateDer<'static>>,
    /// Its self-signed certificate as PEM.
    pem: String,
    /// The same of the authority `oldest`.
    oldest_pem: String,
    id: AuthorityId,
    other: Option<AuthorityId>,
    /// The authority that all servers can prove between two steps: the old one after the swap,
    /// otherwise the one that signs.
    oldest: AuthorityId,
}

impl Debug for Authority {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut tuple = f.debug_tuple("Authority");
        tuple.field(&self.id).field(&self.other).finish()
    }
}

/// The key of one authority, with the certificate that it signed for itself.
struct AuthorityKey {
    key: KeyPair,
    params: CertificateParams,
    certificate: rcgen::Certificate,
    id: AuthorityId,
}

impl AuthorityKey {
    fn from_secrets(secrets: &Secrets) -> Result<Self, IssueError> {
        let key =
            (0..=u8::MAX).find_map(|round| key_pair_from_bytes(&secrets.authority_key(round)));
        let key =
            key.ok_or_else(|| IssueError::new("no private key can be derived from the token key"))?;
        let id = AuthorityId::from_public_key(&key.subject_public_key_info());
        let mut params = CertificateParams::default();
        // During a rotation the old authority signs the certificate of the new one.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        // The name contains the hash. So a client that knows another cluster reports "unknown
        // authority" instead of "wrong signature".
        params.distinguished_name = distinguished_name(&id.common_name());
        params.not_before = rcgen::date_time_ymd(1970, 1, 1);
        params.not_after = rcgen::date_time_ymd(2099, 12, 31);
        params.use_authority_key_identifier_extension = true;
        let certificate = params.self_signed(&key).map_err(IssueError::new)?;
        Ok(Self {
            key,
            params,
            certificate,
            id,
        })
    }
}

impl Authority {
    fn from_secrets(secrets: &Secrets) -> Result<Self, IssueError> {
        let first = AuthorityKey::from_secrets(secrets)?;
        let other = secrets.per_key().nth(1);
        let other = other.as_ref().map(AuthorityKey::from_secrets).transpose()?;
        let other_id = other.as_ref().map(|other| other.id);
        // Only the old authority signs the new one. A certificate for the old one would let an owner
        // of the old key authenticate to servers and clients that know only the new one, until that
        // certificate expires.
        let old = other.filter(|_| secrets.second_key_role() == Some(SecondKeyRole::Old));
        let known = old.as_ref().unwrap_or(&first);
        let oldest = known.id;
        let oldest_pem = known.certificate.pem();
        let pem = first.certificate.pem();
        let chain = match old {
            None => vec![first.certificate.der().clone()],
            Some(old) => {
                let issuer = Issuer::new(old.params, old.key);
                let signed = first.params.signed_by(&first.key, &issuer);
                let signed = signed.map_err(IssueError::new)?;
                vec![signed.der().clone(), old.certificate.der().clone()]
            }
        };
        Ok(Self {
            issuer: Issuer::new(first.params, first.key),
            chain,
            pem,
            oldest_pem,
            id: first.id,
            other: other_id,
            oldest,
        })
    }

    /// Creates a certificate for this role, with its key, `now` after 1970. `hosts` are further
    /// names and addresses of a server that browsers and other clients may use.
    fn issue_certificate(
        &self,
        role: CertificateRole,
        hosts: &[String],
        now: Duration,
    ) -> Result<CertifiedKey, IssueError> {
        let (key, mut params) = new_leaf_params(
            role.host_name(),
            subject_alt_names(role.host_name(), hosts)?,
            now,
            LIFE,
        )?;
        if role == CertificateRole::Server {
            let usages = &mut params.extended_key_usages;
            usages.insert(0, ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.use_authority_key_identifier_extension = true;
        let signed = params.signed_by(&key, &self.issuer);
        let signed = signed.map_err(IssueError::new)?;
        let private = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let signer = any_supported_type(&private).map_err(IssueError::new)?;
        let chain = std::iter::once(signed.der().clone()).chain(self.chain.iter().cloned());
        Ok(CertifiedKey::new(chain.collect(), signer))
    }
}

/// A new key, and the fields of a client certificate for it that is made `now` after 1970.
pub(super) fn new_leaf_params(
    common_name: &str,
    alternatives: Vec<SanType>,
    now: Duration,
    life: Duration,
) -> Result<(KeyPair, CertificateParams), IssueError> {
    let date = |since_1970: Duration| {
        let seconds = i64::try_from(since_1970.as_secs()).unwrap_or(i64::MAX);
        OffsetDateTime::from_unix_timestamp(seconds).map_err(IssueError::new)
    };
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(IssueError::new)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = distinguished_name(common_name);
    params.subject_alt_names = alternatives;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params.not_before = date(now.saturating_sub(EARLIER))?;
    params.not_after = date(now.saturating_add(life))?;
    Ok((key, params))
}

fn distinguished_name(common: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "Tenure");
    name.push(DnType::CommonName, common);
    name
}

/// The private key with these bytes, if they are a valid one.
fn key_pair_from_bytes(bytes: &[u8; 32]) -> Option<KeyPair> {
    let der = [&PKCS8_HEAD[..], bytes].concat();
    let der = PrivatePkcs8KeyDer::from(der);
    KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ECDSA_P256_SHA256).ok()
}

pub(super) fn subject_alt_names(first: &str, hosts: &[String]) -> Result<Vec<SanType>, IssueError> {
    let one = |host: &str| {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        match host.parse::<IpAddr>() {
            Ok(address) => Ok(SanType::IpAddress(address)),
            Err(_) => host
                .try_into()
                .map(SanType::DnsName)
                .map_err(IssueError::new),
        }
    };
    let mut names = vec![one(first)?];
    for host in hosts {
        let host = one(host)?;
        if !names.contains(&host) {
            names.push(host);
        }
    }
    Ok(names)
}

/// The authorities of the cluster that this process belongs to. They change when the token key is
/// rotated. All clones share the change.
#[derive(Clone, Debug)]
pub struct Authorities(watch::Sender<VersionedAuthority>);

/// The authority in use, and how often it was replaced.
type VersionedAuthority = (Arc<Authority>, u64);

impl Authorities {
    /// The authorities of the cluster with these secrets.
    ///
    /// # Errors
    ///
    /// The library cannot create the key or the certificate.
    pub fn from_secrets(secrets: &Secrets) -> Result<Self, IssueError> {
        let first = Arc::new(Authority::from_secrets(secrets)?);
        Ok(Self(watch::Sender::new((first, 0))))
    }

    /// Uses the authorities of these secrets for new connections. Open connections stay open.
    ///
    /// # Errors
    ///
    /// The library cannot create the key or the certificate. Then the previous ones stay in use.
    pub fn replace(&self, secrets: &Secrets) -> Result<(), IssueError> {
        let next = Arc::new(Authority::from_secrets(secrets)?);
        self.0.send_modify(|now| *now = (next, now.1 + 1));
        Ok(())
    }

    /// The ID of the authority that signs.
    pub fn signing_id(&self) -> AuthorityId {
        self.current().0.id
    }

    /// The ID by which a client recognizes all servers during a rotation, those that have taken the
    /// last step and those that have not.
    pub fn oldest_id(&self) -> AuthorityId {
        self.current().0.oldest
    }

    /// The certificate of the authority that signs as PEM, for clients that need a file.
    pub fn pem(&self) -> String {
        self.current().0.pem.clone()
    }

    /// The certificate of the authority [`Authorities::oldest_id`] as PEM.
    pub fn oldest_pem(&self) -> String {
        self.current().0.oldest_pem.clone()
    }

    /// The IDs of all authorities.
    pub fn ids(&self) -> Vec<AuthorityId> {
        let (now, _) = self.current();
        std::iter::once(now.id).chain(now.other).collect()
    }

    /// How often the authorities were replaced.
    pub(super) fn version(&self) -> u64 {
        self.current().1
    }

    /// Reports each later version.
    pub(super) fn subscribe(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.0.subscribe()
    }

    fn current(&self) -> VersionedAuthority {
        self.0.borrow().clone()
    }
}

/// A certificate with its key. It is renewed before it expires, and is never stored in a file.
#[derive(Debug)]
pub(super) struct RenewingCertificate {
    pub(super) authorities: Authorities,
    role: CertificateRole,
    hosts: Vec<String>,
    newest: Mutex<IssuedCertificate>,
}

#[derive(Debug)]
struct IssuedCertificate {
    issued_at: Duration,
    /// The version of the authorities that issued it.
    ca_version: u64,
    pair: Arc<CertifiedKey>,
}

impl RenewingCertificate {
    pub(super) fn new(
        authorities: Authorities,
        role: CertificateRole,
        hosts: Vec<String>,
    ) -> Result<Self, IssueError> {
        let made = clock::since_1970();
        let (authority, by) = authorities.current();
        let first = IssuedCertificate {
            issued_at: made,
            ca_version: by,
            pair: Arc::new(authority.issue_certificate(role, &hosts, made)?),
        };
        Ok(Self {
            newest: Mutex::new(first),
            authorities,
            role,
            hosts,
        })
    }

    pub(super) fn current(&self) -> Arc<CertifiedKey> {
        self.get_or_renew_at(clock::since_1970())
    }

    /// The certificate for this time since 1970.
    pub(super) fn get_or_renew_at(&self, made: Duration) -> Arc<CertifiedKey> {
        let mut newest = lock(&self.newest);
        let (authority, by) = self.authorities.current();
        // The difference also matters if the clock was set back.
        if made.abs_diff(newest.issued_at) > EARLIER || by != newest.ca_version {
            match authority.issue_certificate(self.role, &self.hosts, made) {
                Ok(pair) => {
                    let pair = Arc::new(pair);
                    *newest = IssuedCertificate {
                        issued_at: made,
                        ca_version: by,
                        pair,
                    };
                }
                Err(error) => tracing::error!(%error, "the previous certificate stays in use"),
            }
        }
        Arc::clone(&newest.pair)
    }
}
