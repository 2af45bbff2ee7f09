//! Connections to programs outside the cluster. Their certificates are checked as a browser does:
//! by their chain, their dates and the name of the host.

use super::pem::parse_certificates;
use super::{CertError, Connector, crypto_provider};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore, version};
use std::sync::Arc;

/// Why no connection to a host can be made.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum ExternalTlsError {
    /// No certificate can name the host.
    #[error("no certificate can name this host")]
    Host,
    /// The file of the authorities is invalid.
    #[error(transparent)]
    Authorities(#[from] CertError),
}

impl Connector {
    /// Connects to a program whose certificate names `host`, and was signed by one of the
    /// `authorities`, which are PEM. The client shows no certificate.
    ///
    /// # Errors
    ///
    /// See [`ExternalTlsError`].
    pub fn for_external_host(host: &str, authorities: &[u8]) -> Result<Self, ExternalTlsError> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|_| ExternalTlsError::Host)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(parse_certificates(authorities)?);
        if roots.is_empty() {
            return Err(CertError::NoCertificate.into());
        }
        let config = ClientConfig::builder_with_provider(Arc::clone(crypto_provider()))
            .with_protocol_versions(&[&version::TLS13, &version::TLS12])
            .expect("the algorithms are those of both versions")
            .with_root_certificates(roots);
        Ok(Self {
            host: Some(name),
            ..Self::from_config(config.with_no_client_auth())
        })
    }
}

/// Whether a handshake has failed because the server presents the certificate of a CA.
pub fn is_ca_as_server_error(error: &std::io::Error) -> bool {
    // The TLS library gives this cause no type that could be matched.
    error.to_string().contains("CaUsedAsEndEntity")
}
