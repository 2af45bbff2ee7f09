//! Certificates that count as API keys.

use super::{authority, connect_pair, listen};
use crate::block_on;
use crate::net::{Dialer, OnLoopback};
use crate::tls::{AuthenticatedUser, Connector, PinnedCertificate, Port};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use std::time::Duration;
use tenure_core::config::KeyHash;

#[test]
fn a_certificate_of_a_user_proves_a_hash_that_no_api_key_has() {
    let ours = authority(1);
    let id = ours.signing_id().to_string();
    let new =
        || PinnedCertificate::new("ci", &id, Duration::from_hours(1)).expect("it is complete");
    let (first, second) = (new(), new());
    assert_ne!(first.hash, second.hash);
    assert!(first.hash.names(&id));
    let pem = first.pem.as_bytes();
    let public = CertificateDer::from_pem_slice(pem).expect("it has a certificate");
    assert_ne!(KeyHash::of(public).0[..28], first.hash.0[..28]);

    let connector = Connector::certified(ours.signing_id(), pem, pem).expect("they match");
    let dialer = Dialer::with(connector, OnLoopback::Tls);
    block_on(async {
        let (taken, _) = connect_pair(listen(&ours, Port::Http).await, dialer.clone()).await;
        let user = taken.expect("it is let in").peer_identity().user();
        assert_eq!(user, AuthenticatedUser::Enrolled(first.hash));
        let (taken, _) = connect_pair(listen(&ours, Port::Peers).await, dialer).await;
        assert!(taken.is_err(), "a user is no server");
    })
    .expect("there is a runtime");
}
