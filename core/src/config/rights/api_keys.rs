//! Adds, extends and removes API keys.
//!
//! A key can be added by its hash, from a file that may be older than the key's removal. So home
//! remembers the keys that it has removed, and refuses them. Other groups remember them for a restore of home.

use super::indexed_list::Indexed;
use super::{KeyHash, Rights};
use crate::base::feature_level::Level;
use crate::base::limits::WITHDRAWN_KEYS_MAX;
use crate::base::time::{ClusterTime, TimeOfDay};
use crate::config::{ChangeConflict, SharedConfig};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// An API key, which proves that a client is a certain user.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct ApiKeyRecord {
    /// SHA-256 of its text. No server stores the text.
    pub hash: KeyHash,
    /// The name of the user.
    pub user: String,
    /// The agreed time at which the key expires.
    pub until: ClusterTime,
    /// How long before that it is reported, if its life is short. It is stored apart, and not hashed.
    #[serde(skip)]
    pub(super) warning_secs: Option<u32>,
    /// How often an admin has changed `until`; stored likewise. The agreed times of groups drift apart,
    /// so only this shows another group that the key was extended.
    #[serde(skip)]
    pub(in crate::config) revision: u32,
    /// The time of day at which it expires at the latest, since agreed time stands still in an outage;
    /// stored likewise. Keys from below level 6 have none.
    #[serde(skip)]
    pub(super) deadline: Option<TimeOfDay>,
}

impl Indexed for ApiKeyRecord {
    type Summary = ();

    fn search_key(&self) -> &[u8] {
        &self.hash.0
    }
}

impl Rights {
    /// The API key with this hash, which may have expired.
    pub fn find_api_key(&self, hash: KeyHash) -> Option<&ApiKeyRecord> {
        self.keys.find(&hash.0).next().map(|(_, key)| key)
    }

    /// Whether the same user has this key here. A certificate may be registered again, for another user.
    pub(in crate::config) fn has_api_key(&self, key: &ApiKeyRecord) -> bool {
        self.keys
            .find(&key.hash.0)
            .any(|(_, known)| known.user == key.user)
    }

    /// The first bytes of the hashes of removed API keys, the oldest first.
    pub fn withdrawn_keys(&self) -> &[[u8; 8]] {
        self.withdrawn_keys.as_chunks().0
    }

    pub(in crate::config) fn set_withdrawn_keys(&mut self, keys: Vec<[u8; 8]>) {
        self.withdrawn_keys = keys.into_flattened().into();
    }

    fn append_withdrawn_keys(&mut self, keys: Vec<[u8; 8]>) {
        let mut all = self.withdrawn_keys().to_vec();
        all.extend(keys);
        self.set_withdrawn_keys(all.split_off(all.len().saturating_sub(WITHDRAWN_KEYS_MAX)));
    }

    /// Adds an API key. It may replace all other keys of its user.
    pub(in crate::config) fn add_api_key(
        &mut self,
        user: &str,
        hash: KeyHash,
        until: ClusterTime,
        is_only: bool,
    ) {
        if is_only {
            self.keys.retain(|key| key.user != user);
        }
        self.keys.push(ApiKeyRecord {
            hash,
            user: user.into(),
            until,
            warning_secs: None,
            revision: 0,
            deadline: None,
        });
    }

    pub(in crate::config) fn set_api_key(
        &mut self,
        user: &str,
        hash: KeyHash,
        now: ClusterTime,
        until: ClusterTime,
    ) -> Result<(), ChangeConflict> {
        match self.find_api_key(hash) {
            Some(known) if known.user != user => return Err(ChangeConflict::ForeignApiKey),
            Some(known) => self.revise_api_key(hash, known.revision.wrapping_add(1), now, until),
            None if self
                .withdrawn_keys()
                .iter()
                .any(|withdrawn| hash.0.starts_with(withdrawn)) =>
            {
                return Err(ChangeConflict::WithdrawnApiKey);
            }
            None => self.add_api_key(user, hash, until, false),
        }
        Ok(())
    }

    pub(in crate::config) fn revise_api_key(
        &mut self,
        hash: KeyHash,
        revision: u32,
        now: ClusterTime,
        until: ClusterTime,
    ) {
        self.edit_api_key(hash, |key| {
            key.until = until;
            key.revision = revision;
            key.fit_warning_to_life(now);
        });
    }

