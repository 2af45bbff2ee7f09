//! The dates of the certificates that servers make for themselves.

use super::authority;
use crate::clock;
use crate::tls::LocalCertificate;
use crate::tls::cluster_cert_verifier::{ClientVerifier, ServerVerifier, TrustedAuthorities};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// Whether a client that checks dates, as curl does, accepts the certificate at this time.
fn is_valid(pair: &CertifiedKey, at: Duration) -> bool {
    let leaf = EndEntityCert::try_from(&pair.cert[0]).expect("it is a certificate");
    let anchors = [anchor_from_trusted_cert(&pair.cert[1]).expect("it is an authority")];
    let (at, usage) = (UnixTime::since_unix_epoch(at), KeyUsage::server_auth());
    let algorithms = webpki::ALL_VERIFICATION_ALGS;
    let checked = leaf.verify_for_usage(algorithms, &anchors, &[], at, usage, None, None);
    checked.is_ok()
}

#[test]
fn a_certificate_is_renewed_daily_and_lasts_sixty_days() {
    let server = LocalCertificate::for_server(&authority(1), Vec::new()).expect("the key is good");
    let (first, today) = (server.0.current(), clock::since_1970());
    assert!(Arc::ptr_eq(
        &first,
        &server.0.get_or_renew_at(today + 23 * HOUR)
    ));
    assert!(is_valid(&first, today - 23 * HOUR) && is_valid(&first, today + 59 * DAY));
    let later = today + 60 * DAY + HOUR;
    assert!(!is_valid(&first, later));
    let second = server.0.get_or_renew_at(today + 25 * HOUR);
    assert!(is_valid(&second, later));
    assert!(Arc::ptr_eq(
        &second,
        &server.0.get_or_renew_at(today + 26 * HOUR)
    ));
    let set_back = today - 30 * DAY;
    assert!(is_valid(&server.0.get_or_renew_at(set_back), set_back));
}

#[test]
fn servers_accept_each_other_when_one_clock_says_1970() {
    let ours = authority(1);
    let server = LocalCertificate::for_server(&ours, Vec::new()).expect("the key is good");
    let dials = ServerVerifier(TrustedAuthorities::Own(ours.clone()));
    let listens = ClientVerifier {
        trusted: TrustedAuthorities::Own(ours),
        only_servers: true,
    };
    let name = ServerName::try_from("tenure.internal").expect("it is a name");
    let (booted, today) = (Duration::from_secs(20), clock::since_1970());
    for (made, checked) in [(booted, today), (today, booted)] {
        let pair = server.0.get_or_renew_at(made);
        assert!(!is_valid(&pair, checked));
        let (leaf, others) = pair.cert.split_first().expect("it has a chain");
        let now = UnixTime::since_unix_epoch(checked);
        let dialed = dials.verify_server_cert(leaf, others, &name, &[], now);
        dialed.expect("it is a server of the cluster");
        let accepted = listens.verify_client_cert(leaf, others, now);
        accepted.expect("it is a server of the cluster");
    }
}
