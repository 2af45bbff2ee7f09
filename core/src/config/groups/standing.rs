//! Tells a group that it was replaced or forgotten.
//!
//! Changes of home are numbered by their slots, which also rise through a restore. Each directory from
//! the start of a group on lists its cluster, until it is replaced or forgotten. So a complete directory
//! that is later than a group's own, and lacks its cluster, is a proof. It may come from any server, also
//! from one without a majority.

use super::{GroupStage, ServerGroup};
use crate::base::ids::{ChangeId, ClusterId, ServerGroupId};
use crate::config::SharedConfig;
use serde::{Deserialize, Serialize};

/// What one group knows of another one.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct GroupStanding {
    /// The change of home after which the directory was like this. Zero if it tells nothing.
    pub as_of: ChangeId,
    /// The cluster of the other group. `None` if that is forgotten.
    cluster: Option<ClusterId>,
}

impl SharedConfig {
    /// The newest change of home of which this configuration has all.
    pub fn last_change_of_home(&self) -> ChangeId {
        match self.directory.is_home() {
            true => self.version().change,
            false => self.directory.copied,
        }
    }

    /// What this group knows of the group `id`.
    pub fn standing_of(&self, id: ServerGroupId) -> GroupStanding {
        let directory = &self.directory;
        let cluster = if id == directory.own {
            Some(self.cluster)
        } else if id == ServerGroupId::HOME {
            directory.extension.map(|extension| extension.home_cluster)
        } else {
            let is_forgotten = directory.stage_of(id) == GroupStage::Forgotten;
            let listed = directory.groups.get(&id).filter(|_| !is_forgotten);
            listed.map(ServerGroup::cluster)
        };
        let is_complete = directory.copying == directory.copied;
        let is_known = is_complete && (cluster.is_some() || id != ServerGroupId::HOME);
        let as_of = is_known.then(|| self.last_change_of_home());
        GroupStanding {
            as_of: as_of.unwrap_or_default(),
            cluster,
        }
    }

    /// What the groups of `home` are told by a cluster that was restored from its backup without them, and
    /// so owns all zones. `None` in any other cluster, and until the node has applied the backup.
    pub(crate) fn standing_of_left_out_groups(&self, home: ClusterId) -> Option<GroupStanding> {
        let as_of = self.last_change_of_home();
        let cluster = None;
        let is_known = self.home_cluster().succeeds(home) && as_of > ChangeId::default();
        is_known.then_some(GroupStanding { as_of, cluster })
    }

    /// Whether another group's knowledge of this one proves that it must stop.
    ///
    /// A new or restored group without a copy of home never does, since any directory is later than its
    /// own. It serves no zone either.
    pub fn is_superseded_by(&self, standing: GroupStanding) -> bool {
        self.directory.has_first_copy()
            && standing.as_of > self.last_change_of_home()
            && standing.cluster != Some(self.cluster)
    }
}
