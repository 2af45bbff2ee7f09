use super::{BootstrapListeners, determine_data_dir_owner};
use crate::server::StartError;
use crate::settings::Settings;
use std::net::{Ipv4Addr, SocketAddr};
use tenure_core::base::ids::NodeId;
use tenure_disk::DirectoryOwner;
use tenure_rt::block_on;
use tenure_rt::net::{Dialer, Listener};
use tenure_rt::sync::watch;

const ONE: &str = r#"cluster = "shop"
id = 3
data = "data"
[members]
3 = { peer = "127.0.0.1:7602", client = "127.0.0.1:7601", http = "127.0.0.1:7600" }
"#;

fn begin(settings: &Settings) -> Result<DirectoryOwner, StartError> {
    let begun = block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (peers, clients) = (Listener::bind(any).await, Listener::bind(any).await);
        let lobby = BootstrapListeners {
            dialer: Dialer::PLAIN,
            for_peers: &peers.expect("a port is free"),
            for_clients: &clients.expect("a port is free"),
            wait_reason: &watch::channel(String::new()).0,
            restores: &watch::channel(None).0,
        };
        determine_data_dir_owner(settings, None, lobby).await
    });
    begun.expect("there is a runtime")
}

#[test]
fn a_list_of_one_founds_a_cluster_only_when_it_is_told_to() {
    let folder = tempfile::tempdir().expect("there is room");
    let listed = Settings::parse(ONE, &folder.path().join("tenure.toml")).expect("it is right");
    let mut founds = listed.clone();
    assert_eq!(founds.set_bootstrap(), Ok(()));

    assert!(matches!(
        begin(&listed),
        Err(StartError::SoleMemberEmpty { .. })
    ));
    assert!(!listed.data.exists(), "nothing was made");
    let first = begin(&founds).expect("it founds its cluster");
    assert_eq!(first.node, NodeId::new(3));
    assert_eq!(begin(&listed).expect("it goes on").cluster, first.cluster);
    // `--bootstrap` must not remain in a unit file until the disk is lost.
    assert!(matches!(begin(&founds), Err(StartError::NotEmpty { .. })));

    std::fs::remove_dir_all(&listed.data).expect("it is there");
    assert!(matches!(
        begin(&listed),
        Err(StartError::SoleMemberEmpty { .. })
    ));
}

#[test]
fn a_development_server_needs_no_bootstrap_flag() {
    let folder = tempfile::tempdir().expect("there is room");
    let settings = Settings::for_dev_server(&folder.path().join("data"), 7600);
    for _ in 0..2 {
        assert_eq!(begin(&settings).expect("it begins").node, NodeId::new(1));
    }
}
