//! Reads all certificates and revocation lists of a PEM file, or refuses the file.
//!
//! The library skips each block that does not begin at the start of a line, and each one with an
//! unknown label. So the blocks that it finds are compared with the labels in the file.

use super::CertError;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};

pub(super) fn parse_certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertError> {
    parse_blocks(file, "CERTIFICATE--")
}

pub(super) fn parse_revocation_lists(
    file: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, CertError> {
    parse_blocks(file, "CRL--")
}

/// The text of a file that `cat` may have joined from others: it keeps their byte order marks, and
/// adds no line end between them.
pub(super) fn normalize_pem_text(file: &[u8]) -> String {
    let text = String::from_utf8_lossy(file).replace('\u{feff}', "");
    text.replace("----------BEGIN ", "-----\n-----BEGIN ")
}

/// The blocks whose first and last lines have `label_end`.
fn parse_blocks<T: PemObject>(file: &[u8], label_end: &str) -> Result<Vec<T>, CertError> {
    let text = normalize_pem_text(file);
    let found: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    let labels = text.matches(label_end).count();
    let all = found.ok().filter(|found| 2 * found.len() == labels);
    all.ok_or(CertError::DamagedBlock)
}
