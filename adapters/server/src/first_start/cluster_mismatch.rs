//! Keeps a server from serving the data of another cluster than its operator means.

use crate::data_dir::members_file;
use crate::data_dir::small_files;
use crate::settings::Join;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::ids::ClusterId;
use tenure_core::config::SharedConfig;
use tenure_core::groups;
use tenure_host::Status;
use tenure_http::client::groups::GroupNetwork;
use tenure_http::client::{HttpRequest, send_to_address};
use tenure_rt::net::{Dialer, resolve_all};
use tenure_rt::sync::watch;
use tenure_rt::tls::is_other_cluster_error;
use tenure_rt::{clock, spawn};
use tenure_tcp::DiscoveryHandle;

/// The file that says which cluster replaces that of the data directory.
const SUPERSEDED: &str = "superseded";
/// How long a name may take to resolve. The system waits 5 s for a name server that is down.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(7);
/// How long a server may take to name its cluster.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a server does not use its data directory.
#[derive(Debug, thiserror::Error)]
pub enum OtherClusterError {
    /// The server has met a cluster that was restored from a backup of its own.
    #[error(
        "{0} has the data of a cluster that a restored one has replaced, or of a forgotten group: save it with \
         `tenure snapshot save FILE --data DIR`, then empty the directory, and join the restored cluster. To undo \
         that restore, stop its servers for good, and restore that file; if it has granted no lock and joined no groups, \
         remove {0}/{SUPERSEDED} instead"
    )]
    Superseded(PathBuf),
    /// The server is to join another cluster than the one whose data it has.
    #[error(
        "{dir} has the data of cluster {own}, but {address} belongs to cluster {other}: to join that one, \
         save the data with `tenure snapshot save FILE --data DIR`, and empty the directory. To stay in the \
         present cluster, start without the invitation"
    )]
    Invited {
        /// The data directory.
        dir: PathBuf,
        /// The cluster of its data.
        own: ClusterId,
        /// The address to join at.
        address: String,
        /// The cluster at that address.
        other: ClusterId,
    },
    /// The server is to join servers that it cannot talk to.
    #[error(
        "{0} has data, but {1} has another token key: to join another cluster, save the data with \
         `tenure snapshot save FILE --data DIR`, and empty the directory. If it is \
         the same cluster, the token key here is older than that of the other servers: copy their newest file"
    )]
    OtherKey(PathBuf, String),
}

/// Records what replaces the cluster of `dir`, so that no restart serves its data.
pub(crate) fn write_superseded_marker(dir: &Path, by: impl Display) {
    if let Err(error) = small_files::replace_durably(dir, SUPERSEDED, format!("{by}\n").as_bytes())
    {
        tracing::error!(%error, "the file `{SUPERSEDED}` can't be written: do not start this server again");
    }
}

