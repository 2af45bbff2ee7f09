//! The directory of a group that is restored from a backup, which may be older than moves and other groups.
//!
//! Another group asks home: home records its new cluster, and it serves nothing before it has copied the
//! present directory. Home asks all other groups before it starts, and takes the newest of what they know.
//!
//! A move begins only when all groups have its plan, so any group can name all owners. That does not hold
//! for a new or restored group before its first copy: it knows no more than its backup.
//!
//! If the source of a running move is lost, only the target can tell whether it has the zones. One that
//! answers as a cluster has them. A silent one may have them, so it blocks until an operator forgets it.

use super::{Directory, GroupInvite, GroupStage, MoveOutcome, MoveStage, ServerGroup, ZoneMove};
use crate::base::ids::{ChangeId, ClusterId, ServerGroupId};
use crate::base::time::ClusterTime;
use crate::config::{ChangeConflict, Member, SharedConfig};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

/// A configuration, and the agreed time of its group at which it was current.
pub type ConfigAt = (SharedConfig, ClusterTime);

/// No secret has this hash. The group stays listed, and can be invited again.
const CLOSED_INVITE: GroupInvite = GroupInvite {
    secret_hash: [0; 32],
    count: u8::MAX,
    until: ClusterTime::ZERO,
};

impl Directory {
    /// Ends a running move whose source is lost, unless its target may have started.
    fn abort_move_from(&mut self, lost: ServerGroupId) -> Result<(), ChangeConflict> {
        let Some(running) = self
            .running_move()
            .filter(|zone_move| zone_move.source == lost)
        else {
            return Ok(());
        };
        let has_begun = !matches!(running.stage, MoveStage::Planned { .. });
        if has_begun && self.stage_of(running.plan.target) != GroupStage::Forgotten {
            return Err(ChangeConflict::MoveUndecided);
        }
        self.end_move(MoveOutcome::SourceLost);
        Ok(())
    }

    fn mark_forgotten(&mut self, id: ServerGroupId) -> Result<(), ChangeConflict> {
        let first_heir = self.next_group_id()?;
        let group = self.group_mut(id)?;
        group.first_heir.get_or_insert(first_heir);
        (group.invite, group.servers) = (None, Vec::new());
        Ok(())
    }

    pub(super) fn forget_group(&mut self, id: ServerGroupId) -> Result<(), ChangeConflict> {
        self.abort_move_from(id)?;
        self.mark_forgotten(id)
    }

    pub(super) fn replace_cluster(
        &mut self,
        id: ServerGroupId,
        cluster: ClusterId,
        server: &Member,
    ) -> Result<(), ChangeConflict> {
        if !matches!(
            self.stage_of(id),
            GroupStage::Started | GroupStage::Forgotten
        ) {
            return Err(ChangeConflict::GroupIncomplete);
        }
        self.abort_move_from(id)?;
        let group = self.group_mut(id)?;
        (group.cluster, group.servers) = (cluster, vec![server.clone()]);
        group.first_heir = None;
        Ok(())
    }
}

impl SharedConfig {
    /// The configuration of a backup, for a cluster that owns all zones.
    pub(crate) fn without_groups(&self) -> Self {
        Self {
            directory: Directory {
                removed: self.directory.removed.clone(),
                ..Directory::default()
            },
            ..self.clone()
        }
    }

    /// The configuration of the backup of another group than home, for its new `cluster`.
    #[must_use]
    pub fn for_restored_group(&self, cluster: ClusterId) -> Self {
        let mut restored = self.clone();
        let directory = &mut restored.directory;
        (directory.copying, directory.copied) = Default::default();
        // A pause in the backup must not time out: the move may have been committed.
        directory.last_move = None;
        // Home may be older than the backup, and use these numbers.
        directory.removed.ids.clear();
        if let Some(own) = directory.groups.get_mut(&directory.own) {
            own.cluster = cluster;
        }
        restored
    }

    /// The name of a zone whose creation or move a `backup` knows, and this configuration does not, because
    /// home was restored from an older one. Two groups might serve that zone.
    pub fn zone_newer_in<'a>(&self, backup: &'a Self) -> Option<&'a str> {
        let removed = &self.directory.removed.ids;
        let mut zones = backup.zones.iter().filter(|(id, _)| !removed.contains(id));
        let newer = zones.find(|(id, zone)| {
            self.zones.get(id).is_none_or(|own| own.name != zone.name)
                || backup.directory.owner_record(**id) > self.directory.owner_record(**id)
        });
        newer.map(|(_, zone)| zone.name.as_str())
    }

    /// At home: whether it has the group of this `backup`. A home that was restored from before that group
    /// may have given its number to another one.
    pub fn has_group_of(&self, backup: &Self) -> bool {
        let own = backup.directory.own;
        self.directory.group_named(backup.directory.name_of(own)) == Some(own)
    }

    /// The newest change of home of which this has all, and the newest of which it has anything. The first
    /// counts more, since an unfinished copy may have brought almost nothing.
    fn knowledge_of_home(&self) -> (ChangeId, ChangeId) {
        let directory = &self.directory;
        match directory.is_home() {
            true => (self.version().change, self.version().change),
            false => (directory.copied, directory.copying),
        }
    }
}