    pub(in crate::config) fn shorten_api_key(&mut self, hash: KeyHash, until: ClusterTime) {
        self.edit_api_key(hash, |key| key.until = key.until.min(until));
    }

    fn edit_api_key(&mut self, hash: KeyHash, change: impl Fn(&mut ApiKeyRecord)) {
        self.keys.edit(|keys| {
            keys.iter_mut()
                .filter(|key| key.hash == hash)
                .for_each(change)
        });
    }

    /// Gives each API key the time after `to` that it has left at `from`, in another group's agreed time.
    pub(in crate::config) fn shift_key_expiries(&mut self, from: ClusterTime, to: ClusterTime) {
        self.keys.edit(|keys| {
            for key in keys {
                key.until = to.plus(key.until.since(from));
            }
        });
    }

    pub(in crate::config) fn withdraw_api_key(
        &mut self,
        user: &str,
        hash: KeyHash,
    ) -> Result<(), ChangeConflict> {
        self.find_api_key(hash)
            .filter(|key| key.user == user)
            .ok_or(ChangeConflict::ForeignApiKey)?;
        self.remove_api_key(hash);
        Ok(())
    }

    pub(in crate::config) fn remove_api_key(&mut self, hash: KeyHash) {
        self.keys.retain(|key| key.hash != hash);
    }

    /// Makes room for the newest key, which stays even if it has expired.
    pub(in crate::config) fn remove_expired_keys(&mut self, now: ClusterTime) {
        self.keys.edit(|keys| {
            let newest = keys.pop();
            keys.retain(|key| key.until > now);
            keys.extend(newest);
        });
    }

    pub(in crate::config) fn has_revised_key(&self) -> bool {
        self.keys.iter().any(|key| key.revision > 0)
    }

    pub(in crate::config) fn key_revisions(&self) -> Vec<u32> {
        self.keys.iter().map(|key| key.revision).collect()
    }

    pub(in crate::config) fn set_key_revisions(&mut self, revisions: &[u32]) {
        for (key, revision) in self.keys.unencoded_fields_mut().iter_mut().zip(revisions) {
            key.revision = *revision;
        }
    }

    /// The users that had API keys in `old`, and have neither a key nor a rule of their own. Other groups
    /// get only copies of the rights, so they cannot go by the change itself. Expired keys that have made
    /// room for a new one do not count.
    pub(crate) fn users_removed_since<'a>(&self, old: &'a Self, now: ClusterTime) -> Vec<&'a str> {
        if self.keys.starts_with(&old.keys) {
            return Vec::new();
        }
        let old_keys = BTreeSet::from_iter(old.keys.iter().map(|key| key.hash.0));
        let has_new_key = self.keys.iter().any(|key| !old_keys.contains(&key.hash.0));
        let of_rules = self.rules.iter().map(|rule| rule.user.as_str());
        let users = BTreeSet::from_iter(
            self.keys
                .iter()
                .map(|key| key.user.as_str())
                .chain(of_rules),
        );
        let counted = old
            .keys
            .iter()
            .filter(|key| !has_new_key || key.until > now);
        counted
            .map(|key| key.user.as_str())
            .filter(|user| !users.contains(user) && !self.has_trust_rule_for(user))
            .collect()
    }
}

impl SharedConfig {
    /// Remembers the API keys that only `before` has, beside those that it has remembered.
    pub(crate) fn record_withdrawn_keys(&mut self, before: &Self, level: Level) {
        if level < Level::VERSION_0_5 || self.rights.keys.starts_with(&before.rights.keys) {
            return;
        }
        let removed = before
            .rights
            .keys
            .iter()
            .filter(|key| !self.rights.has_api_key(key));
        let removed = removed
            .filter_map(|key| key.hash.0.first_chunk().copied())
            .collect();
        self.rights.append_withdrawn_keys(removed);
    }

    /// Adds the withdrawn keys that another group remembers.
    pub(crate) fn merge_withdrawn_keys(&mut self, mut keys: Vec<[u8; 8]>) {
        let present = self
            .rights
            .keys
            .iter()
            .filter_map(|key| key.hash.0.first_chunk());
        let known = BTreeSet::from_iter(present.chain(self.rights.withdrawn_keys()));
        keys.retain(|withdrawn| !known.contains(withdrawn));
        self.rights.append_withdrawn_keys(keys);
    }
}
