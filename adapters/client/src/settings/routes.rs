//! The settings for proxies. Only an `https://` URL that the user has given allows other CAs than the cluster's.

use crate::options::Options;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt;
use std::sync::Arc;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_rt::net::{ForwardProxy, Ingress, Routes};

/// How a client reaches its addresses.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct RouteSettings {
    /// The addresses as the user wrote them.
    pub(crate) addresses: Vec<String>,
    pub(crate) proxy: Option<ProxySetting>,
    pub(super) has_https_proxy: bool,
    /// The value of `TENURE_CA`.
    pub(super) authorities: Option<String>,
    /// Why no request over HTTP may pass a proxy that ends TLS.
    pub(super) http_refusal: Option<String>,
}

impl RouteSettings {
    pub(crate) fn to_routes(&self) -> Arc<Routes> {
        let urls = self
            .addresses
            .iter()
            .filter(|address| Options::is_https(address));
        let ingresses = urls.filter_map(|url| {
            let ingress = Ingress::new(
                &Options::parse_endpoint(url).ok()?,
                Options::url_path(url),
                self.authorities.clone(),
            );
            Some(ingress.refusing_http(self.http_refusal.clone()))
        });
        let proxy = self
            .proxy
            .as_ref()
            .and_then(|setting| setting.to_proxy()?.ok());
        Arc::new(Routes::new(
            ingresses.collect(),
            proxy,
            self.has_https_proxy && self.proxy.is_none(),
        ))
    }
}

/// A valid choice of a forward proxy, or of none.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct ProxySetting {
    url: Option<String>,
    exceptions: Option<String>,
}

impl fmt::Debug for ProxySetting {
    /// Shows no password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_proxy().fmt(f)
    }
}

impl ProxySetting {
    /// Reads a URL, `none`, or `env` for the usual variables.
    pub(crate) fn parse(
        text: &str,
        variable: &dyn Fn(&str) -> Option<OsString>,
    ) -> Result<Self, String> {
        let text = trim_pasted_value(text);
        let is_env = text.eq_ignore_ascii_case("env");
        let setting = Self {
            url: match is_env {
                true => ForwardProxy::read_variable("https_proxy", variable),
                false => (!text.eq_ignore_ascii_case("none")).then(|| text.to_owned()),
            },
            exceptions: is_env
                .then(|| ForwardProxy::read_variable("no_proxy", variable).unwrap_or_default()),
        };
        match setting.to_proxy() {
            Some(Err(advice)) if is_env => Err(format!("HTTPS_PROXY is invalid: {advice}")),
            Some(Err(advice)) => Err(format!("{advice}; or write env or none")),
            Some(Ok(_)) | None => Ok(setting),
        }
    }

    fn to_proxy(&self) -> Option<Result<ForwardProxy, &'static str>> {
        Some(ForwardProxy::parse(
            self.url.as_ref()?,
            self.exceptions.as_deref(),
        ))
    }
}
