//! All that a file says counts, or the file is refused.

use super::{CompanyCa, Pair};
use crate::clock;
use crate::tls::{CertError, OperatorCerts, pem};
use rcgen::{
    CertificateParams, CustomExtension, DistinguishedName, DnType, DnValue, Issuer, KeyPair,
    date_time_ymd,
};

const REVOKED: &str = "the certificate of web is revoked";

/// The name of a client that sends `others` after its certificate, or why it is refused.
fn name([authorities, lists]: [&[&str]; 2], client: &Pair, others: &[&str]) -> String {
    let certs = OperatorCerts::default();
    let trusted =
        certs.trust_client_cas(authorities.concat().as_bytes(), lists.concat().as_bytes());
    trusted.expect("the files are valid");
    let chain = client.certificate.pem() + &others.concat();
    let chain = pem::parse_certificates(chain.as_bytes()).expect("they are certificates");
    certs
        .verify_client_name(&chain, clock::since_1970())
        .unwrap_or_else(|reason| reason)
}

#[test]
fn the_user_is_the_common_name_whatever_other_attributes_contain() {
    let ours = CompanyCa::new("ours");
    let unit = "\x06\x03\x55\x04\x03\x0c\x05admin";
    let with = |common_name: Option<&str>| {
        let client = ours.sign(|params| {
            let mut subject = DistinguishedName::new();
            common_name.inspect(|name| subject.push(DnType::CommonName, *name));
            subject.push(DnType::OrganizationalUnitName, unit);
            params.distinguished_name = subject;
        });
        name([&[&ours.pem], &[]], &client, &[])
    };
    assert_eq!(with(Some("alice")), "alice");
    assert!(with(None).contains("has no URI, DNS name or common name"));
}

#[test]
fn a_common_name_is_read_in_its_own_encoding() {
    let ours = CompanyCa::new("ours");
    // The bytes of the second name spell "deploy".
    for text in ["alice", "\u{6465}\u{706c}\u{6f79}"] {
        let wide = DnValue::BmpString(text.try_into().expect("it is in the basic plane"));
        let client = ours.sign(|params| params.distinguished_name.push(DnType::CommonName, wide));
        assert_eq!(name([&[&ours.pem], &[]], &client, &[]), text);
    }
}

#[test]
fn a_revoked_authority_proves_nothing_wherever_its_certificate_is() {
    let top = CompanyCa::new("top");
    let middle = CompanyCa::issued_by("middle", Some(&top));
    let low = CompanyCa::issued_by("low", Some(&middle));
    let (web, chain) = (low.sign(|_| {}), [low.pem.as_str(), &middle.pem]);
    let bundles: [&[&str]; 4] = [
        &[&top.pem],
        &[&top.pem, &middle.pem],
        &[&low.pem, &middle.pem, &top.pem],
        &[&middle.pem],
    ];
    for bundle in bundles {
        assert_eq!(
            name([bundle, &[&top.revocation_list(8)]], &web, &chain),
            "web"
        );
        assert_eq!(name([bundle, &[&top.revoked()]], &web, &chain), REVOKED);
    }
    // The root has the number 7 itself, but only its issuer could revoke it.
    let other = top.sign(|params| params.serial_number = Some(9.into()));
    assert_eq!(name([bundles[1], &[&top.revoked()]], &other, &[]), "web");
}

/// No key in the file verifies the certificates of `middle` and `low`, as if they were signed with
/// SHA-1.
#[test]
fn an_authority_is_revoked_also_if_its_signature_cannot_be_verified() {
    let top = CompanyCa::new("top");
    let middle = CompanyCa::issued_by("middle", Some(&CompanyCa::new("top")));
    let low = CompanyCa::issued_by("low", Some(&CompanyCa::new("middle")));
    let bundle: &[&str] = &[&top.pem, &middle.pem, &low.pem];
    for issuer in [&middle, &low] {
        let web = issuer.sign(|_| {});
        assert_eq!(name([bundle, &[&top.revocation_list(8)]], &web, &[]), "web");
        assert_eq!(name([bundle, &[&top.revoked()]], &web, &[]), REVOKED);
    }
}

