//! The token key changes while connections are open.

use super::{assert_delivers, authority, connect_pair, listen};
use crate::net::{Dialer, OnLoopback};
use crate::tls::{AuthenticatedUser, Authorities, Connector, LocalCertificate, Port};
use crate::{block_on, clock};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use tenure_core::node::{SecondKeyRole, Secrets};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

const OLD: [u8; 32] = [1; 32];
const NEW: [u8; 32] = [2; 32];

/// After the first step: the old key signs, and the new one is accepted.
fn added() -> Secrets {
    Secrets::new(OLD).with_second_key(SecondKeyRole::New, NEW)
}

/// After the second step: the new key signs, and the old one is accepted.
fn swapped() -> Secrets {
    Secrets::new(NEW).with_second_key(SecondKeyRole::Old, OLD)
}

fn authorities_of(secrets: &Secrets) -> Authorities {
    Authorities::from_secrets(secrets).expect("the keys are good")
}

async fn can_connect(server: &Secrets, port: Port, connector: Connector) -> bool {
    let dialer = Dialer::with(connector, OnLoopback::Tls);
    let (taken, dialed) = connect_pair(listen(&authorities_of(server), port).await, dialer).await;
    taken.is_ok() && dialed.is_ok()
}

#[test]
fn servers_and_clients_of_neighbouring_steps_know_each_other() {
    let steps = [Secrets::new(OLD), added(), swapped(), Secrets::new(NEW)];
    block_on(async {
        for (one, next) in steps.iter().zip(&steps[1..]) {
            for (server, caller) in [(one, next), (next, one)] {
                let me = LocalCertificate::for_server(&authorities_of(caller), Vec::new())
                    .expect("the key is good");
                assert!(can_connect(server, Port::Peers, Connector::for_local_cluster(&me)).await);
            }
            // An API key names one authority, which all servers can prove between two steps.
            let connector = || Connector::new(authorities_of(next).oldest_id(), None);
            assert!(can_connect(one, Port::Clients, connector()).await);
            assert!(can_connect(next, Port::Clients, connector()).await);
        }
        // When all servers sign with the new key, an API key may name its authority.
        let connector = Connector::new(authorities_of(&swapped()).signing_id(), None);
        assert!(can_connect(&swapped(), Port::Clients, connector).await);
        let connector = Connector::new(authority(3).signing_id(), None);
        assert!(!can_connect(&swapped(), Port::Clients, connector).await);
    })
    .expect("there is a runtime");
}

/// Servers send their certificates to all clients. With those and the old key, a client must not be
/// able to authenticate when that key is dropped.
#[test]
fn the_old_key_proves_nothing_after_the_rotation() {
    block_on(async {
        let (old, new) = (authorities_of(&added()), authorities_of(&Secrets::new(NEW)));
        let root = LocalCertificate::for_root(&old).expect("the key is good");
        let dialer = Dialer::with(Connector::for_local_cluster(&root), OnLoopback::Tls);
        let (taken, _) = connect_pair(listen(&new, Port::Clients).await, dialer).await;
        let user = taken
            .expect("it may authenticate later")
            .peer_identity()
            .user();
        assert!(matches!(user, AuthenticatedUser::Refused(_)), "{user:?}");

        let server = LocalCertificate::for_server(&old, Vec::new()).expect("the key is good");
        let to_new = Connector::new(new.signing_id(), Some(&server));
        assert!(!can_connect(&Secrets::new(NEW), Port::Peers, to_new).await);
        let client = Connector::new(new.signing_id(), None);
        assert!(!can_connect(&added(), Port::Clients, client).await);
    })
    .expect("there is a runtime");
}

#[test]
fn a_connection_outlives_a_rotation_and_proves_what_its_key_is_worth() {
    block_on(async {
        let (ours, theirs) = (authority(1), authority(1));
        let root = LocalCertificate::for_root(&theirs).expect("the key is good");
        let dialer = Dialer::with(Connector::for_local_cluster(&root), OnLoopback::Tls);
        let (taken, dialed) = connect_pair(listen(&ours, Port::Clients).await, dialer).await;
        let (mut taken, mut dialed) = (taken.expect("it is let in"), dialed.expect("it is"));
        for step in [added(), swapped()] {
            for authorities in [&ours, &theirs] {
                authorities.replace(&step).expect("the keys are good");
            }
            assert_eq!(taken.peer_identity().user(), AuthenticatedUser::Root);
            assert_eq!(dialed.peer_identity().user(), AuthenticatedUser::Server);
            assert_delivers(&mut dialed, &mut taken, "still here").await;
        }
        // Each end judges the other one by its own keys.
        ours.replace(&Secrets::new(NEW)).expect("the key is good");
        assert!(matches!(
            taken.peer_identity().user(),
            AuthenticatedUser::Refused(_)
        ));
        assert_eq!(dialed.peer_identity().user(), AuthenticatedUser::Server);
        theirs.replace(&Secrets::new(NEW)).expect("the key is good");
        assert!(matches!(
            dialed.peer_identity().user(),
            AuthenticatedUser::Refused(_)
        ));
        assert_delivers(&mut taken, &mut dialed, "still here").await;
    })
    .expect("there is a runtime");
}

/// Other programs recognize the cluster by a file. During the rotation it has only the authority by
/// which clients recognize all servers, so that an owner of the old key cannot pose as one later.
#[test]
fn a_file_with_one_authority_is_enough_and_the_old_one_ends_with_its_key() {
    let (old, new) = (Secrets::new(OLD), Secrets::new(NEW));
    let before = [
        authorities_of(&added()).oldest_pem(),
        authorities_of(&swapped()).oldest_pem(),
    ];
    let after = [
        authorities_of(&swapped()).pem(),
        authorities_of(&new).pem(),
        authorities_of(&new).oldest_pem(),
    ];
    for (server, trusts_before, trusts_after) in [
        (&old, true, false),
        (&added(), true, false),
        (&swapped(), true, true),
        (&new, false, true),
    ] {
        let identity = LocalCertificate::for_server(&authorities_of(server), Vec::new())
            .expect("the key is good");
        let chain = identity.0.current().cert.clone();
        for (files, is_good) in [(&before[..], trusts_before), (&after[..], trusts_after)] {
            for file in files {
                assert_eq!(is_trusted(&chain, file), is_good);
            }
        }
    }
}

/// Whether a client with this file accepts the certificate of a server.
fn is_trusted(chain: &[CertificateDer<'_>], file: &str) -> bool {
    let roots = CertificateDer::pem_slice_iter(file.as_bytes());
    let roots: Vec<_> = roots.map(|root| root.expect("it is PEM")).collect();
    let anchors = roots.iter().map(anchor_from_trusted_cert);
    let anchors: Vec<_> = anchors
        .map(|root| root.expect("it is an authority"))
        .collect();
    let leaf = EndEntityCert::try_from(&chain[0]).expect("it is a certificate");
    let algorithms = super::super::crypto_provider()
        .signature_verification_algorithms
        .all;
    let now = UnixTime::since_unix_epoch(clock::since_1970());
    let usage = KeyUsage::server_auth();
    let checked = leaf.verify_for_usage(algorithms, &anchors, &chain[1..], now, usage, None, None);
    checked.is_ok()
}
