//! The addresses of other services, such as webhooks and identity providers.

use tenure_core::base::value_parsers::{Address, trim_pasted_value};

/// A URL of HTTP (RFC 9110, 4.2).
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Url {
    has_tls: bool,
    address: Address,
    /// The host, with the port if the URL names one.
    authority: String,
    /// The path and the query.
    target: String,
}

impl Url {
    /// Reads a URL.
    ///
    /// # Errors
    ///
    /// The text says what is wrong, without repeating the URL.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = trim_pasted_value(text);
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let (has_tls, port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err("it must begin with http:// or https://".to_owned()),
        };
        if !rest.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("it has a space or a character outside ASCII: escape it, as in %20".into());
        }
        // A client never sends the fragment.
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("it has a user or a password: use a token file instead".to_owned());
        }
        let address = match authority.contains(':') && !authority.ends_with(']') {
            true => Address::parse(authority),
            false => Address::parse(&format!("{authority}:{port}")),
        };
        Ok(Self {
            has_tls,
            address: address.map_err(|error| error.to_string())?,
            authority: authority.to_owned(),
            target: format!("/{}", target.strip_prefix('/').unwrap_or(target)),
        })
    }

    /// Whether it begins with `https://`.
    pub const fn has_tls(&self) -> bool {
        self.has_tls
    }

    /// The host and the port.
    pub const fn address(&self) -> &Address {
        &self.address
    }

    /// The value for the header `Host`.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The target of a request.
    pub fn path_and_query(&self) -> &str {
        &self.target
    }
}

#[cfg(test)]
mod tests {
    use super::Url;

    #[test]
    fn a_url_is_an_address_a_host_and_a_target() {
        for (text, has_tls, parts) in [
            ("http://lb", false, ["lb:80", "lb", "/"]),
            (" 'HTTPS://lb/a/b'\r\n", true, ["lb:443", "lb", "/a/b"]),
            ("http://lb:81?a=b@c#d", false, ["lb:81", "lb:81", "/?a=b@c"]),
            ("https://[::1]/", true, ["[::1]:443", "[::1]", "/"]),
            ("http://[::1]:81//a", false, ["[::1]:81", "[::1]:81", "//a"]),
        ] {
            let url = Url::parse(text).expect(text);
            let address = url.address().to_string();
            assert_eq!(
                [address.as_str(), url.authority(), url.path_and_query()],
                parts
            );
            assert_eq!(url.has_tls(), has_tls);
        }
    }
}
