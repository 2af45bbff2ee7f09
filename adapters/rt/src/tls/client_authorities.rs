//! The authorities of client certificates, and the certificates that they have revoked.
//!
//! A certificate is revoked if any list of its issuer names it. `webpki` cannot check that: it uses
//! the first list with the issuer's name, whichever key signed it, and checks no trust anchor.

use super::x509::{Certificate, SignedDer};
use super::{CertError, pem, signature_algorithms};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use std::time::Duration;
use webpki::{
    Cert, CertRevocationList, EndEntityCert, Error, KeyUsage, OwnedCertRevocationList,
    VerifiedPath, anchor_from_trusted_cert, spki_for_anchor,
};

type PublicKey = SubjectPublicKeyInfoDer<'static>;

#[derive(Debug, Default)]
pub(super) struct ClientAuthorities {
    anchors: Vec<TrustAnchor<'static>>,
    /// The keys of the anchors that are revoked, or that a revoked one has issued.
    revoked_keys: Vec<PublicKey>,
    lists: Vec<RevocationList>,
}

#[derive(Debug)]
struct RevocationList {
    list: CertRevocationList<'static>,
    signed: SignedDer,
    /// The key of the anchor that signed it. Without one, it counts for every issuer of its name.
    signer: Option<PublicKey>,
}

impl RevocationList {
    /// Parses the list with this `number` in its file.
    fn parse(der: &[u8], number: usize, anchors: &[Certificate]) -> Result<Self, CertError> {
        let refused = |reason| CertError::List { number, reason };
        let signed = SignedDer::parse(der).ok_or(refused("is damaged"))?;
        if signed.is_v1_revocation_list() {
            let reason =
                "has version 1: make one of version 2, with OpenSSL by setting `crlnumber`";
            return Err(refused(reason));
        }
        let list = OwnedCertRevocationList::from_der(der).map_err(|error| match error {
            Error::UnsupportedDeltaCrl => refused("is a delta list: use a complete one"),
            Error::UnsupportedIndirectCrl => refused("is indirect: use one of each issuer"),
            Error::UnsupportedCriticalExtension => refused("has an unsupported critical extension"),
            _ => refused("does not follow RFC 5280, or covers only some reasons"),
        })?;
        let list = CertRevocationList::from(list);
        let mut anchors = anchors.iter();
        let signer = anchors.find(|anchor| anchor.has_signed(list.issuer(), &signed));
        let signer = signer.map(|anchor| anchor.public_key().clone());
        Ok(Self {
            list,
            signed,
            signer,
        })
    }

    fn has_serial(&self, serial: &[u8]) -> bool {
        !matches!(self.list.find_serial(serial), Ok(None))
    }

    /// Whether it is a list of the authority with this name and one of these keys. Some tools encode
    /// the name in a list otherwise than in the certificates: then the signature decides.
    fn is_issued_by(&self, name: &[u8], keys: &[&PublicKey]) -> bool {
        match self.list.issuer() == name {
            true => self.signer.as_ref().is_none_or(|key| keys.contains(&key)),
            false => keys.iter().any(|key| self.signed.is_signed_by(key)),
        }
    }
}

impl ClientAuthorities {
    /// Parses two PEM files, which may be empty. Lists count in both.
    pub(super) fn parse(authorities: &[u8], revoked: &[u8]) -> Result<Self, CertError> {
        let certificates = pem::parse_certificates(authorities)?;
        let lists = pem::parse_revocation_lists(revoked)?;
        if certificates.is_empty() && !authorities.is_empty() {
            return Err(CertError::NoCertificate);
        }
        if lists.is_empty() && !revoked.is_empty() {
            return Err(CertError::NoList);
        }
        if !pem::parse_certificates(revoked)?.is_empty() {
            return Err(CertError::CertificateAmongLists);
        }
        let mut anchors = Vec::new();
        let mut parsed = Vec::new();
        for (number, der) in (1..).zip(&certificates) {
            let refused = |error| CertError::from_parse_error(number, &error);
            anchors.push(anchor_from_trusted_cert(der).map_err(refused)?.to_owned());
            parsed.push(Certificate::parse(der).ok_or_else(|| refused(Error::BadDer))?);
        }
        let lists = (1..).zip(
            lists
                .into_iter()
                .chain(pem::parse_revocation_lists(authorities)?),
        );
        let lists = lists.map(|(number, der)| RevocationList::parse(&der, number, &parsed));
        let lists = lists.collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            anchors,
            revoked_keys: revoked_anchor_keys(&parsed, &lists),
            lists,
        })
    }

    /// Checks the certificate of a client, which also sent `others`, at the time `at`.
    pub(super) fn verify_client(
        &self,
        leaf: &EndEntityCert<'_>,
        others: &[CertificateDer<'_>],
        at: Duration,
    ) -> Result<(), Error> {
        let at = UnixTime::since_unix_epoch(at);
        let usage = KeyUsage::client_auth();
        let algorithms = signature_algorithms().all;
        let anchors = &self.anchors;
        let unrevoked = |path: &VerifiedPath<'_>| self.check_revocation(path);
        leaf.verify_for_usage(
            algorithms,
            anchors,
            others,
            at,
            usage,
            None,
            Some(&unrevoked),
        )
        .map(drop)
    }

    fn check_revocation(&self, path: &VerifiedPath<'_>) -> Result<(), Error> {
        let leaf: &Cert<'_> = path.end_entity();
        let mut issuer_key = spki_for_anchor(path.anchor());
        for one in path.intermediate_certificates().rev().chain([leaf]) {
            let mut lists = self
                .lists
                .iter()
                .filter(|list| list.has_serial(one.serial()));
            if self.revoked_keys.contains(&issuer_key)
                || lists.any(|list| list.is_issued_by(one.issuer(), &[&issuer_key]))
            {
                return Err(Error::CertRevoked);
            }
            issuer_key = one.subject_public_key_info();
        }
        Ok(())
    }
}

fn revoked_anchor_keys(anchors: &[Certificate], lists: &[RevocationList]) -> Vec<PublicKey> {
    let is_listed = |anchor: &&Certificate| {
        let mut lists = lists.iter().filter(|list| list.has_serial(anchor.serial()));
        lists.any(|list| {
            let keys = issuer_keys(anchor, anchors);
            // A root has no issuer. Its serial number may also be that of a certificate that it signed.
            !keys.contains(&anchor.public_key()) && list.is_issued_by(anchor.issuer(), &keys)
        })
    };
    let (mut revoked, mut others): (Vec<_>, Vec<_>) = anchors.iter().partition(is_listed);
    let mut keys = Vec::new();
    while let Some(issuer) = revoked.pop() {
        revoked.extend(others.extract_if(.., |other| {
            issuer_keys(other, anchors).contains(&issuer.public_key())
        }));
        keys.push(issuer.public_key().clone());
    }
    keys
}

/// The keys of the anchors that may have issued `anchor`. Its signature need not be one that can be
/// verified, since no client's chain depends on it. Then each anchor with the issuer's name counts.
fn issuer_keys<'a>(anchor: &Certificate, anchors: &'a [Certificate]) -> Vec<&'a PublicKey> {
    let named = anchors
        .iter()
        .filter(|other| other.has_subject_name(anchor.issuer()));
    let (proved, others): (Vec<_>, Vec<_>) = named.partition(|other| other.has_issued(anchor));
    let issuers = if proved.is_empty() { others } else { proved };
    issuers.into_iter().map(Certificate::public_key).collect()
}
