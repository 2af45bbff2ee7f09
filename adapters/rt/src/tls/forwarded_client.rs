//! The client for which a server forwards a connection or a request to another group.

use super::peer_identity::intern_user_name;
use super::{AuthenticatedUser, PeerIdentity};
use std::net::IpAddr;
use tenure_core::base::hex::to_hex;
use tenure_core::base::token::from_hex;
use tenure_core::config::{KeyHash, Principal, SignedProof};

/// A client of another server. That server notices when its certificate becomes invalid.
#[derive(Clone, Debug)]
pub struct ForwardedClient {
    /// What the client has proved there.
    pub identity: PeerIdentity,
    /// Its address.
    pub address: IpAddr,
}

impl ForwardedClient {
    /// The client of a forwarding connection that names none.
    pub fn anonymous(address: IpAddr) -> Self {
        let identity = PeerIdentity::fixed(AuthenticatedUser::Anonymous);
        Self { identity, address }
    }

    /// The text that describes a client: its address, a space, and what it has proved.
    pub fn describe(address: IpAddr, principal: Principal) -> String {
        let proof = match principal {
            Principal::Local => "local".to_owned(),
            Principal::Root => "root".to_owned(),
            Principal::Certificate(name) => name.to_owned(),
            Principal::Key(KeyHash(hash)) => format!("key:{}", to_hex(&hash)),
            Principal::Signed(proof) => format!("signed:{}", proof.to_hex()),
            Principal::Anonymous | Principal::Itself | Principal::Server => "anonymous".to_owned(),
        };
        format!("{address} {proof}")
    }

    /// Reads the result of [`Self::describe`]. `None` if it is none, or if `sender` is not trusted with
    /// it: only a server is, which has the token key, and a program that may do everything anyway.
    pub fn parse(text: &[u8], sender: &AuthenticatedUser) -> Option<Self> {
        let is_trusted = matches!(sender, AuthenticatedUser::Server | AuthenticatedUser::Local);
        let text = std::str::from_utf8(text).ok().filter(|_| is_trusted)?;
        let (address, proof) = text.split_once(' ')?;
        let user = match proof.split_once(':').unwrap_or((proof, "")) {
            ("local", "") => AuthenticatedUser::Local,
            ("root", "") => AuthenticatedUser::Root,
            // No server needs to be forwarded. Version 0.2.0 may take a stranger for one.
            ("anonymous" | "server", "") => AuthenticatedUser::Anonymous,
            ("cert", name) => AuthenticatedUser::Certified(intern_user_name(name).ok()?),
            ("key", digits) => AuthenticatedUser::Enrolled(KeyHash(from_hex(digits)?)),
            ("signed", digits) => AuthenticatedUser::SignedIn(SignedProof::from_hex(digits)?),
            _ => return None,
        };
        Some(Self {
            identity: PeerIdentity::fixed(user),
            address: address.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_the_same_at_the_owner_and_only_servers_can_name_one() {
        let address: IpAddr = "2001:db8::7".parse().unwrap();
        let key = Principal::Key(KeyHash::of("tnr_a_b"));
        let certified = Principal::Certificate("cert:spiffe://shop/a b");
        for principal in [
            Principal::Local,
            Principal::Anonymous,
            Principal::Root,
            key,
            certified,
        ] {
            let text = ForwardedClient::describe(address, principal);
            let read = |sender| ForwardedClient::parse(text.as_bytes(), &sender);
            let client = read(AuthenticatedUser::Server).unwrap();
            assert_eq!(
                (client.identity.user().principal(), client.address),
                (principal, address)
            );
            for sender in [
                AuthenticatedUser::Anonymous,
                AuthenticatedUser::Certified("cert:ann"),
                AuthenticatedUser::Enrolled(KeyHash::default()),
                AuthenticatedUser::Refused("expired".into()),
            ] {
                assert!(read(sender).is_none());
            }
        }
    }

    #[test]
    fn the_rights_of_a_server_are_neither_sent_nor_accepted() {
        let address: IpAddr = "10.0.0.9".parse().unwrap();
        let sent = ForwardedClient::describe(address, Principal::Server);
        assert_eq!(sent, "10.0.0.9 anonymous");
        let read = ForwardedClient::parse(b"10.0.0.9 server", &AuthenticatedUser::Server);
        assert_eq!(read.unwrap().identity.user(), AuthenticatedUser::Anonymous);
    }
}
