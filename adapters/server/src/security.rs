//! A server's TLS data: the cluster's certificate authority, and the server's certificate. Both are
//! derived from the token key.

use crate::token_key;
use tenure_core::base::value_parsers::Address;
use tenure_core::config::Member;
use tenure_core::node::Secrets;
use tenure_http::{ClusterTlsInfo, Keyring};
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{
    Authorities, Connector, IssueError, LocalCertificate, OperatorCerts, Port, TlsAcceptor,
};

pub(crate) mod cert_folder;

/// The TLS data of one server.
#[derive(Clone)]
pub(crate) struct ServerTls {
    authorities: Authorities,
    server: LocalCertificate,
    /// The certificates that an operator provided.
    operator_certs: OperatorCerts,
    /// Whether this server's own ports use TLS.
    uses_tls: bool,
    requires_keys: bool,
}

impl ServerTls {
    /// The TLS data of a server with the addresses of this member.
    pub(crate) fn new(
        secrets: &Secrets,
        member: &Member,
        uses_tls: bool,
        operator_certs: OperatorCerts,
    ) -> Result<Self, IssueError> {
        let authorities = Authorities::from_secrets(secrets)?;
        let addresses = [&member.http, &member.client, &member.peer];
        let hosts = addresses.map(|address| Address::meant(address).map(|at| at.host().to_owned()));
        // Certificates encode other letters differently, and Tenure's own clients do not check the
        // host name.
        let hosts = hosts.into_iter().flatten().filter(|host| host.is_ascii());
        let hosts = hosts.chain(operator_certs.host_names()).collect();
        Ok(Self {
            server: LocalCertificate::for_server(&authorities, hosts)?,
            authorities,
            operator_certs,
            uses_tls,
            requires_keys: false,
        })
    }

    /// Whether programs on this machine must prove who they are. Then they may use the HTTP port
    /// without TLS: see [`TlsAcceptor::with_plain_http`].
    pub(crate) const fn with_api_keys_required(mut self, requires_keys: bool) -> Self {
        self.requires_keys = requires_keys;
        self
    }

    /// Makes the handshakes at this port. None if the port does not use TLS.
    pub(crate) fn acceptor(&self, port: Port) -> Option<TlsAcceptor> {
        let acceptor = || TlsAcceptor::new(&self.server, &self.operator_certs, port);
        let acceptor = self.uses_tls.then(acceptor)?;
        Some(acceptor.with_plain_http(self.requires_keys))
    }

    /// Connects to the other servers. On the same machine they use TLS only if this server does.
    /// If it requires keys they must, since nothing else proves that a program is a server.
    pub(crate) fn dialer(&self) -> Dialer {
        let on_loopback = match self.uses_tls {
            true if self.requires_keys => OnLoopback::Tls,
            true => OnLoopback::Either,
            false => OnLoopback::Plain,
        };
        Dialer::with(Connector::for_local_cluster(&self.server), on_loopback)
    }

    /// Uses these secrets for new connections. Open connections stay open.
    pub(crate) fn replace_secrets(&self, secrets: &Secrets) -> Result<(), IssueError> {
        self.authorities.replace(secrets)
    }

    pub(crate) fn authority_ids(&self) -> Vec<String> {
        let ids = self.authorities.ids();
        ids.iter().map(ToString::to_string).collect()
    }

    /// The data for the HTTP API that is derived from these secrets. If `all_sign` with the new key,
    /// clients recognize the servers by its authority, otherwise by the old one. New API keys name
    /// it, and `/ca.crt` has its certificate.
    pub(crate) fn build_keyring(&self, secrets: &Secrets, all_sign: bool) -> Keyring {
        let is_only = secrets.second_key_role().is_none();
        let (named, certificate) = match all_sign {
            true => (self.authorities.signing_id(), self.authorities.pem()),
            false => (self.authorities.oldest_id(), self.authorities.oldest_pem()),
        };
        let tls_info = || ClusterTlsInfo {
            certificate: certificate.into(),
            authority: self.authorities.oldest_id().to_string().into(),
            token_key: is_only.then(|| token_key::to_file_text(secrets).into()),
        };
        let secure = self.uses_tls.then(tls_info);
        let mut keyring = Keyring::new(secrets, named.to_string().into(), secure);
        keyring.signer = self.authorities.signing_id().to_string().into();
        keyring.authority_ids = self.authority_ids().into();
        keyring
    }
}

#[cfg(test)]
mod tests {
    use super::{Member, OperatorCerts, Secrets, ServerTls};
    use tenure_rt::net::Listener;
    use tenure_rt::{block_on, spawn};

    #[test]
    fn a_server_that_requires_keys_takes_no_program_without_tls_for_a_member() {
        let (secrets, member) = (Secrets::new([7; 32]), Member::default());
        let security = ServerTls::new(&secrets, &member, true, OperatorCerts::default());
        let security = security.expect("the key is good");
        block_on(async {
            let any = ([127, 0, 0, 1], 0).into();
            let listener = Listener::bind(any).await.expect("a port is free");
            let address = listener.local_addr().expect("it listens");
            drop(spawn(async move {
                loop {
                    drop(listener.accept().await);
                }
            }));
            for requires_keys in [false, true] {
                let dialer = security
                    .clone()
                    .with_api_keys_required(requires_keys)
                    .dialer();
                assert_eq!(dialer.connect(address).await.is_err(), requires_keys);
            }
        })
        .expect("there is a runtime");
    }
}