#[test]
fn each_list_counts_for_the_key_that_signed_it() {
    let (old, new) = (CompanyCa::new("ours"), CompanyCa::new("ours"));
    let (revoking, other) = (old.revoked(), old.revocation_list(8));
    let (of_old, of_new) = (old.sign(|_| {}), new.sign(|_| {}));
    let both: &[&str] = &[&new.pem, &old.pem];
    let of_new_key = new.revocation_list(8);
    let orders: [&[&str]; 3] = [
        &[&other, &revoking],
        &[&revoking, &other],
        &[&of_new_key, &revoking],
    ];
    for lists in orders {
        assert_eq!(name([both, lists], &of_old, &[]), REVOKED);
        assert_eq!(name([both, lists], &of_new, &[]), "web");
    }
    assert_eq!(name([&[&old.pem, &revoking], &[]], &of_old, &[]), REVOKED);
    // The list of a removed authority may stay.
    assert_eq!(name([&[&new.pem], &[&other]], &of_new, &[]), "web");
}

/// The same authority, with its name as a `PrintableString`.
fn encoded_otherwise(company: &CompanyCa, name: &str) -> CompanyCa {
    let key = KeyPair::from_pem(&company.issuer.key().serialize_pem()).expect("it is a key");
    let name = DnValue::PrintableString(name.try_into().expect("it is printable"));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    CompanyCa {
        issuer: Issuer::new(params, key),
        pem: company.pem.clone(),
    }
}

#[test]
fn a_list_counts_however_it_encodes_the_name_of_its_issuer() {
    let top = CompanyCa::new("top");
    let middle = CompanyCa::issued_by("middle", Some(&top));
    let (web, chain) = (middle.sign(|_| {}), [middle.pem.as_str()]);
    let bundles: [&[&str]; 2] = [&[&top.pem], &[&top.pem, &middle.pem]];
    for bundle in bundles {
        for (company, its_name) in [(&top, "top"), (&middle, "middle")] {
            let list = encoded_otherwise(company, its_name).revoked();
            assert_eq!(name([bundle, &[&list]], &web, &chain), REVOKED);
        }
        let foreign = CompanyCa::new("other").revoked();
        assert_eq!(name([bundle, &[&foreign]], &web, &chain), "web");
    }
}

#[test]
fn no_block_of_a_file_is_skipped() {
    let (first, second) = (CompanyCa::new("first"), CompanyCa::new("second"));
    let clients = [first.sign(|_| {}), second.sign(|_| {})];
    let joins: [fn(&str, &str) -> String; 4] = [
        |one, other| format!("\u{feff}{one}\u{feff}{other}"),
        |one, other| format!("{}{other}", one.trim_end()),
        |one, other| format!("{}\u{feff}{other}", one.trim_end()),
        |one, other| format!("subject=x\n{one}\n{other}").replace('\n', "\r\n"),
    ];
    for join in joins {
        let authorities = join(&first.pem, &second.pem);
        let lists = join(&first.revoked(), &second.revoked());
        for client in &clients {
            assert_eq!(name([&[&authorities], &[]], client, &[]), "web");
            assert_eq!(name([&[&authorities], &[&lists]], client, &[]), REVOKED);
        }
        let (certs, own) = (OperatorCerts::default(), &clients[0]);
        let chain = join(&own.certificate.pem(), &first.pem);
        let key = join(&own.key.serialize_pem(), "");
        certs
            .set_server_cert(chain.as_bytes(), key.as_bytes())
            .expect("they match");
        assert_eq!(certs.server_cert().expect("it is served").cert.len(), 2);
    }
    let damages: [fn(&str) -> String; 4] = [
        |block| format!(" {block}"),
        |block| block[1..].to_owned(),
        |block| block[..block.len() / 2].to_owned(),
        |block| {
            block
                .replace("BEGIN ", "BEGIN TRUSTED ")
                .replace("END ", "END TRUSTED ")
        },
    ];
    let believe = |authorities: &str, lists: &str| {
        OperatorCerts::default().trust_client_cas(authorities.as_bytes(), lists.as_bytes())
    };
    for damage in damages {
        let damaged = Err(CertError::DamagedBlock);
        assert_eq!(believe(&(damage(&second.pem) + &first.pem), ""), damaged);
        assert_eq!(
            believe(&first.pem, &(first.revoked() + &damage(&second.revoked()))),
            damaged
        );
    }
    let mixed = believe(&first.pem, &(first.revoked() + &second.pem));
    assert_eq!(mixed, Err(CertError::CertificateAmongLists));
}

