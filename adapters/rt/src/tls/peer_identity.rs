//! The identity of the other end of a connection.

use super::cluster_authority::Authorities;
use super::cluster_cert_verifier::{CertificateRole, TrustedAuthorities, certified_role};
use super::operator_certs::OperatorCerts;
use super::pinned_clients::pinned_certificate_hash;
use crate::{lock, select};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::config::{KeyHash, Principal, SignedProof, check_user_name};

/// The identity that a client has proved.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum AuthenticatedUser {
    /// A program on this machine, at a port without TLS. It may do everything.
    Local,
    /// A client that proved nothing.
    Anonymous,
    /// A server of the cluster.
    Server,
    /// An operator who can read the cluster's token key.
    Root,
    /// The owner of a certificate from an authority that the operator trusts. This is `cert:` and
    /// the name in the certificate.
    Certified(&'static str),
    /// The owner of a certificate that counts as the API key with this hash.
    Enrolled(KeyHash),
    /// A forwarded client that has sent a signed key.
    SignedIn(SignedProof),
    /// The owner of a certificate that is not valid, with the reason.
    Refused(Arc<str>),
}

impl AuthenticatedUser {
    /// The corresponding identity for the node.
    pub const fn principal(&self) -> Principal {
        match self {
            Self::Local => Principal::Local,
            Self::Anonymous | Self::Refused(_) => Principal::Anonymous,
            Self::Server => Principal::Server,
            Self::Root => Principal::Root,
            Self::Certified(name) => Principal::Certificate(name),
            Self::Enrolled(hash) => Principal::Key(*hash),
            Self::SignedIn(proof) => Principal::Signed(*proof),
        }
    }
}

/// The other end of a connection. Its certificate is checked again after each change of what the
/// operator trusts.
#[derive(Clone, Debug)]
pub struct PeerIdentity(Arc<CallerCredential>);

#[derive(Debug)]
enum CallerCredential {
    Fixed(AuthenticatedUser),
    Certificate {
        chain: Vec<CertificateDer<'static>>,
        /// The time of the handshake, since 1970.
        at: Duration,
        checker: CertificateChecker,
        /// The last result, and the versions of `checker` for which it is true.
        last: Mutex<([u64; 2], AuthenticatedUser)>,
    },
}

/// Determines the identity that a certificate proves.
#[derive(Clone, Debug)]
pub struct CertificateChecker {
    authorities: Authorities,
    operator_certs: OperatorCerts,
}

impl CertificateChecker {
    /// Trusts the cluster's own authorities, and those that an operator has added.
    pub const fn new(authorities: Authorities, operator_certs: OperatorCerts) -> Self {
        Self {
            authorities,
            operator_certs,
        }
    }

    fn trust_versions(&self) -> [u64; 2] {
        [
            self.authorities.version(),
            self.operator_certs.trust_version(),
        ]
    }

    /// The identity that a certificate proved `at` this time. Later only its authority and its
    /// revocation are checked again. Otherwise a client with short-lived certificates would lose its
    /// locks with the next change of either.
    pub fn authenticate(&self, chain: &[CertificateDer<'_>], at: Duration) -> AuthenticatedUser {
        if let Some(hash) = chain.first().and_then(pinned_certificate_hash) {
            return AuthenticatedUser::Enrolled(hash);
        }
        match certified_role(&TrustedAuthorities::Own(self.authorities.clone()), chain) {
            Some(CertificateRole::Root) => AuthenticatedUser::Root,
            Some(CertificateRole::Server) => AuthenticatedUser::Server,
            None => match self
                .operator_certs
                .verify_client_name(chain, at)
                .and_then(|name| intern_user_name(&name))
            {
                Ok(name) => AuthenticatedUser::Certified(name),
                Err(reason) => AuthenticatedUser::Refused(reason.into()),
            },
        }
    }
}

impl PeerIdentity {
    /// An identity that never changes.
    pub(crate) fn fixed(user: AuthenticatedUser) -> Self {
        Self(Arc::new(CallerCredential::Fixed(user)))
    }

    /// The identity according to the certificate that the other end sent `at` this time.
    pub(super) fn from_chain(
        chain: Option<&[CertificateDer<'static>]>,
        at: Duration,
        checker: &CertificateChecker,
    ) -> Self {
        let Some(chain) = chain else {
            return Self::fixed(AuthenticatedUser::Anonymous);
        };
        Self(Arc::new(CallerCredential::Certificate {
            last: Mutex::new((checker.trust_versions(), checker.authenticate(chain, at))),
            chain: chain.to_vec(),
            at,
            checker: checker.clone(),
        }))
    }

    /// The current identity.
    pub fn user(&self) -> AuthenticatedUser {
        match &*self.0 {
            CallerCredential::Fixed(user) => user.clone(),
            CallerCredential::Certificate {
                chain,
                at,
                checker,
                last,
            } => {
                let mut last = lock(last);
                let versions = checker.trust_versions();
                if last.0 != versions {
                    *last = (versions, checker.authenticate(chain, *at));
                }
                last.1.clone()
            }
        }
    }

    /// Waits until the identity differs from `user`, because its certificate has become valid or
    /// invalid.
    pub async fn wait_for_change(&self, user: &AuthenticatedUser) {
        let CallerCredential::Certificate { checker, .. } = &*self.0 else {
            return std::future::pending().await;
        };
        let mut authorities = checker.authorities.subscribe();
        let mut operator_certs = checker.operator_certs.subscribe();
        while self.user() == *user {
            let changed = select! { biased;
                changed = authorities.changed() => changed,
                changed = operator_certs.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }
}

/// The user that a certificate names. The name stays in memory for good: each request refers to it,
/// and there are few.
pub(super) fn intern_user_name(name: &str) -> Result<&'static str, String> {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    const NAMES_MAX: usize = 65_536;
    let user = format!("cert:{name}");
    if check_user_name(&user).is_err() {
        return Err(format!(
            "the certificate names {name:?}, which is not a valid user name"
        ));
    }
    let mut names = lock(&NAMES);
    if let Some(known) = names.get(user.as_str()) {
        return Ok(known);
    }
    if names.len() >= NAMES_MAX {
        return Err("too many different certificates since the server started".to_owned());
    }
    let user: &'static str = Box::leak(user.into_boxed_str());
    names.insert(user);
    Ok(user)
}
