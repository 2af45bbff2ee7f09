//! Tells a client the addresses of this group's servers, to which it can move if its own fail.
//!
//! The list comes with an ordinary answer, so a client has it as soon as it has its first lock.

use crate::transport::body::Response;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::Serialize;
use std::hash::{Hash as _, Hasher as _};
use tenure_core::config::Config;
use tenure_host::PublishedConfig;

/// In a request, the version of the list that the client has. In an answer, another list.
const MEMBERS: HeaderName = HeaderName::from_static("tenure-members");

#[derive(Serialize)]
struct MemberList<'a> {
    version: String,
    group: String,
    addresses: Vec<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dev: bool,
}

/// The header for the answer to a request, if its client has asked for the list and has another one.
pub(crate) fn changed_member_list(
    request: &HeaderMap,
    published: &PublishedConfig,
) -> Option<HeaderValue> {
    let known = request.get(MEMBERS)?;
    let config = published.current();
    let version = list_version(&config, published.is_dev());
    let known = known.to_str().ok();
    if known.and_then(|text| text.parse().ok()) == Some(version) {
        return None;
    }
    let list = MemberList {
        version: version.to_string(),
        group: config.cluster().to_string(),
        addresses: http_addresses(&config).collect(),
        dev: published.is_dev(),
    };
    HeaderValue::try_from(serde_json::to_string(&list).ok()?).ok()
}

pub(crate) fn add_member_list(response: &mut Response, list: HeaderValue) {
    response.headers_mut().insert(MEMBERS, list);
}

/// The addresses of the members that serve clients.
fn http_addresses(config: &Config) -> impl Iterator<Item = &str> {
    let members = config.members().iter();
    let serving = members.filter(|member| member.is_advertised());
    serving.map(|member| member.http.as_str())
}

/// A hash of the list. Servers of different versions may disagree on it, and then only repeat the list.
fn list_version(config: &Config, is_dev: bool) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    config.cluster().0.hash(&mut hasher);
    is_dev.hash(&mut hasher);
    http_addresses(config).for_each(|address| address.hash(&mut hasher));
    hasher.finish()
}
