//! The groups of the key exchange.

use super::authority;
use crate::tls::cluster_cert_verifier::{ServerVerifier, TrustedAuthorities};
use crate::tls::{Connector, LocalCertificate, OperatorCerts, Port, TlsAcceptor};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::{ClientConfig, ClientConnection, NamedGroup, ServerConnection};
use std::sync::Arc;

/// The group that a server chooses for this client. None if it refuses the client.
fn negotiated_group(client: Arc<ClientConfig>) -> Option<NamedGroup> {
    let server = LocalCertificate::for_server(&authority(1), Vec::new()).expect("the key is good");
    let acceptor = TlsAcceptor::new(&server, &OperatorCerts::default(), Port::Clients);
    let mut server = ServerConnection::new(acceptor.config).expect("it is complete");
    let name = "tenure.internal".try_into().expect("it is a name");
    let mut client = ClientConnection::new(client, name).expect("it is complete");
    let mut hello = Vec::new();
    client.write_tls(&mut hello).expect("there is room");
    server.read_tls(&mut &hello[..]).expect("there is room");
    server.process_new_packets().ok()?;
    Some(server.negotiated_key_exchange_group()?.name())
}

#[test]
fn keys_are_exchanged_by_three_groups_and_own_clients_resist_quantum_computers() {
    let ours = authority(1).signing_id();
    let own = Connector::new(ours, None).config;
    assert_eq!(negotiated_group(own), Some(NamedGroup::X25519MLKEM768));
    for (group, is_spoken) in [
        (kx_group::X25519MLKEM768, true),
        (kx_group::X25519, true),
        (kx_group::SECP256R1, true),
        (kx_group::SECP384R1, false),
    ] {
        let provider = CryptoProvider {
            kx_groups: vec![group],
            ..default_provider()
        };
        let client = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .expect("the group is one of TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier(TrustedAuthorities::Named(
                ours,
            ))))
            .with_no_client_auth();
        assert_eq!(
            negotiated_group(Arc::new(client)),
            is_spoken.then(|| group.name())
        );
    }
}
