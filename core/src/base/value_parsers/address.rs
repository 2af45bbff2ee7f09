//! Network addresses in the form `host:port`.

use super::trim_pasted_value;
use alloc::string::{String, ToString};
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// A network address: a host name or an IP address, and a port.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Address {
    /// The host as it was written. An IPv6 address is in brackets.
    host: String,
    port: u16,
}

/// Why a text is not a valid address.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum AddressError {
    /// The text is empty.
    #[error("it is empty")]
    Empty,
    /// A space, a quote or an invisible character is around the address.
    #[error("it begins or ends with a space, a line end or a quote")]
    Around,
    /// The text is a URL.
    #[error("it is a URL")]
    Url,
    /// The port is missing.
    #[error("its port is missing")]
    NoPort,
    /// The port is not a number from 1 to 65535.
    #[error("its port must be a number from 1 to 65535")]
    Port,
    /// The port is 0, which stands for a random port. Peers and clients need a fixed one.
    #[error("port 0 can't be used")]
    PortZero,
    /// The host is missing.
    #[error("its host is missing")]
    NoHost,
    /// An IPv6 address is not in brackets.
    #[error("an IPv6 address needs brackets: [::1]:7600")]
    Brackets,
    /// The host looks like an IP address, but is not a valid one.
    #[error("its host is not a valid IP address")]
    Ip,
    /// The host contains a character that no host name has.
    #[error("its host has a character that host names can't have")]
    Host,
}

impl Address {
    /// Reads `host:port`. Does not resolve host names, because their addresses may change.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let inner = trim_pasted_value(text);
        if inner.is_empty() {
            return Err(AddressError::Empty);
        }
        if inner != text {
            return Err(AddressError::Around);
        }
        if text.contains('/') {
            return Err(AddressError::Url);
        }
        let (host, port) = match text.rsplit_once(':') {
            Some(both) if !text.ends_with(']') => both,
            _ => return Err(AddressError::NoPort),
        };
        check_host(host)?;
        let is_number = port.bytes().all(|digit| digit.is_ascii_digit());
        let port = port.parse().ok().filter(|_| is_number);
        match port.ok_or(AddressError::Port)? {
            0 => Err(AddressError::PortZero),
            port => Ok(Self {
                host: host.into(),
                port,
            }),
        }
    }

    /// Reads an address that was stored without a check, as earlier versions did in the shared
    /// configuration. Ignores what is around it, and the scheme and path of a URL.
    pub fn meant(text: &str) -> Result<Self, AddressError> {
        let text = trim_pasted_value(text);
        let text = text.split_once("://").map_or(text, |(_, rest)| rest);
        Self::parse(text.split('/').next().unwrap_or(text))
    }

    /// The host name or the IP address. An IPv6 address is in brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port. It is never 0.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The same host with a port that is higher by `ports`. `None` if there is no such port.
    pub fn above(&self, ports: u16) -> Option<Self> {
        let port = self.port.checked_add(ports)?;
        let host = self.host.clone();
        Some(Self { host, port })
    }

    /// The same host with the port below. `None` if there is no such port.
    pub fn below(&self) -> Option<Self> {
        let port = self.port.checked_sub(1).filter(|port| *port > 0)?;
        let host = self.host.clone();
        Some(Self { host, port })
    }

    /// The host's IP address. `None` if the host is a name, which only a lookup resolves.
    pub fn ip(&self) -> Option<IpAddr> {
        let v4 = self.host.parse::<Ipv4Addr>().ok();
        v4.map(IpAddr::V4)
            .or_else(|| parse_ipv6(&self.host).map(IpAddr::V6))
    }

    /// Whether the text of the address shows that only this machine can reach it.
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.ip().is_some_and(|ip| ip.is_loopback())
    }
}

fn check_host(host: &str) -> Result<(), AddressError> {
    if host.is_empty() {
        return Err(AddressError::NoHost);
    }
    if host.starts_with('[') {
        return parse_ipv6(host).map(drop).ok_or(AddressError::Ip);
    }
    let is_of_host = |letter: char| letter.is_alphanumeric() || "-._".contains(letter);
    let is_of_ipv6 = |letter| letter == ':' || is_of_host(letter);
    if host.contains(':') && host.chars().all(is_of_ipv6) {
        return Err(AddressError::Brackets);
    }
    if !host.chars().all(is_of_host) || host.chars().all(|letter| letter == '.') {
        return Err(AddressError::Host);
    }
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_of_four = host.split('.').count() == 4 && host.split('.').all(is_number);
    match is_of_four && host.parse::<Ipv4Addr>().is_err() {
        true => Err(AddressError::Ip),
        false => Ok(()),
    }
}

/// Parses an IPv6 address in brackets. A zone after `%`, which names the network interface, is
/// checked and dropped.
fn parse_ipv6(host: &str) -> Option<Ipv6Addr> {
    let inner = host.strip_prefix('[')?.strip_suffix(']')?;
    let (ip, zone) = inner.split_once('%').unwrap_or((inner, "0"));
    let is_zone = !zone.is_empty() && zone.bytes().all(|letter| letter.is_ascii_alphanumeric());
    ip.parse().ok().filter(|_| is_zone)
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
    }
}