/// Removes that record from a directory that gets new data.
pub(super) fn remove_superseded_marker(dir: &Path) -> io::Result<()> {
    match std::fs::remove_file(dir.join(SUPERSEDED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

pub(crate) fn check_not_superseded(dir: &Path) -> Result<(), OtherClusterError> {
    match dir.join(SUPERSEDED).exists() {
        true => Err(OtherClusterError::Superseded(dir.to_owned())),
        false => Ok(()),
    }
}

/// Asks the other groups, if there are any, whether the group of the data in `dir` may still serve.
pub(crate) async fn check_group_standing(
    dir: &Path,
    shared: &SharedConfig,
    dialer: Dialer,
) -> Result<(), OtherClusterError> {
    let standing = groups::check_standing(&GroupNetwork::new(dialer, drop), shared).await;
    standing.map_err(|reason| {
        tracing::error!("{reason}");
        write_superseded_marker(dir, reason);
        OtherClusterError::Superseded(dir.to_owned())
    })
}

/// What the server at an address to join belongs to.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum ClusterProbe {
    Cluster(ClusterId),
    OtherKey,
}

impl ClusterProbe {
    fn is_foreign_to(self, own: ClusterId) -> bool {
        match self {
            Self::Cluster(other) => other != own && !other.succeeds(own) && !own.succeeds(other),
            Self::OtherKey => true,
        }
    }
}

/// Compares the cluster of the data in `dir` with the one that the server is told to join. The
/// invitation may stay in the settings after it was used, and all members may start at once. So the
/// server starts if none answers.
pub(super) async fn check_join_target_cluster(
    dir: &Path,
    own: ClusterId,
    how: &Join,
    dialer: &Dialer,
) -> Result<(), OtherClusterError> {
    let names = how.addresses.iter().filter(|_| how.proof.is_some());
    let probes = names.map(|name| (name, spawn(probe_cluster_ids(dialer.clone(), name.clone()))));
    let mut answers = Vec::new();
    for (name, probes) in probes.collect::<Vec<_>>() {
        let found = probes.await.unwrap_or_default();
        answers.extend(found.into_iter().map(|found| (name.clone(), found)));
    }
    // The founders of a group have joined at its home, whose ID changes with each restore.
    if members_file::load_config(dir).is_some_and(|shared| !shared.directory().is_home()) {
        answers.retain(
            |(_, found)| !matches!(found, ClusterProbe::Cluster(cluster) if !cluster.succeeds(own)),
        );
    }
    match find_conflicting_cluster(own, answers) {
        None => Ok(()),
        Some((address, ClusterProbe::OtherKey)) => {
            Err(OtherClusterError::OtherKey(dir.into(), address))
        }
        Some((_, ClusterProbe::Cluster(other))) if other.succeeds(own) => {
            write_superseded_marker(dir, other);
            Err(OtherClusterError::Superseded(dir.to_owned()))
        }
        Some((address, ClusterProbe::Cluster(other))) => Err(OtherClusterError::Invited {
            dir: dir.to_owned(),
            own,
            address,
            other,
        }),
    }
}

/// The answer that forbids the start, if any. An address that has gone to another cluster does no harm
/// while another one leads to the `own` cluster.
fn find_conflicting_cluster(
    own: ClusterId,
    mut answers: Vec<(String, ClusterProbe)>,
) -> Option<(String, ClusterProbe)> {
    answers.sort_by_key(|(_, found)| match *found {
        ClusterProbe::Cluster(other) if other.succeeds(own) => 0,
        ClusterProbe::Cluster(other) if other == own => 1,
        ClusterProbe::Cluster(_) | ClusterProbe::OtherKey => 2,
    });
    let first = answers.into_iter().next();
    first.filter(|(_, found)| *found != ClusterProbe::Cluster(own))
}

/// Asks at an address to join until a server there names its cluster, which may replace this one.
/// That server may have been down at this one's start. Runs at most until this server stops. It
/// warns of an answer that is not from the `expected` cluster. Returns whether all answers are from
/// clusters that no restore relates to this one.
pub(crate) async fn poll_for_successor_cluster(
    dialer: Dialer,
    name: String,
    expected: Option<ClusterId>,
    finder: DiscoveryHandle,
    status: watch::Receiver<Status>,
) -> bool {
    while status.has_changed().is_ok() {
        let answers = probe_cluster_ids(dialer.clone(), name.clone()).await;
        for found in &answers {
            if expected.is_some_and(|expected| *found != ClusterProbe::Cluster(expected)) {
                tracing::warn!(
                    "{name}, a listed host or an address to join, has another cluster or token key than this server, so both may \
                     grant the same lock: stop the server that has the wrong data, or correct the address"
                );
            }
            if let ClusterProbe::Cluster(cluster) = found {
                finder.on_cluster_found(*cluster).await;
            }
        }
        if !answers.is_empty() {
            return answers
                .iter()
                .all(|answer| answer.is_foreign_to(finder.cluster()));
        }
        clock::sleep(ANSWER_TIMEOUT).await;
    }
    false
}

async fn probe_cluster_ids(dialer: Dialer, name: String) -> Vec<ClusterProbe> {
    let probe = |address, name: String| {
        let dialer = dialer.clone();
        async move {
            let request = HttpRequest::get("/v1/cluster");
            let answer = send_to_address(&dialer, address, &name, &request);
            match clock::timeout(ANSWER_TIMEOUT, answer).await? {
                Ok((_, body)) => {
                    ClusterId::from_hex(body["cluster"].as_str()?).map(ClusterProbe::Cluster)
                }
                Err(error) => is_other_cluster_error(&error).then_some(ClusterProbe::OtherKey),
            }
        }
    };
    ask_all_addresses(&name, probe).await
}

/// Asks all addresses of a name at once, and returns their answers. `ask` gets an address and the name.
pub(super) async fn ask_all_addresses<T, F>(
    name: &str,
    ask: impl Fn(SocketAddr, String) -> F,
) -> Vec<T>
where
    T: Send + 'static,
    F: Future<Output = Option<T>> + Send + 'static,
{
    let addresses = clock::timeout(RESOLVE_TIMEOUT, resolve_all(name)).await;
    let addresses = addresses.and_then(Result::ok).unwrap_or_default();
    let mut tasks = Vec::new();
    for address in addresses {
        tasks.push(spawn(ask(address, name.to_owned())));
    }
    let mut answers = Vec::new();
    for task in tasks {
        answers.extend(task.await.ok().flatten());
    }
    answers
}

#[cfg(test)]
mod tests {
    use super::{ClusterProbe, find_conflicting_cluster};
    use tenure_core::base::ids::ClusterId;

    #[test]
    fn a_cluster_is_not_foreign_to_its_restored_one() {
        let old = ClusterId([1; 16]);
        let related = [old, old.successor([3; 8])];
        for own in related {
            assert!(ClusterProbe::Cluster(ClusterId([2; 16])).is_foreign_to(own));
            for other in related {
                assert!(!ClusterProbe::Cluster(other).is_foreign_to(own));
            }
        }
    }

    #[test]
    fn only_the_own_cluster_outweighs_a_foreign_one_and_nothing_a_successor() {
        let id = ClusterId([1; 16]);
        let [own, foreign, successor] =
            [id, ClusterId([2; 16]), id.successor([3; 8])].map(ClusterProbe::Cluster);
        let cases = [
            (vec![], None),
            (vec![foreign, ClusterProbe::OtherKey, own], None),
            (vec![foreign], Some(foreign)),
            (vec![ClusterProbe::OtherKey], Some(ClusterProbe::OtherKey)),
            (vec![own, foreign, successor], Some(successor)),
        ];
        for (answers, expected) in cases {
            let named = answers.iter().map(|found| (String::new(), *found));
            let found = find_conflicting_cluster(id, named.collect()).map(|(_, found)| found);
            assert_eq!(found, expected, "{answers:?}");
        }
    }
}
