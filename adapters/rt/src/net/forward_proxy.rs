//! A company's proxy, which connects to a host after a `CONNECT` request (RFC 9110, section 9.3.6).

use super::RouteError;
use super::dialer::{dial_socket, within};
use super::response_head::ResponseHead;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use std::ffi::OsString;
use std::net::IpAddr;
use std::time::Duration;
use std::{fmt, io};
use tenure_core::base::value_parsers::{Address, trim_pasted_value};
use tokio::net::TcpStream;

/// It must not repeat the text, which may have a password.
const INVALID_URL: &str = "write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded";

/// A forward proxy.
#[derive(Clone)]
pub struct ForwardProxy {
    address: Address,
    /// The line with the credentials, or nothing.
    authorization: String,
    exceptions: Option<String>,
}

impl fmt::Debug for ForwardProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ForwardProxy({})", self.address)
    }
}

impl ForwardProxy {
    /// Reads `https_proxy` or `no_proxy`. The lower-case name goes first, as in curl.
    pub fn read_variable(
        name: &str,
        variable: &dyn Fn(&str) -> Option<OsString>,
    ) -> Option<String> {
        let values = [variable(name), variable(&name.to_uppercase())]
            .into_iter()
            .flatten();
        values
            .map(|value| trim_pasted_value(&value.to_string_lossy()).to_owned())
            .find(|value| !value.is_empty())
    }

    /// With `exceptions`, in the form of `NO_PROXY`, those hosts and loopback are reached directly.
    ///
    /// # Errors
    ///
    /// The text is not the URL of an HTTP proxy.
    pub fn parse(url: &str, exceptions: Option<&str>) -> Result<Self, &'static str> {
        let rest = match url.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
            None if url.contains(':') => url,
            Some(_) | None => return Err(INVALID_URL),
        };
        let (credentials, host) = rest.rsplit_once('@').unwrap_or(("", rest));
        let host = host.trim_end_matches('/');
        let address = Address::parse(host).or_else(|_| Address::parse(&format!("{host}:80")));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let basic = BASE64_STANDARD.encode(Vec::from_iter(percent_decode_str(&format!(
            "{user}:{password}"
        ))));
        Ok(Self {
            address: address.map_err(|_| INVALID_URL)?,
            authorization: match credentials {
                "" => String::new(),
                _ => format!("Proxy-Authorization: Basic {basic}\r\n"),
            },
            exceptions: exceptions.map(str::to_lowercase),
        })
    }

    pub(super) fn applies_to(&self, address: &Address) -> bool {
        self.exceptions.as_ref().is_none_or(|list| {
            let mut entries = list.split(',').flat_map(str::split_whitespace);
            !address.is_loopback() && !entries.any(|entry| matches_exception(entry, address))
        })
    }

    pub(super) async fn connect(&self, name: &str, timeout: Duration) -> io::Result<TcpStream> {
        let target = Address::meant(name).map_err(io::Error::other)?;
        let proxy = format!("the proxy {} (TENURE_PROXY)", self.address);
        let failed = |error| RouteError::temporary(format!("{proxy} does not connect: {error}"));
        let mut socket = dial_socket(&self.address.to_string(), timeout)
            .await
            .map_err(failed)?;
        let request = format!(
            "CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{}\r\n",
            self.authorization
        );
        let head = within(timeout, ResponseHead::exchange(&mut socket, &request))
            .await
            .map_err(failed)?;
        let status = head.status();
        let refusal = format!("{proxy} answers with the status {status}");
        Err(io::Error::from(match status {
            200..300 => return Ok(socket),
            // Tinyproxy answers a wrong password with 401.
            401 | 407 => {
                RouteError::permanent(format!("{refusal}: check the credentials in its URL"))
            }
            403 | 405 => RouteError::permanent(format!(
                "{refusal}: ask its operator to allow CONNECT to {target}"
            )),
            _ => RouteError::temporary(refusal),
        }))
    }
}

/// `NO_PROXY` has no standard. This accepts the forms of curl and of Go.
fn matches_exception(entry: &str, address: &Address) -> bool {
    let is_ipv6 = entry.parse::<IpAddr>().is_ok();
    let pattern = entry
        .strip_suffix(&format!(":{}", address.port()))
        .filter(|_| !is_ipv6)
        .unwrap_or(entry);
    pattern == "*"
        || match address.ip() {
            Some(ip) => is_in_network(ip, pattern) == Some(true),
            None => {
                let host = format!(".{}", address.host().trim_end_matches('.').to_lowercase());
                host.ends_with(&format!(".{}", pattern.trim_matches(['*', '.'])))
            }
        }
}

fn is_in_network(ip: IpAddr, network: &str) -> Option<bool> {
    let (first, bits) = network.split_once('/').unwrap_or((network, "128"));
    let difference = match (ip, first.trim_matches(['[', ']']).parse().ok()?) {
        (IpAddr::V4(one), IpAddr::V4(other)) => u128::from(one.to_bits() ^ other.to_bits()) << 96,
        (IpAddr::V6(one), IpAddr::V6(other)) => one.to_bits() ^ other.to_bits(),
        _ => return None,
    };
    Some(difference.leading_zeros() >= bits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::{Address, ForwardProxy};

    #[test]
    fn a_url_gives_an_address_and_credentials_that_are_never_shown() {
        for url in [
            "http://ann:p%40ss@proxy",
            "HTTP://ann:p@ss@proxy:80/",
            "ann:p@ss@proxy:80",
        ] {
            let proxy = ForwardProxy::parse(url, None).unwrap();
            assert_eq!(
                proxy.authorization,
                "Proxy-Authorization: Basic YW5uOnBAc3M=\r\n"
            );
            assert_eq!(format!("{proxy:?}"), "ForwardProxy(proxy:80)");
        }
        for url in [
            "socks5://proxy:1",
            "https://proxy",
            "true",
            "http://ann:secret",
            "http://proxy/x",
        ] {
            assert!(ForwardProxy::parse(url, None).is_err(), "{url}");
        }
    }

    #[test]
    fn exceptions_match_domains_networks_and_ports() {
        for (list, direct, proxied) in [
            ("", "localhost:1", "a:1"),
            ("x, Corp.example", "a.corp.EXAMPLE:1", "acorp.example:1"),
            ("*.corp", "corp:1", "corp.example:1"),
            (".corp:443", "a.corp:443", "a.corp:7601"),
            ("10.0.0.0/8", "10.9.9.9:1", "11.0.0.1:1"),
            ("10.0.0.1", "10.0.0.1:1", "110.0.0.1:1"),
            ("fd00::/8", "[fd00::1]:1", "[fe00::1]:1"),
            ("fd00::1", "[fd00::1]:1", "[fd00::2]:1"),
            ("*:443", "a:443", "a:1"),
        ] {
            let proxy = ForwardProxy::parse("proxy:1", Some(list)).unwrap();
            assert_eq!(
                [direct, proxied].map(|it| proxy.applies_to(&Address::parse(it).unwrap())),
                [false, true],
                "{list}"
            );
        }
    }
}