#[test]
fn a_certificate_that_cannot_be_used_is_refused_with_the_reason() {
    let ours = CompanyCa::new("ours");
    let odd = ours.sign(|params| {
        let mut policies = CustomExtension::from_oid_content(&[2, 5, 29, 32], vec![0x30, 0]);
        policies.set_criticality(true);
        params.custom_extensions.push(policies);
    });
    let reason = "has an unsupported critical extension";
    assert!(name([&[&ours.pem], &[]], &odd, &[]).contains(reason));
    let (certificate, key) = (odd.certificate.pem(), odd.key.serialize_pem());
    let served = OperatorCerts::default().set_server_cert(certificate.as_bytes(), key.as_bytes());
    assert!(served.expect_err("it is odd").to_string().contains(reason));
}

/// What `openssl x509 -req` and `openssl ca -gencrl` of OpenSSL 3.0 make without extensions.
const CERTIFICATE_1: &str = "\
-----BEGIN CERTIFICATE-----
MIHEMHgCAQEwBQYDK2VwMA4xDDAKBgNVBAMMA29sZDAgFw0yNjEyMjYxNTQwMzha
GA8yMTI2MTIwMjE1NDAzOFowDjEMMAoGA1UEAwwDb2xkMCowBQYDK2VwAyEAwB6Q
joKE+lADvCalVMb0HMWRO2NHXrHvEHz7nP1BG5owBQYDK2VwA0EA+ZtoKDU5s9sq
7zO0AGZ5hdnAiHwAP9wploTXdY18LGCnAU60+x1Dhr+U+piLnkB9RtgCoVuUHipJ
Dta65S71DA==
-----END CERTIFICATE-----
";
const LIST_1: &str = "\
-----BEGIN X509 CRL-----
MIGBMDUwBQYDK2VwMA4xDDAKBgNVBAMMA29sZBcNMjYxMjI2MTU0MDM4WhcNMjcw
MTI1MTU0MDM4WjAFBgMrZXADQQDIzhbmYjRgCObCb3L3Vr7tfmfJk4SH33+emG7H
BWsbSidwG6v+YdrRlAf30u/Ffepz3yTkhsAEqpW0rB7DMBoJ
-----END X509 CRL-----
";

#[test]
fn only_an_authority_may_be_of_version_1() {
    let (certs, certificate) = (OperatorCerts::default(), CERTIFICATE_1.as_bytes());
    certs
        .trust_client_cas(certificate, b"")
        .expect("it is an authority");
    let error_of = |result: Result<(), CertError>| result.expect_err("it is too old").to_string();
    let list = error_of(certs.trust_client_cas(certificate, LIST_1.as_bytes()));
    assert!(
        list.starts_with("revocation list 1 has version 1"),
        "{list}"
    );
    let served = error_of(certs.set_server_cert(certificate, b""));
    assert!(served.contains("is not of version 3"), "{served}");
}

#[test]
fn a_chain_ends_with_its_earliest_certificate() {
    let (ours, end) = (CompanyCa::new("ours"), date_time_ymd(2020, 1, 1));
    let (own, ended) = (
        ours.sign(|_| {}),
        ours.sign(|params| params.not_after = end),
    );
    let (chain, key) = (
        own.certificate.pem() + &ended.certificate.pem(),
        own.key.serialize_pem(),
    );
    let certs = OperatorCerts::default();
    certs
        .set_server_cert(chain.as_bytes(), key.as_bytes())
        .expect("they match");
    let ends = certs.expires_at().map(|ends| ends.as_secs());
    assert_eq!(ends, Some(end.unix_timestamp().unsigned_abs()));
    assert!(
        certs
            .time_left_if_expiring()
            .is_some_and(|left| left.is_zero())
    );
}
