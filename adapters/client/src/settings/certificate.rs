//! A client certificate, which identifies a user in place of an API key.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::{fmt, fs, io};
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{AuthorityId, Connector, read_trusted_authorities};

const NO_AUTHORITY: &str =
    "the cluster's CA is unknown: append its ca.crt to the certificate, or add it to TENURE_CA";

/// Where a certificate is read.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct CertificateFiles {
    pub(super) certificate: PathBuf,
    /// `None` if the key is in the file of the certificate.
    pub(super) key: Option<PathBuf>,
    /// The value of `TENURE_CA`.
    pub(super) authorities: Option<String>,
}

impl CertificateFiles {
    pub(crate) fn read(&self) -> io::Result<ClientCertificate> {
        let about = |file: &PathBuf, error: io::Error| {
            io::Error::new(error.kind(), format!("{}: {error}", file.display()))
        };
        let read = |file| fs::read_to_string(file).map_err(|error| about(file, error));
        let pem = read(&self.certificate)?;
        let certificate = ClientCertificate {
            key: self.key.as_ref().map_or_else(|| Ok(pem.clone()), read)?,
            authority: self
                .find_authority(&pem)?
                .map(|authority| authority.to_string()),
            pem,
            files: self.clone(),
        };
        certificate
            .connector()
            .map_err(|error| about(&self.certificate, error))?;
        Ok(certificate)
    }

    fn find_authority(&self, pem: &str) -> io::Result<Option<AuthorityId>> {
        let own = AuthorityId::find_in(pem.as_bytes());
        if own.is_some() || self.authorities.is_none() {
            return Ok(own);
        }
        let named = read_trusted_authorities(self.authorities.as_deref());
        let named =
            named.map_err(|error| io::Error::new(error.kind(), format!("TENURE_CA: {error}")))?;
        Ok(named.and_then(|text| AuthorityId::find_in(&text)))
    }
}

/// The checked content of those files.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub(crate) struct ClientCertificate {
    files: CertificateFiles,
    pem: String,
    key: String,
    authority: Option<String>,
}

impl fmt::Debug for ClientCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(f)
    }
}

impl ClientCertificate {
    pub(crate) const fn files(&self) -> &CertificateFiles {
        &self.files
    }

    pub(super) fn authority(&self) -> Option<AuthorityId> {
        self.authority.as_ref()?.parse().ok()
    }

    /// It never falls back to a plain connection, on which the client would be another user.
    pub(crate) fn dialer(&self) -> Dialer {
        Dialer::with(
            self.connector().expect("it was checked when it was read"),
            OnLoopback::Tls,
        )
    }

    fn connector(&self) -> io::Result<Connector> {
        let authority = self
            .authority()
            .ok_or_else(|| io::Error::other(NO_AUTHORITY))?;
        Connector::certified(authority, self.pem.as_bytes(), self.key.as_bytes())
            .map_err(io::Error::other)
    }
}
