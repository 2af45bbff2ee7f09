//! Finds this machine among the addresses of a file that all servers share.

use super::SettingsError;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::Path;
use tenure_core::base::value_parsers::Address;
use tenure_core::config::Member;

/// The address at which a server would listen for `HOST:PORT`.
fn resolve(address: &str) -> Option<SocketAddr> {
    address.to_socket_addrs().ok()?.next()
}

/// Whether `HOST:PORT` resolves to an address of this machine.
pub fn is_own_address(address: &str) -> bool {
    // With `ip_nonlocal_bind`, only `connect` refuses a foreign address. It sends no packet.
    let connect = |at: SocketAddr| UdpSocket::bind((at.ip(), 0))?.connect(at);
    resolve(address).is_some_and(|at| connect(at).is_ok())
}

/// The `bind` that a server needs if its host name resolves to loopback, as Debian's own name does.
pub fn bind_for_loopback_name(address: &str) -> Option<IpAddr> {
    Address::parse(address)
        .ok()
        .filter(|parsed| !parsed.is_loopback())?;
    match resolve(address).filter(|parsed| parsed.ip().is_loopback())? {
        SocketAddr::V4(_) => Some(Ipv4Addr::UNSPECIFIED.into()),
        SocketAddr::V6(_) => Some(Ipv6Addr::UNSPECIFIED.into()),
    }
}

/// The number of the only member on this machine. `path` is for error messages.
pub(super) fn find_own_id(members: &[Member], path: &Path) -> Result<u64, SettingsError> {
    let mut own = members.iter().filter(|member| is_own_address(&member.peer));
    let error = |cause: &str| {
        let advice = "correct the list, or set `id` to this server's number in it";
        SettingsError::new(path, format!("{cause}, and `id` is missing: {advice}"))
    };
    match (own.next(), own.next()) {
        (Some(only), None) => Ok(only.node.get()),
        (Some(_), Some(_)) => Err(error("several listed servers are on this machine")),
        (None, _) => Err(SettingsError {
            may_be_temporary: true,
            ..error("no listed host resolves to an address of this machine")
        }),
    }
}
