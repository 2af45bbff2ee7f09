//! Further host names of a server, such as that of a load balancer.
//!
//! They are a setting of each server, and no part of the shared configuration. A server needs its
//! certificate before it has a configuration, and balancers may differ between locations.

use tenure_core::base::value_parsers::Address;

/// Checks a host name or an IP address, which a certificate must be able to contain.
///
/// # Errors
///
/// The text says what is wrong.
pub fn parse_host_name(text: &str) -> Result<String, String> {
    let address = Address::parse(&format!("{text}:1"));
    match address.ok().filter(|_| text.is_ascii()) {
        Some(address) => Ok(address.host().trim_end_matches('.').to_owned()),
        None => Err("expected a host in ASCII without a port, such as locks.example".to_owned()),
    }
}