/// Why home can't be restored with the answers so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum HomeRestoreError {
    /// A group must still answer.
    Unanswered,
    /// No group that has answered has had its first copy, so there may be owners that none of them knows.
    OnlyOutdatedAnswers,
    /// The groups follow a home that was restored from an older backup. Only this backup knows of the
    /// creation or move of the zone with this name, and they may have served it since.
    AbandonedBackup(String),
}

/// What a restore of home has learned.
#[derive(Debug)]
pub struct HomeRestore {
    backup: ConfigAt,
    answers: BTreeMap<ServerGroupId, ConfigAt>,
    /// The names of groups whose servers are stopped for good.
    forgotten: Vec<String>,
}

impl HomeRestore {
    /// Begins with the configuration of the backup. The groups with the names `forgotten` are not asked.
    pub const fn new(backup: ConfigAt, forgotten: Vec<String>) -> Self {
        Self {
            backup,
            answers: BTreeMap::new(),
            forgotten,
        }
    }

    /// Adds the current configuration of a group. Returns false if that has another home.
    pub fn add_answer(&mut self, answer: ConfigAt) -> bool {
        let directory = &answer.0.directory;
        let fits = !directory.is_home() && answer.0.home_cluster() == self.backup.0.home_cluster();
        if fits {
            self.answers.insert(directory.own, answer);
        }
        fits
    }

    /// The ID by which the groups know home.
    pub fn home_cluster(&self) -> ClusterId {
        self.backup.0.home_cluster()
    }

    /// The names of the groups that are not asked.
    pub fn forgotten(&self) -> &[String] {
        &self.forgotten
    }

    /// The groups that must still answer, each with the servers that any group knows.
    pub fn unanswered_groups(&self) -> Vec<ServerGroup> {
        let directory = self.merged_directory();
        let undecided = directory.running_move().filter(|zone_move| {
            zone_move.source == ServerGroupId::HOME
                || directory.stage_of(zone_move.source) == GroupStage::Forgotten
                || self.answers.contains_key(&zone_move.source)
                    && !self.is_up_to_date(zone_move.source)
        });
        let must_answer = |id: &ServerGroupId| match directory.stage_of(*id) {
            GroupStage::Founding | GroupStage::Started => true,
            GroupStage::Receiving => undecided.is_some(),
            GroupStage::Invited | GroupStage::Waiting | GroupStage::Forgotten => false,
        };
        let mut groups = directory.groups.clone();
        groups.retain(|id, _| must_answer(id) && !self.answers.contains_key(id));
        groups.into_values().collect()
    }

    /// What is known of all groups, with home and with the servers of those that are to be forgotten.
    pub fn known_groups(&self) -> Directory {
        let mut known = self.directory_before_forgetting();
        let mut newest = self.newest().0.directory_for_other_groups();
        known
            .groups
            .extend(newest.groups.remove_entry(&ServerGroupId::HOME));
        known
    }

    /// The configuration for the restored home.
    pub fn finish(&self) -> Result<SharedConfig, HomeRestoreError> {
        self.check_answers()?;
        let (newest, its_time) = self.newest();
        let mut restored = self.backup.0.with_users_and_zones_of(newest);
        restored.retention = self.backup.0.retention;
        restored
            .rights
            .set_withdrawn_keys(self.backup.0.rights.withdrawn_keys().to_vec());
        restored.rights.shift_key_expiries(*its_time, self.backup.1);
        for (known, _) in self.all() {
            for (id, zone) in &known.zones {
                restored.zones.entry(*id).or_insert_with(|| zone.clone());
            }
        }
        let mut directory = self.merged_directory();
        let is_lost = |zone_move: &ZoneMove| !self.is_up_to_date(zone_move.source);
        match directory.running_move() {
            Some(running) if is_lost(running) => directory.end_move(MoveOutcome::SourceLost),
            Some(running) if running.stage != MoveStage::Begun => {
                directory.end_move(MoveOutcome::GroupUnreachable);
            }
            Some(_) | None => {}
        }
        directory.remove_forgotten_groups();
        restored.directory = directory;
        restored.drop_settings_of_removed_zones();
        Ok(restored)
    }

