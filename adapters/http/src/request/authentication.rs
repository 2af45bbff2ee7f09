//! Refuses clients that are not authenticated, or whose certificate is no longer valid.

use crate::request::credentials::api_key_identity;
use crate::request::head::RequestHead;
use crate::response::problem::Problem;
use crate::transport::connection_info::Source;
use std::net::IpAddr;
use tenure_core::config::Principal;
use tenure_core::wire::codes;
use tenure_host::log_refused_credential;
use tenure_rt::tls::{AuthenticatedUser, PeerIdentity};

/// The certificate with which a client authenticates, if it does.
#[derive(Clone, Default)]
pub(crate) struct ClientCertificate {
    caller: Option<PeerIdentity>,
    /// What it proved when the request arrived.
    principal: Principal,
    from: Option<IpAddr>,
}

impl ClientCertificate {
    pub(crate) fn from_request(principal: Principal, source: &Source) -> Self {
        let caller = source.identity().filter(|_| match principal {
            Principal::Certificate(_) | Principal::Root | Principal::Server => true,
            Principal::Key(_)
            | Principal::Signed(_)
            | Principal::Local
            | Principal::Anonymous
            | Principal::Itself => false,
        });
        Self {
            caller: caller.cloned(),
            principal,
            from: source.client_ip(),
        }
    }

    /// Waits until the certificate is no longer valid, and returns the reason.
    pub(crate) async fn wait_until_invalid(&self) -> Problem {
        let Some(caller) = &self.caller else {
            return std::future::pending().await;
        };
        let user = caller.user();
        if user.principal() == self.principal {
            caller.wait_for_change(&user).await;
        }
        unauthenticated_error(caller.user(), self.from)
    }
}

/// The error for a client that is not authenticated.
fn unauthenticated_error(user: AuthenticatedUser, from: Option<IpAddr>) -> Problem {
    match user {
        AuthenticatedUser::Refused(reason) => reject_credential(&reason, from),
        _ => Problem::unauthenticated(),
    }
}

/// Logs that a credential is refused, and returns the error for its client.
pub(crate) fn reject_credential(reason: &str, from: Option<IpAddr>) -> Problem {
    log_refused_credential(from, reason);
    Problem::new(codes::UNAUTHENTICATED, reason.to_owned())
}

/// Whether clients need no authentication for this path. These are the health checks, the
/// documentation, the files of the dashboard, and public keys. A server that joins proves its right
/// by its invitation, and a client that signs in by its ID token.
pub(crate) fn is_public_path(path: &str) -> bool {
    const ALONE: [&str; 9] = [
        "/",
        "/healthz",
        "/readyz",
        "/ca.crt",
        "/openapi.json",
        "/.well-known/jwks.json",
        "/v1/login",
        "/v1/members:join",
        "/ui",
    ];
    ALONE.contains(&path)
        || path == "/docs"
        || ["/docs/", "/ui/"].iter().any(|at| path.starts_with(at))
}

/// Refuses a client that has sent no credential at a port that requires one, or one that cannot be read.
/// `Context::authenticate` checks the others.
pub(crate) fn require_authentication(head: &RequestHead) -> Result<(), Problem> {
    if head.principal != Principal::Anonymous || is_public_path(head.parts.uri.path()) {
        return Ok(());
    }
    let from = head.source.client_ip();
    if api_key_identity(&head.parts.headers).is_err() {
        let reason = "the header Authorization cannot be read: send one API key, as `Bearer tnr_…`";
        return Err(reject_credential(reason, from));
    }
    Err(unauthenticated_error(head.source.connection_user(), from))
}
