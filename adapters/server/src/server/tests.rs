use super::{Listeners, StartError};
use crate::http_thread::HttpListener;
use crate::security::ServerTls;
use crate::settings::Settings;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_core::wal::superblock::SuperblockError;
use tenure_disk::DiskError;
use tenure_rt::block_on;
use tenure_rt::net::Listener;
use tenure_rt::tls::OperatorCerts;

/// A start lasts long if the log is large, and meanwhile the next step of a rotation may arrive.
#[test]
fn a_token_key_that_changes_during_the_start_counts_for_certificates_too() {
    let folder = tempfile::tempdir().expect("there is room");
    let settings = Settings::for_dev_server(folder.path(), 7600);
    let (before, after) = ([1; 32], Secrets::new([2; 32]));
    let found = after.clone().with_second_key(SecondKeyRole::Old, before);
    let secure = |secrets| {
        let made = ServerTls::new(secrets, &settings.member, true, OperatorCerts::default());
        made.expect("the keys are good")
    };
    let security = block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listening = Listeners {
            peers: Listener::bind(any).await.expect("a port is free"),
            clients: Listener::bind(any).await.expect("a port is free"),
            http: HttpListener::listen(any, None)
                .await
                .expect("a port is free"),
            has_tls: true,
            operator_certs: OperatorCerts::default(),
        };
        let secured = listening.with_certificate(Some(secure(&found)), &after, &settings);
        secured.map(|(_, security)| security)
    });
    let security = security.expect("there is a runtime").expect("it starts");
    // This is the oldest authority whose certificates it accepts.
    let named = |security: ServerTls| security.build_keyring(&after, false).authority;
    assert_eq!(named(security), named(secure(&after)));
}

#[test]
fn data_of_a_newer_version_is_not_treated_as_damaged() {
    let message = |error| StartError::from(DiskError::Superblock("data".into(), error)).to_string();
    for newer in [
        SuperblockError::Version { found: 9 },
        SuperblockError::Level { found: 9 },
    ] {
        let message = message(newer);
        assert!(message.ends_with("a newer version of Tenure"), "{message}");
    }
    let damaged = message(SuperblockError::QuorumLost { readable: 0 });
    assert!(damaged.contains("tenure member replace"), "{damaged}");
}
