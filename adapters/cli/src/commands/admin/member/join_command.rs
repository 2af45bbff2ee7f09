//! The command with which an invited server joins the cluster.

use crate::connect::cluster_status::ClusterState;
use crate::connect::credentials;
use crate::output::text::join_with;
use tenure_core::base::value_parsers::{Address, Invitation};
use tenure_server::console::shell_quote;

/// A command for the new machine, with placeholders.
pub(crate) struct JoinCommand {
    pub(crate) command: String,
    /// What the operator writes in place of the placeholders.
    pub(crate) placeholders: &'static str,
}

/// The invitation with this secret, if the cluster uses TLS.
pub(super) fn tls_invitation(secret: &str) -> Option<Invitation> {
    Invitation::parse(secret)
        .filter(|invitation| credentials::is_cluster_authority_id(invitation.ca_digits()))
}

/// Servers do not send their token keys during a rotation, so a new server needs a copy.
pub(crate) fn warn_if_key_is_not_sent(servers: &ClusterState) {
    if servers
        .up_servers()
        .any(|(_, status)| status.rotation.is_some())
    {
        eprintln!(
            "tenure: the token key is being rotated, so an invited server does not receive it. Before you start the new \
             server, copy token.key from a running server into its data directory, or give the copy to --token-key"
        );
    }
}

impl JoinCommand {
    /// The command that joins a server to the members with these HTTP addresses. `location` may be
    /// empty.
    pub(crate) fn new(secret: &str, addresses: &[&str], location: &str) -> Self {
        const WITH_TLS: &str = "an empty directory for DIR, and its own address for HOST";
        let is_loopback = |at: &&str| Address::parse(at).is_ok_and(|at| at.is_loopback());
        let (secret, listen, placeholders) = match tls_invitation(secret) {
            // On loopback a server without this flag lets every local program do everything.
            Some(invitation) if addresses.iter().all(is_loopback) => {
                (invitation.to_string(), "HOST:7600 --require-keys", WITH_TLS)
            }
            Some(invitation) => (invitation.to_string(), "HOST:7600", WITH_TLS),
            // Without TLS the cluster does not send its token key.
            None => (
                secret.to_owned(),
                "127.0.0.1:PORT --token-key FILE",
                "an empty directory for DIR, the first of three free ports for PORT, and the cluster's token key for FILE \
                 (the file that `token_key` names, or token.key in the directory of --data)",
            ),
        };
        let at = join_with(addresses, ",");
        let mut command =
            format!("tenure serve --join {at} --invite {secret} --data DIR --listen {listen}");
        if !location.is_empty() {
            command += &format!(" --location={}", shell_quote::quote(location));
        }
        Self {
            command,
            placeholders,
        }
    }
}
