//! Refuses a restore that would give a second cluster beside one that this server can see.
//!
//! A server first shows on its HTTP port that it restores, and only then asks the other hosts. So of two restores
//! that can reach each other, at least one sees the other, and ends before it has any data. The new cluster's ID
//! stays secret until then, because the old servers stop when they learn it.

use super::RestoreRefusal;
use crate::base::ids::ClusterId;
use crate::config::{Member, SharedConfig};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// The lost disk may be the leader's. The others get at least this long to elect a new one.
const ELECTION_WAIT_MIN: Duration = Duration::from_secs(3);

/// What answers at an address of a host.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum HostAnswer {
    /// A server that restores a backup of this cluster.
    Restoring(ClusterId),
    /// A server of this cluster that knows a leader, or needs no other server to become one.
    WithLeader(ClusterId),
    /// A server of this cluster that knows no leader.
    WithoutLeader(ClusterId),
    /// A server that is ready, but does not name its cluster, as with another token key.
    Ready,
}

/// What a restore does after a host has answered without a conflict.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum HostVerdict {
    /// The host does not prevent the restore.
    Proceed,
    /// Its cluster may be electing a leader.
    AskAgain,
}

/// Which clusters at a host conflict with the restore.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Conflicts {
    /// The host is in `hosts`.
    Any,
    /// The host is in `hosts`, which may also list the servers of the other groups.
    SameGroup,
    /// Only the backup names the host. The backup's own cluster stops when it meets the restored one.
    OtherRestore,
}

/// One host that a restore asks before it changes anything.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HostCheck {
    http: String,
    conflicts: Conflicts,
    backup: ClusterId,
    election_wait: Duration,
}

impl HostCheck {
    /// The checks of the server `own`. `listed` has the HTTP addresses of the other `hosts` in its file.
    /// `joins_groups` is whether it restores one of several groups, while others run.
    pub fn all(
        backup: &SharedConfig,
        own: &Member,
        listed: &[String],
        joins_groups: bool,
    ) -> Vec<Self> {
        let check = |http: &String, conflicts| Self {
            http: http.clone(),
            conflicts,
            backup: backup.cluster(),
            election_wait: ELECTION_WAIT_MIN.max(backup.election_timeout().silence_max()),
        };
        let of_listed = match joins_groups {
            true => Conflicts::SameGroup,
            false => Conflicts::Any,
        };
        let mut checks = Vec::from_iter(listed.iter().map(|http| check(http, of_listed)));
        // At another address, this may be a trial that must not depend on the real servers. Among groups,
        // home decides which restore counts.
        let members = backup.members().iter().map(|member| &member.http);
        if !joins_groups && members.clone().any(|http| *http == own.http) {
            let unlisted = members.filter(|http| **http != own.http && !listed.contains(http));
            checks.extend(unlisted.map(|http| check(http, Conflicts::OtherRestore)));
        }
        checks
    }

    /// The host's HTTP address.
    pub fn http(&self) -> &str {
        &self.http
    }

    /// Decides by the answers of the host's addresses, `elapsed` after it was first asked.
    pub fn decide(
        &self,
        answers: &[HostAnswer],
        elapsed: Duration,
    ) -> Result<HostVerdict, RestoreRefusal> {
        let http = &self.http;
        let mut verdict = HostVerdict::Proceed;
        for answer in answers.iter().filter(|answer| self.is_relevant(**answer)) {
            let reason = match answer {
                HostAnswer::Restoring(_) => format!(
                    "{http} is restoring a backup too. Restore on only one server, and let the others join it"
                ),
                HostAnswer::WithLeader(_) | HostAnswer::Ready => format!(
                    "{http} belongs to a cluster that has a leader. To add this server to that cluster, start it with \
                     the --join and --invite that `tenure member replace` or `tenure member invite` prints. To give \
                     up that cluster, stop all its servers first"
                ),
                HostAnswer::WithoutLeader(_) => {
                    if elapsed < self.election_wait {
                        verdict = HostVerdict::AskAgain;
                    }
                    continue;
                }
            };
            return Err(RestoreRefusal::new(reason));
        }
        Ok(verdict)
    }

    fn is_relevant(&self, answer: HostAnswer) -> bool {
        match answer {
            _ if self.conflicts == Conflicts::Any => true,
            HostAnswer::Ready => false,
            HostAnswer::Restoring(source) => source == self.backup,
            HostAnswer::WithLeader(cluster) | HostAnswer::WithoutLeader(cluster) => {
                cluster.succeeds(self.backup)
                    || cluster == self.backup && self.conflicts == Conflicts::SameGroup
            }
        }
    }
}
