//! The fields of certificates and revocation lists (RFC 5280) that `webpki` does not show.

use super::signature_algorithms;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use std::time::Duration;
use webpki::RawPublicKeyEntity;
use yasna::tags::{TAG_BMPSTRING, TAG_INTEGER, TAG_UTCTIME};
use yasna::{ASN1Result, BERReader, Tag, parse_der};

/// The identifier of a common name (X.520).
const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];

/// The DER of each element of a sequence.
fn sequence_elements(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    let each = |reader: BERReader<'_, '_>| reader.collect_sequence_of(|one| one.read_der());
    parse_der(sequence, each).ok()
}

/// The tag of an element, and its content.
fn split_tag(element: &[u8]) -> Option<(Tag, Vec<u8>)> {
    let tagged = parse_der(element, |reader| reader.read_tagged_der()).ok()?;
    Some((tagged.tag(), tagged.value().to_vec()))
}

fn element_content(element: &[u8]) -> Option<Vec<u8>> {
    split_tag(element).map(|(_, content)| content)
}

/// A certificate or a revocation list, with its signature.
#[derive(Debug)]
pub(super) struct SignedDer {
    body: Vec<u8>,
    algorithm: Vec<u8>,
    signature: Vec<u8>,
}

impl SignedDer {
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let [body, algorithm, signature] = sequence_elements(der)?.try_into().ok()?;
        let (signature, _) = parse_der(&signature, |reader| reader.read_bitvec_bytes()).ok()?;
        Some(Self {
            body,
            algorithm: element_content(&algorithm)?,
            signature,
        })
    }

    pub(super) fn is_signed_by(&self, key: &SubjectPublicKeyInfoDer<'_>) -> bool {
        let Ok(key) = RawPublicKeyEntity::try_from(key) else {
            return false;
        };
        let all = signature_algorithms().all.iter();
        all.filter(|one| *one.signature_alg_id() == *self.algorithm)
            .any(|one| {
                key.verify_signature(*one, &self.body, &self.signature)
                    .is_ok()
            })
    }

    /// Whether this revocation list is of version 1, which states no version.
    pub(super) fn is_v1_revocation_list(&self) -> bool {
        let first = sequence_elements(&self.body).and_then(|fields| split_tag(fields.first()?));
        first.is_some_and(|(tag, _)| tag != TAG_INTEGER)
    }
}

/// A certificate of any version. Nothing in it is verified.
pub(super) struct Certificate {
    signed: SignedDer,
    serial: Vec<u8>,
    issuer: Vec<u8>,
    validity: Vec<u8>,
    subject: Vec<u8>,
    key: SubjectPublicKeyInfoDer<'static>,
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let signed = SignedDer::parse(der)?;
        let fields = sequence_elements(&signed.body)?;
        let has_version = split_tag(fields.first()?)?.0 == Tag::context(0);
        let [serial, _, issuer, validity, subject, key, ..] = &fields[usize::from(has_version)..]
        else {
            return None;
        };
        Some(Self {
            serial: element_content(serial)?,
            issuer: element_content(issuer)?,
            validity: validity.clone(),
            subject: subject.clone(),
            key: key.clone().into(),
            signed,
        })
    }

    /// The serial number, in the form that `webpki` uses.
    pub(super) fn serial(&self) -> &[u8] {
        &self.serial
    }

    /// The name of the issuer, in the form that `webpki` uses.
    pub(super) fn issuer(&self) -> &[u8] {
        &self.issuer
    }

    pub(super) const fn public_key(&self) -> &SubjectPublicKeyInfoDer<'static> {
        &self.key
    }

    /// Whether its subject is this name of an issuer.
    pub(super) fn has_subject_name(&self, name: &[u8]) -> bool {
        element_content(&self.subject).is_some_and(|subject| subject == name)
    }

    /// Whether the owner of this certificate signed something that names this issuer.
    pub(super) fn has_signed(&self, issuer: &[u8], signed: &SignedDer) -> bool {
        self.has_subject_name(issuer) && signed.is_signed_by(&self.key)
    }

    pub(super) fn has_issued(&self, other: &Self) -> bool {
        self.has_signed(&other.issuer, &other.signed)
    }

    /// When the certificate begins and ends, since 1970.
    pub(super) fn validity_period(&self) -> Option<[Duration; 2]> {
        let both = parse_der(&self.validity, |reader| {
            reader.collect_sequence_of(parse_time)
        });
        both.ok()?.try_into().ok()
    }

    /// The last common name of the subject: directories list the names from the root on.
    pub(super) fn common_name(&self) -> Option<String> {
        let attribute = |reader: BERReader<'_, '_>| {
            reader
                .read_sequence(|pair| Ok((pair.next().read_oid()?, pair.next().read_tagged_der()?)))
        };
        let sets = parse_der(&self.subject, |reader| {
            reader.collect_sequence_of(|set| set.collect_set_of(attribute))
        });
        let mut attributes = sets.ok()?.into_iter().flatten();
        let (_, name) = attributes.rfind(|(id, _)| *id.components() == COMMON_NAME)?;
        let name = match name.tag() {
            TAG_BMPSTRING => from_utf16(name.value()),
            _ => String::from_utf8(name.value().to_vec()).ok(),
        };
        name.filter(|name| !name.is_empty())
    }
}

/// The text of a `BMPString`. Read as UTF-8, its bytes could spell another name.
fn from_utf16(bytes: &[u8]) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else {
        return None;
    };
    let units = units.iter().copied().map(u16::from_be_bytes);
    char::decode_utf16(units).map(Result::ok).collect()
}

fn parse_time(reader: BERReader<'_, '_>) -> ASN1Result<Duration> {
    let time = match reader.lookahead_tag()? {
        TAG_UTCTIME => *reader.read_utctime()?.datetime(),
        _ => *reader.read_generalized_time()?.datetime(),
    };
    let seconds = u64::try_from(time.unix_timestamp()).unwrap_or_default();
    Ok(Duration::from_secs(seconds))
}
