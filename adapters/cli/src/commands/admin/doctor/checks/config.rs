//! Checks that the servers have the same configuration, that its addresses are right, and that it has room.

use super::{Check, ClusterFindings, alerts, format_server_groups, group_servers_by};
use crate::connect::cluster_status::ClusterState;
use tenure_core::base::value_parsers::Address;
use tenure_server::bodies::{BoundBody, MemberBody};

const GROUP: &str = "configuration";

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = vec![check_config_versions(&found.servers)];
    checks.extend(found.config.members.iter().flat_map(check_member_addresses));
    for (id, configured, own) in &found.changed_addresses {
        checks.push(changed_address_check(*id, configured, own));
    }
    checks.extend(found.bounds.iter().filter_map(check_bound));
    checks
}

fn check_bound(bound: &BoundBody) -> Option<Check> {
    let summary = format!(
        "the configuration has {} of at most {} {}",
        bound.used,
        bound.max,
        bound.name.replace("api_", "API ")
    );
    (bound.used * 10 >= bound.max * 9).then(|| {
        alerts::CONFIG_FULL.warning(summary).with_cause("at the bound, further ones are refused")
            .with_fix("remove users, keys or zones that are not used, or give several users one permission by a pattern such as 'qa-*'")
    })
}

/// Compares the shared configuration by the number of its last change and its hash.
fn check_config_versions(servers: &ClusterState) -> Check {
    let groups = group_servers_by(servers, |status| (status.change, status.hash.clone()));
    let changes = group_servers_by(servers, |status| status.change);
    let all = format_server_groups(&groups, |(change, hash)| format!("change {change} {hash}"));
    if groups.len() <= 1 {
        Check::good(GROUP, format!("all servers have the same: {all}"))
    } else if groups.len() > changes.len() {
        alerts::CONFIG_DIFFERS.error("the servers have different histories of one cluster")
            .with_cause(all)
            .with_fix("a data directory was copied or restored: remove the server that differs from the others, and its data \
                  (docs/operate/disaster-recovery.md, Disk images)")
    } else {
        alerts::CONFIG_DIFFERS.warning("some servers have an older configuration")
            .with_cause(all)
            .with_fix("run this again in a few seconds; if it persists, check the network of the servers that stay behind")
    }
}

/// Results for addresses of a member that are invalid. Servers of an earlier version accepted any
/// text.
fn check_member_addresses(member: &MemberBody) -> impl Iterator<Item = Check> {
    let id = member.id;
    let all = [
        ("peer", &member.peer),
        ("client", &member.client),
        ("http", &member.http),
    ];
    let stored = all.into_iter().filter(|(_, address)| !address.is_empty());
    stored.filter_map(move |(kind, address)| {
        let error = Address::parse(address).err()?.to_string();
        let summary = format!("the {kind} address of server {id} is invalid: {address:?}");
        let fix = format!("tenure member set {id} {kind}=HOST:PORT");
        Some(
            alerts::WRONG_ADDRESS
                .error(summary)
                .with_cause(error)
                .with_fix(fix),
        )
    })
}

fn changed_address_check(id: u64, configured: &str, own: &str) -> Check {
    let summary = format!(
        "server {id} listens for other servers at {own}, but is configured as {configured}"
    );
    alerts::WRONG_ADDRESS.warning(summary)
        .with_cause("it has moved, or its address is wrong: unless that address is forwarded, a server that starts does not find it")
        .with_fix(format!("tenure member set {id} peer={own}"))
}
