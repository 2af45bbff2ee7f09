//! TLS for the HTTP API: which clients are authenticated, and the public data about certificates.

use crate::credentials::{api_key, principal, proved_user};
use crate::problem::{Answered, Problem};
use axum::extract::Request;
use axum::http::Extensions;
use axum::middleware::Next;
use std::net::IpAddr;
use std::sync::Arc;
use tenure_core::config::Principal;
use tenure_core::wire::codes;
use tenure_host::log_refused_credential;
use tenure_rt::select;
use tenure_rt::tls::{PeerIdentity, User};

/// Data of a cluster with TLS.
#[derive(Clone)]
pub struct Secure {
    /// The certificate of the authority by which clients recognize the cluster, as PEM. Any client
    /// may have it.
    pub certificate: Arc<str>,
    /// The ID of the authority in invitations: 32 hex digits, by which a server that joins recognizes
    /// the others. During a rotation this is the old authority.
    pub authority: Arc<str>,
    /// The content of the token key file. Only a server with an invitation of the current authority
    /// gets it. None during a rotation: an owner of the old key could invite a server, and so learn
    /// the new key.
    pub token_key: Option<Arc<str>>,
}

/// The certificate with which a client authenticates, if it does.
#[derive(Clone, Default)]
pub(crate) struct Certificate(Option<(PeerIdentity, User, Option<IpAddr>)>);

impl Certificate {
    /// The certificate of a request whose client proved to be `principal`.
    pub(crate) fn of(principal: Principal, extensions: &Extensions) -> Self {
        let by = extensions.get::<PeerIdentity>();
        let by = by.filter(|_| match principal {
            Principal::Certificate(_) | Principal::Root | Principal::Server => true,
            Principal::Key(_) | Principal::Local | Principal::Anonymous | Principal::Itself => {
                false
            }
        });
        Self(by.map(|caller| (caller.clone(), caller.user(), extensions.get().copied())))
    }

    /// Waits until the certificate is no longer valid, and returns the reason.
    pub(crate) async fn ends(&self) -> Problem {
        let Some((caller, user, from)) = &self.0 else {
            return std::future::pending().await;
        };
        caller.changes_from(user).await;
        refused(caller.user(), *from)
    }
}

/// The error for a client that is not authenticated.
fn refused(user: User, from: Option<IpAddr>) -> Problem {
    match user {
        User::Refused(why) => refused_credential(&why, from),
        _ => Problem::unauthenticated(),
    }
}

/// Logs that a credential is refused, and returns the error for its client.
fn refused_credential(why: &str, from: Option<IpAddr>) -> Problem {
    log_refused_credential(from, why);
    Problem::new(codes::UNAUTHENTICATED, why.to_owned())
}

/// Whether clients need no authentication for this path. These are the health checks, the
/// documentation, the files of the dashboard, and public keys. A server that joins proves its right
/// by its invitation.
fn is_open(path: &str) -> bool {
    const ALONE: [&str; 8] = [
        "/",
        "/healthz",
        "/readyz",
        "/ca.crt",
        "/openapi.json",
        "/.well-known/jwks.json",
        "/v1/members:join",
        "/ui",
    ];
    ALONE.contains(&path)
        || path == "/docs"
        || ["/docs/", "/ui/"].iter().any(|at| path.starts_with(at))
}

/// Refuses a client that is not authenticated at a port that requires it, or whose credential cannot
/// be read. A request that waits ends as
/// soon as the client's certificate is no longer valid.
pub(crate) async fn if_its_caller_is_known(request: Request, next: Next) -> Answered {
    let principal = principal(request.headers(), request.extensions());
    if principal == Principal::Anonymous && !is_open(request.uri().path()) {
        let from = request.extensions().get().copied();
        if api_key(request.headers()).is_err() {
            let why =
                "the header Authorization cannot be read: send one API key, as `Bearer tnr_…`";
            return Err(refused_credential(why, from));
        }
        return Err(refused(proved_user(request.extensions()), from));
    }
    let certificate = Certificate::of(principal, request.extensions());
    select! { biased;
        answer = next.run(request) => Ok(answer),
        problem = certificate.ends() => Err(problem),
    }
}