    /// Whether the groups would copy the first configuration of the `restored` home. Its number comes from
    /// the clock, and cannot be raised instead: an earlier home has named tickets and items after those slots.
    pub fn is_newer_than_all_copies(&self, restored: &SharedConfig) -> bool {
        let first = restored.version().change;
        self.all()
            .all(|(answer, _)| answer.knowledge_of_home().1 < first)
    }

    fn check_answers(&self) -> Result<(), HomeRestoreError> {
        let backup = &self.backup.0;
        let answers = self.answers.values();
        let mut later =
            answers.filter(|(answer, _)| answer.directory.copied >= backup.version().change);
        if let Some(zone) = later.find_map(|(answer, _)| answer.zone_newer_in(backup)) {
            return Err(HomeRestoreError::AbandonedBackup(zone.into()));
        }
        if !self.unanswered_groups().is_empty() {
            return Err(HomeRestoreError::Unanswered);
        }
        match self.answers.is_empty() || self.answers.keys().any(|id| self.is_up_to_date(*id)) {
            true => Ok(()),
            false => Err(HomeRestoreError::OnlyOutdatedAnswers),
        }
    }

    /// Whether a group has answered, and knows of all moves that have begun.
    fn is_up_to_date(&self, id: ServerGroupId) -> bool {
        let answer = self.answers.get(&id);
        answer.is_some_and(|(answer, _)| answer.directory.has_first_copy())
    }

    fn all(&self) -> impl Iterator<Item = &ConfigAt> {
        core::iter::once(&self.backup).chain(self.answers.values())
    }

    fn newest(&self) -> &ConfigAt {
        let newest = self
            .all()
            .max_by_key(|(answer, _)| answer.knowledge_of_home());
        newest.unwrap_or(&self.backup)
    }

    fn merged_directory(&self) -> Directory {
        let mut merged = self.directory_before_forgetting();
        for name in &self.forgotten {
            let silent = merged.group_named(name);
            let silent = silent.filter(|id| !self.answers.contains_key(id));
            // It fails only for home.
            silent.and_then(|id| merged.mark_forgotten(id).ok());
        }
        merged
    }

    fn directory_before_forgetting(&self) -> Directory {
        let mut merged = Directory {
            first_home: Some(self.backup.0.home_cluster()),
            ..Directory::default()
        };
        let mut all = Vec::from_iter(self.all().map(|(answer, _)| answer));
        all.sort_by_key(|answer| answer.knowledge_of_home());
        for known in all.iter().map(|answer| answer.directory_for_other_groups()) {
            merged.merge_newer(known);
        }
        // The newest complete copy has all earlier removals, but for those that a restore has undone.
        let complete = self.newest().0.last_change_of_home();
        for known in all
            .iter()
            .filter(|answer| answer.knowledge_of_home().1 >= complete)
        {
            for zone in &known.directory.removed.ids {
                merged.mark_removed(*zone, known.directory.removed.fence);
            }
        }
        for (id, (answer, _)) in &self.answers {
            if let Some(group) = merged.groups.get_mut(id) {
                (group.cluster, group.servers) = (answer.cluster, answer.servers_for_clients());
                // The others may have missed its restore.
                group.first_heir = None;
            }
        }
        // An older directory may have the target of an aborted move.
        let newest = self.newest().0.directory_for_other_groups();
        let target = merged.running_move().map(|zone_move| zone_move.plan.target);
        let owners = BTreeSet::from_iter(merged.owners.values().map(|owner| owner.group));
        merged.groups.retain(|id, group| {
            let has_started = owners.contains(id) || self.answers.contains_key(id);
            let was_target = newest
                .running_move()
                .is_some_and(|zone_move| zone_move.plan.target == *id);
            if Some(*id) == target && !has_started && group.first_heir.is_none() {
                group.invite = Some(CLOSED_INVITE);
            }
            has_started || Some(*id) == target || newest.groups.contains_key(id) && !was_target
        });
        merged
    }
}

impl Directory {
    /// Adds what another group knows, whose copy of home is not older than any before.
    fn merge_newer(&mut self, other: Self) {
        for (id, group) in other.groups {
            if id != ServerGroupId::HOME {
                self.set_group(id, group);
            }
        }
        for (zone, owner) in other.owners {
            self.raise_owner(zone, owner);
        }
        if let Some(mut newer) = other.extension {
            let known = self.extension.map(|extension| extension.highest_removed);
            newer.highest_removed = newer.highest_removed.max(known.unwrap_or_default());
            self.extension = Some(newer);
        }
        let moves = self.last_move.take().into_iter().chain(other.last_move);
        self.last_move = moves.max_by_key(ZoneMove::progress);
    }
}
