//! The first release stored the addresses of members without a check. A cluster with wrong ones
//! starts, and `tenure member set` mends them.

use serde_json::Value;
use tenure_core::base::ids::{ClusterId, Incarnation, NodeId};
use tenure_core::config::{Member, SharedConfig};
use tenure_disk::{DirectoryOwner, Disk, DiskOptions};
use tenure_tests::members::Members;

const MEMBERS: [usize; 3] = [1, 2, 3];

/// A member as an operator might have typed it. No server has a correct address for its peers.
fn mistyped(members: &Members, member: usize) -> Member {
    let (client, http) = (members.client(member), members.http(member));
    let (client, http) = match member {
        1 => (format!(" {client}"), format!("http://{http}/")),
        2 => (client.ip().to_string(), String::new()),
        _ => (format!("\"{client}\""), format!("{}:0", http.ip())),
    };
    Member {
        node: NodeId::new(member as u64),
        peer: format!("{} ", members.peer(member)),
        client,
        http,
        ..Member::default()
    }
}

/// Writes the data directory of a member with the library, since the program refuses such addresses.
fn store(members: &Members, member: usize) {
    let file = members.config_file(member);
    std::fs::write(&file, members.listen_config(member)).expect("there is room");
    let all = MEMBERS.map(|member| mistyped(members, member));
    let genesis = SharedConfig::genesis(ClusterId([7; 16]), all.into()).expect("it can be stored");
    let owner = DirectoryOwner {
        cluster: genesis.cluster(),
        node: NodeId::new(member as u64),
    };
    let identity = owner.identity(Incarnation::new(member as u64));
    let formatted = Disk::format(
        &members.data(member),
        identity,
        genesis.encode(),
        &DiskOptions::default(),
    );
    formatted.expect("there is room");
}

/// The addresses of all members in the shared configuration.
fn addresses(members: &Members) -> Vec<[String; 3]> {
    let listed = members.run_member_command(&["ls"], &["-o", "json"]);
    let listed: Value = serde_json::from_str(&listed).expect("it is JSON");
    let listed = listed["members"].as_array().expect("they are listed");
    let of = |member: &Value| {
        ["peer", "client", "http"].map(|kind| member[kind].as_str().expect("it is text").to_owned())
    };
    listed.iter().map(of).collect()
}

#[test]
fn wrong_addresses_that_are_stored_open_and_are_mended() {
    let mut members = Members::new(3);
    for member in MEMBERS {
        store(&members, member);
    }
    members.start_all();
    let wrong = MEMBERS.map(|member| mistyped(&members, member));
    assert_eq!(
        addresses(&members),
        wrong.map(|it| [it.peer, it.client, it.http])
    );

    let right = MEMBERS.map(|it| [members.peer(it), members.client(it), members.http(it)]);
    let right = right.map(|addresses| addresses.map(|address| address.to_string()));
    for (member, addresses) in MEMBERS.iter().zip(&right) {
        // One at a time, while the others are still wrong.
        for (kind, address) in ["peer", "client", "http"].iter().zip(addresses) {
            members.run_member_command(
                &["set"],
                &[&member.to_string(), &format!("{kind}={address}")],
            );
        }
    }
    for member in MEMBERS {
        members.kill(member);
    }
    members.start_all();
    assert_eq!(addresses(&members), right);

    // Without TLS the token key lets no client in, so there is no advice to replace it.
    let removed = members.try_member_command(&["remove"], &["3"]);
    assert!(
        removed.status.success() && removed.stderr.is_empty(),
        "{removed:?}"
    );
}
