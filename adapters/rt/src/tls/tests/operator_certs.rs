//! Certificates that an operator provides.

use super::{authority, connect_pair, listen_with};
use crate::net::{Dialer, OnLoopback};
use crate::tls::peer_identity::CertificateChecker;
use crate::tls::{AuthenticatedUser, CertError, Connector, OperatorCerts, PeerIdentity, Port};
use crate::{block_on, clock};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, SanType, SerialNumber, date_time_ymd,
};
use std::sync::Arc;
use std::time::Duration;

mod files;

/// The certificate authority of a company.
struct CompanyCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// A certificate and its key, as PEM.
struct Pair {
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl CompanyCa {
    fn new(name: &str) -> Self {
        Self::issued_by(name, None)
    }

    /// An authority with the serial number 7, which `parent` has issued, or else itself.
    fn issued_by(name: &str, parent: Option<&Self>) -> Self {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(SerialNumber::from(7));
        let certificate = match parent {
            Some(parent) => params.signed_by(&key, &parent.issuer),
            None => params.self_signed(&key),
        };
        let certificate = certificate.expect("it is whole");
        Self {
            pem: certificate.pem(),
            issuer: Issuer::new(params, key),
        }
    }

    fn sign(&self, change: impl FnOnce(&mut CertificateParams)) -> Pair {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "web");
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ClientAuth,
            ExtendedKeyUsagePurpose::ServerAuth,
        ];
        params.serial_number = Some(SerialNumber::from(7));
        change(&mut params);
        let certificate = params.signed_by(&key, &self.issuer);
        Pair {
            certificate: certificate.expect("it is whole"),
            key,
        }
    }

    /// A revocation list with the certificate number 7.
    fn revoked(&self) -> String {
        self.revocation_list(7)
    }

    /// A revocation list with the certificate of this number.
    fn revocation_list(&self, serial: u64) -> String {
        let day = |year| date_time_ymd(year, 1, 1);
        let list = CertificateRevocationListParams {
            this_update: day(2020),
            next_update: day(2090),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: vec![RevokedCertParams {
                serial_number: SerialNumber::from(serial),
                revocation_time: day(2020),
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer).expect("it is whole");
        list.pem().expect("it is whole")
    }
}

/// The identity that a server assigns to the owner of this certificate.
fn user(pair: &Pair, certs: &OperatorCerts) -> AuthenticatedUser {
    let user = block_on(async {
        let ours = authority(1);
        let (certificate, key) = (pair.certificate.pem(), pair.key.serialize_pem());
        let connector =
            Connector::certified(ours.signing_id(), certificate.as_bytes(), key.as_bytes());
        let dialer = Dialer::with(connector.expect("they match"), OnLoopback::Tls);
        let (taken, _) = connect_pair(listen_with(&ours, certs, Port::Http).await, dialer).await;
        taken.expect("it is let in").peer_identity().user()
    });
    user.expect("there is a runtime")
}

#[test]
fn a_client_certificate_names_a_user_while_an_authority_is_believed() {
    let (ours, theirs) = (CompanyCa::new("ours"), CompanyCa::new("theirs"));
    let certs = OperatorCerts::default();
    let web = ours.sign(|_| {});
    let refused = |user| match user {
        AuthenticatedUser::Refused(reason) => reason.to_string(),
        user => panic!("{user:?}"),
    };
    assert_eq!(
        refused(user(&web, &certs)),
        "no configured CA signed the certificate of web"
    );
    certs
        .trust_client_cas(ours.pem.as_bytes(), b"")
        .expect("it is one");
    assert_eq!(user(&web, &certs), AuthenticatedUser::Certified("cert:web"));
    let spiffe = "spiffe://prod/ns/web/sa/cart";
    let cart = ours.sign(|params| {
        let uri = spiffe.try_into().expect("it is ASCII");
        params.subject_alt_names = vec![
            SanType::DnsName("cart.example".try_into().expect("it is ASCII")),
            SanType::URI(uri),
        ];
    });
    assert_eq!(
        user(&cart, &certs),
        AuthenticatedUser::Certified("cert:spiffe://prod/ns/web/sa/cart")
    );
    let stranger = theirs.sign(|_| {});
    assert!(refused(user(&stranger, &certs)).contains("no configured CA"));
    let old = ours.sign(|params| params.not_after = date_time_ymd(2020, 1, 1));
    assert!(refused(user(&old, &certs)).starts_with("the certificate of web expired "));
    let server = ours.sign(|params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    assert!(refused(user(&server, &certs)).contains("extended key usage clientAuth"));
    let revoked = ours.revoked();
    certs
        .trust_client_cas(ours.pem.as_bytes(), revoked.as_bytes())
        .expect("it is a list");
    assert_eq!(
        refused(user(&web, &certs)),
        "the certificate of web is revoked"
    );
}

#[test]
fn what_a_certificate_is_worth_changes_while_its_connection_lasts() {
    let ours = CompanyCa::new("ours");
    let certs = OperatorCerts::default();
    let believe = |revoked: &str| {
        let trusted = certs.trust_client_cas(ours.pem.as_bytes(), revoked.as_bytes());
        trusted.expect("they are files");
    };
    believe("");
    // The certificate has ended since the handshake, which does not end the connection.
    let web = ours.sign(|params| params.not_after = date_time_ymd(2020, 1, 1));
    let handshake =
        Duration::from_secs(date_time_ymd(2019, 12, 31).unix_timestamp().unsigned_abs());
    let chain = [web.certificate.der().clone()];
    let checker = CertificateChecker::new(authority(1), certs.clone());
    let caller = PeerIdentity::from_chain(Some(&chain), handshake, &checker);
    assert_eq!(caller.user(), AuthenticatedUser::Certified("cert:web"));
    believe("");
    assert_eq!(caller.user(), AuthenticatedUser::Certified("cert:web"));
    believe(&ours.revoked());
    assert!(matches!(caller.user(), AuthenticatedUser::Refused(_)));
    believe("");
    assert_eq!(caller.user(), AuthenticatedUser::Certified("cert:web"));
    certs
        .trust_client_cas(b"", b"")
        .expect("nothing is believed");
    assert!(matches!(caller.user(), AuthenticatedUser::Refused(_)));
}

/// A tool renews a certificate of eight hours shortly before its end, and a person one of a year.
#[test]
fn a_certificate_ends_soon_in_its_last_quarter_or_month() {
    let ours = CompanyCa::new("ours");
    let certs = OperatorCerts::default();
    let hours = |hours: u64| Duration::from_secs(hours * 3_600);
    let now = date_time_ymd(1970, 1, 1) + clock::since_1970();
    for (valid, left, is_soon) in [
        (8, 1, true),
        (8, 3, false),
        (365 * 24, 20 * 24, true),
        (365 * 24, 40 * 24, false),
    ] {
        let pair = ours.sign(|params| {
            params.not_after = now + hours(left);
            params.not_before = params.not_after - hours(valid);
        });
        let (certificate, key) = (pair.certificate.pem(), pair.key.serialize_pem());
        let served = certs.set_server_cert(certificate.as_bytes(), key.as_bytes());
        served.expect("they match");
        let soon = certs.time_left_if_expiring();
        assert_eq!(soon.is_some(), is_soon, "{left} of {valid} hours");
        assert!(soon.is_none_or(|soon| soon <= hours(left)));
    }
}

#[test]
fn a_pair_is_served_only_if_it_matches() {
    let ours = CompanyCa::new("ours");
    let (first, second) = (ours.sign(|_| {}), ours.sign(|_| {}));
    let certs = OperatorCerts::default();
    let (certificate, key) = (first.certificate.pem(), first.key.serialize_pem());
    certs
        .set_server_cert(certificate.as_bytes(), key.as_bytes())
        .expect("they match");
    let served = certs.server_cert().expect("it is served");
    assert!(certs.expires_at().expect("it ends") > clock::since_1970());
    let other = second.key.serialize_pem();
    let cases: [(&str, &str, CertError); 3] = [
        (&certificate, &other, CertError::NoPair),
        (&certificate, &certificate, CertError::NoKey),
        ("", &key, CertError::NoCertificate),
    ];
    for (certificate, key, expected) in cases {
        let refused = certs.set_server_cert(certificate.as_bytes(), key.as_bytes());
        assert_eq!(refused, Err(expected));
        assert!(Arc::ptr_eq(
            &certs.server_cert().expect("the old one stays"),
            &served
        ));
    }
    assert_eq!(
        certs.trust_client_cas(b"nothing", b""),
        Err(CertError::NoCertificate)
    );
    assert_eq!(
        certs.trust_client_cas(b"", b"nothing"),
        Err(CertError::NoList)
    );
}
