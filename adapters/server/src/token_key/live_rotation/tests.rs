use super::KeyRotation;
use crate::security::ServerTls;
use crate::settings::Settings;
use crate::token_key;
use std::path::Path;
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::{Config, Member};
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_host::{NodeSender, config_channel};
use tenure_http::SharedKeyring;
use tenure_rt::block_on;
use tenure_rt::tls::{Authorities, OperatorCerts};

const OLD: [u8; 32] = [1; 32];
const NEW: [u8; 32] = [2; 32];

fn added() -> Secrets {
    Secrets::new(OLD).with_second_key(SecondKeyRole::New, NEW)
}

fn swapped() -> Secrets {
    Secrets::new(NEW).with_second_key(SecondKeyRole::Old, OLD)
}

/// The first of some servers with these secrets. The others have no address for HTTP, so they cannot
/// be asked.
fn first_of(
    servers: u64,
    data: &Path,
    secrets: &Secrets,
    sender: &NodeSender,
) -> (KeyRotation, SharedKeyring) {
    let settings = Settings::for_dev_server(data, 7600);
    let members = (1..=servers).map(|number| Member {
        node: NodeId::new(number),
        peer: format!("127.0.0.1:{}", 7600 + number),
        ..Member::default()
    });
    let config = Config::new(ClusterId([1; 16]), NodeId::new(1), members.collect());
    let config = config.expect("it is right");
    let security = ServerTls::new(
        secrets,
        &config.members()[0],
        true,
        OperatorCerts::default(),
    );
    let security = security.expect("the key is good");
    let (_, published) = config_channel(config);
    KeyRotation::new(&settings, secrets, &security, &published, sender)
}

/// While a file is written in parts, it may have only its first line for a moment.
#[test]
fn a_key_is_dropped_only_when_two_looks_in_a_row_find_the_same_file() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = token_key::path_in_data_dir(folder.path());
    let (both, only) = (swapped(), Secrets::new(NEW));
    let (sender, _inbox) = NodeSender::new();
    let (mut rotation, _keyrings) = first_of(2, folder.path(), &both, &sender);
    block_on(async {
        for (found, used) in [
            (&only, &both),
            (&both, &both),
            (&only, &both),
            (&only, &only),
        ] {
            std::fs::write(&file, token_key::to_file_text(found)).expect("there is room");
            rotation.reload().await.expect("the node runs");
            assert_eq!(rotation.secrets, *used);
        }
    })
    .expect("there is a runtime");
}

/// A backup or a tool may put an older file back, on one server or on all.
#[test]
fn a_file_from_an_earlier_step_changes_nothing() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = token_key::path_in_data_dir(folder.path());
    let (old, new) = (Secrets::new(OLD), Secrets::new(NEW));
    let (sender, _inbox) = NodeSender::new();
    for (used, older) in [
        (swapped(), &old),
        (swapped(), &added()),
        (new.clone(), &swapped()),
        (new, &added()),
    ] {
        let (mut rotation, _keyrings) = first_of(2, folder.path(), &used, &sender);
        std::fs::write(&file, token_key::to_file_text(older)).expect("there is room");
        for _ in 0..3 {
            let reloaded = block_on(rotation.reload()).expect("there is a runtime");
            reloaded.expect("the node runs");
        }
        assert_eq!(rotation.secrets, used);
        assert!(rotation.last_problem.contains("is older than"));
    }
}

/// A server that still signs with the old key cannot prove the new authority to a client, and
/// computes tokens from the old key.
#[test]
fn new_api_keys_and_counts_wait_until_all_servers_sign_by_the_new_key() {
    let folder = tempfile::tempdir().expect("there is room");
    for (secrets, servers, named) in [(added(), 1, OLD), (swapped(), 2, OLD), (swapped(), 1, NEW)] {
        let (sender, inbox) = NodeSender::new();
        // The node has ended, so asking it is an error.
        drop(inbox);
        let (mut rotation, keyrings) = first_of(servers, folder.path(), &secrets, &sender);
        let is_counted = block_on(async {
            rotation.compare_keys_with_peers().await;
            rotation.count_old_key_uses().await.is_err()
        });
        assert_eq!(is_counted.expect("there is a runtime"), named == NEW);
        let authorities = Authorities::from_secrets(&Secrets::new(named)).expect("the key is good");
        let published = keyrings.current().authority.to_string();
        assert_eq!(published, authorities.signing_id().to_string());
    }
}

/// An owner of the old key could invite a server, and so learn the new key.
#[test]
fn a_server_that_joins_hears_no_token_key_while_there_are_two() {
    let folder = tempfile::tempdir().expect("there is room");
    let (sender, _inbox) = NodeSender::new();
    for (secrets, has_token_key) in [
        (Secrets::new(OLD), true),
        (added(), false),
        (swapped(), false),
        (Secrets::new(NEW), true),
    ] {
        let (_rotation, keyrings) = first_of(1, folder.path(), &secrets, &sender);
        let cluster = keyrings.current().cluster;
        let cluster = cluster.expect("it speaks TLS");
        assert_eq!(cluster.token_key.is_some(), has_token_key);
    }
}

#[test]
fn a_restart_keeps_the_time_of_the_swap_but_not_that_of_another_rotation() {
    let long_ago = tenure_core::base::time::TimeOfDay::from_millis(7);
    for (ids, is_kept) in [(token_key::key_id(&swapped()), true), ("a+b".into(), false)] {
        let data = tempfile::tempdir().expect("there is room");
        crate::data_dir::swap_time_file::read_or_store(data.path(), &ids, long_ago);
        let (mut rotation, keyring) = first_of(1, data.path(), &swapped(), &NodeSender::new().0);
        block_on(rotation.compare_keys_with_peers()).expect("the runtime starts");
        assert_eq!(keyring.current().in_use_since == long_ago, is_kept);
    }
}
