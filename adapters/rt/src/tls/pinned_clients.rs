//! Client certificates that the shared configuration knows by their hash, as it knows API keys.
//!
//! Such a certificate is self-signed, and its dates and names prove nothing. The handshake shows that
//! the client has its private key, and the stored hash gives the user and the expiry. So everything
//! that replaces, announces or removes an API key also applies to it.

use super::cluster_authority::{IssueError, new_leaf_params, subject_alt_names};
use crate::clock;
use rustls::pki_types::CertificateDer;
use sha2::{Digest as _, Sha512_256};
use std::time::Duration;
use tenure_core::config::KeyHash;
use webpki::EndEntityCert;

/// The end of the DNS name in such a certificate. The ID of the cluster's authority precedes it.
const SUFFIX: &str = ".user.tenure.internal";

/// A new certificate of a user.
pub struct PinnedCertificate {
    /// The certificate and its private key, as PEM.
    pub pem: String,
    /// What the shared configuration stores.
    pub hash: KeyHash,
}

impl PinnedCertificate {
    /// Creates a certificate for a user of the cluster whose authority has this ID.
    ///
    /// # Errors
    ///
    /// The library cannot create the key or the certificate.
    pub fn new(user: &str, authority: &str, life: Duration) -> Result<Self, IssueError> {
        let names = subject_alt_names(&format!("{authority}{SUFFIX}"), &[])?;
        let (key, params) = new_leaf_params(user, names, clock::since_1970(), life)?;
        let certificate = params.self_signed(&key).map_err(IssueError::new)?;
        let hash = pinned_certificate_hash(certificate.der());
        Ok(Self {
            hash: hash.ok_or_else(|| IssueError::new("the ID of the authority is invalid"))?,
            pem: certificate.pem() + &key.serialize_pem(),
        })
    }
}

/// The stored form of a certificate. None if it is of another kind.
pub(super) fn pinned_certificate_hash(certificate: &CertificateDer<'_>) -> Option<KeyHash> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let authority = parsed.valid_dns_names().next()?.strip_suffix(SUFFIX)?;
    let named = u32::from_str_radix(authority.get(..8)?, 16).ok()?;
    // A certificate is public. API keys use another hash function, so no text that a client sends as
    // an API key has this hash.
    let mut hash: [u8; 32] = Sha512_256::digest(certificate).into();
    *hash.last_chunk_mut()? = named.to_be_bytes();
    Some(KeyHash(hash))
}
