//! The certificate that a client sends in its handshake.

use std::sync::LazyLock;
use std::time::Duration;
use tenure_core::node::Secrets;
use tenure_rt::tls::{AuthenticatedUser, Authorities, CertificateChecker, OperatorCerts};

/// The CA that has signed the corpus. Its private key no longer exists.
const CLIENT_CA: &[u8] = include_bytes!("certificate/client_ca.crt");
/// A time at which its certificates are valid.
const HANDSHAKE_AT: Duration = Duration::from_secs(2_000_000_000);

static CHECKER: LazyLock<CertificateChecker> = LazyLock::new(|| {
    let authorities = Authorities::from_secrets(&Secrets::new([7; 32]));
    let operator_certs = OperatorCerts::default();
    let trusted = operator_certs.trust_client_cas(CLIENT_CA, &[]);
    trusted.expect("it is the certificate of a CA");
    CertificateChecker::new(authorities.expect("any key is good"), operator_certs)
});

/// The search cannot sign, so only the owner of the certificates in the corpus may get a name.
pub fn certificate(bytes: &[u8]) {
    is_accepted(bytes);
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    match CHECKER.authenticate(&[bytes.into()], HANDSHAKE_AT) {
        AuthenticatedUser::Certified(name) => {
            assert!(name.contains("ann"), "{name:?} has a signed certificate");
            true
        }
        // The configuration must know its hash.
        AuthenticatedUser::Enrolled(_) => true,
        AuthenticatedUser::Refused(_) => false,
        other => panic!("a stranger is {other:?}"),
    }
}
