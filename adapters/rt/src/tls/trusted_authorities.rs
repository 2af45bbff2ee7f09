//! The CAs by which programs outside the cluster are checked.

use std::path::PathBuf;
use std::{env, fs, io};

/// On Debian and Alpine, on Red Hat, on SUSE, and on macOS, where the file lacks the CAs of the keychain.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The file with the system's authorities. The variable is that of OpenSSL and Go.
pub fn system_ca_file() -> Option<PathBuf> {
    let named = env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty());
    let mut usual = SYSTEM_FILES.into_iter().map(PathBuf::from);
    // On Windows, any user may create those files.
    named
        .map(PathBuf::from)
        .or_else(|| usual.find(|path| cfg!(unix) && path.exists()))
}

/// The PEM of the CAs that are `named` by a file or by their text, or else of the system's, if it has any.
///
/// # Errors
///
/// The file can't be read.
pub fn read_trusted_authorities(named: Option<&str>) -> io::Result<Option<Vec<u8>>> {
    if let Some(text) = named.filter(|text| text.contains("-----BEGIN")) {
        return Ok(Some(text.into()));
    }
    match named.map(PathBuf::from).or_else(system_ca_file) {
        Some(file) => fs::read(file).map(Some),
        None => Ok(read_certificate_store()),
    }
}

#[cfg(windows)]
fn read_certificate_store() -> Option<Vec<u8>> {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    let stored = rustls_native_certs::load_native_certs().certs;
    let blocks = stored.iter().map(|certificate| {
        format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            BASE64_STANDARD.encode(certificate)
        )
    });
    (!stored.is_empty()).then(|| String::from_iter(blocks).into())
}

#[cfg(not(windows))]
const fn read_certificate_store() -> Option<Vec<u8>> {
    None
}
