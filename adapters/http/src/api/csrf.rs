//! Refuses requests that a browser sends for pages of other websites.
//!
//! A browser names the site of the page in `Sec-Fetch-Site`. It leaves that header out at `http`
//! addresses with a host name. A website could have pointed such a name to this server (DNS
//! rebinding), so the name must be one of this server.

use crate::context::AppState;
use crate::request::head::RequestHead;
use crate::response::problem::{Problem, reject_field_if};
use http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderName, Method};
use std::net::IpAddr;
use tenure_core::base::value_parsers::Address;
use tenure_rt::tls::AuthenticatedUser;

/// The header in which browsers say where the page of a request comes from (Fetch Metadata, W3C).
/// No script can set or remove it.
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// Browsers send both headers or neither. The `fetch` of Node.js sends only this one.
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Refuses changes for a page of another site. Its script could not read the answer, but does not
/// need to. At a port without TLS this also refuses every request of a page whose host name was
/// pointed to this server.
pub(crate) fn reject_cross_site(state: &AppState, head: &RequestHead) -> Result<(), Problem> {
    let is_query = matches!(head.parts.method, Method::GET | Method::HEAD);
    match head.parts.headers.get(SEC_FETCH_SITE) {
        Some(site) if is_query || site == "same-origin" || site == "none" => Ok(()),
        Some(_) => {
            let detail = "pages of other websites can't change anything here";
            Err(Problem::bad_value("Sec-Fetch-Site", detail))
        }
        // With TLS the certificate proves that the host name belongs to this server.
        None if head.source.connection_user() != AuthenticatedUser::Local => Ok(()),
        None => check_host_names(state, &head.parts),
    }
}

/// What the host name in the address of a request stands for.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum HostKind {
    /// This server.
    ThisServer,
    /// An upstream of a proxy, such as `tenure`. A name without a dot is not that of a website, and
    /// a browser would add the port of this server.
    Upstream,
    /// Possibly another machine: the owner of the name decides.
    External,
}

impl HostKind {
    fn classify(name: &Authority, state: &AppState) -> Self {
        let host = name.host();
        let host = host.strip_suffix('.').unwrap_or(host);
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let is_host_of = |address: &String| {
            Address::meant(address).is_ok_and(|known| known.host().eq_ignore_ascii_case(host))
        };
        let config = state.config.current();
        let names = state.operator_certs.host_names();
        let mut members = config.shared().members().iter();
        if is_address
            || host.eq_ignore_ascii_case("localhost")
            || members.any(|member| is_host_of(&member.http))
            || names.iter().any(|name| name.eq_ignore_ascii_case(host))
        {
            Self::ThisServer
        } else if host.contains('.') || name.port().is_some() {
            Self::External
        } else {
            Self::Upstream
        }
    }
}

fn check_host_names(state: &AppState, head: &Parts) -> Result<(), Problem> {
    let headers = &head.headers;
    let origin = headers.get(ORIGIN);
    if origin.is_none() && !is_from_browser(headers) {
        return Ok(());
    }
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = head.uri.authority().map(Authority::as_str).or(host);
    // Browsers accept host names that the standard does not allow.
    let by = |host: &str| {
        host.parse()
            .map_or(HostKind::External, |name| HostKind::classify(&name, state))
    };
    let named = host.map_or(HostKind::ThisServer, by);
    if named == HostKind::External {
        let detail = "open this server by an IP address, `localhost`, a name in the list of members or in its \
                      setting `names`, or through a proxy with TLS";
        return Err(Problem::bad_value("Host", detail));
    }
    // Behind an upstream, only the proxy knows the origin that it serves.
    let origin = origin.filter(|_| named == HostKind::ThisServer);
    let is_same = |origin: &str| {
        let (_, authority) = origin.split_once("://").unwrap_or_default();
        host.is_some_and(|host| host.eq_ignore_ascii_case(authority))
    };
    let is_foreign = origin.is_some_and(|origin| !origin.to_str().is_ok_and(is_same));
    let detail = "pages of other websites can't use this server";
    reject_field_if(is_foreign, "Origin", detail)
}

/// Whether a browser sent the request. No script can remove `Accept-Language`, and few other
/// clients send it.
fn is_from_browser(headers: &HeaderMap) -> bool {
    headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key(SEC_FETCH_MODE)
}
