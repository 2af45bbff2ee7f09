//! The addresses that servers have told the client: the members of a group, which may be the owner
//! of the client's zone.
//!
//! They may be unreachable from here, or mean other machines. So one is used only after a probe has
//! found a server of its group there, and needs another probe after it has failed.

use super::link::Target;
use crate::base::ids::ClusterId;
use crate::base::time::HostTime;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// The least time between the beginnings of two probes of one address.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(250);

#[derive(Debug, Eq, PartialEq)]
enum Check {
    Unchecked,
    Probing,
    /// A probe had a result at this address of the name.
    Reached(String),
}

#[derive(Debug)]
struct Entry {
    name: String,
    group: ClusterId,
    check: Check,
    next_probe_at: HostTime,
}

impl Entry {
    fn target(&self) -> Option<Target> {
        let Check::Reached(address) = &self.check else {
            return None;
        };
        Some(Target {
            address: address.clone(),
            group: Some(self.group),
        })
    }
}

/// The members of at most two groups: one that forwards, and the owner. The group that was named
/// last comes first.
#[derive(Debug, Default)]
pub(super) struct LearnedAddresses {
    entries: Vec<Entry>,
}

impl LearnedAddresses {
    /// Replaces the members of a group.
    pub(super) fn learn(&mut self, group: ClusterId, names: Vec<String>) {
        let mut old = core::mem::take(&mut self.entries);
        for name in names {
            let known = old.extract_if(.., |entry| entry.name == name).next();
            let known = known.filter(|entry| entry.group == group);
            self.entries.push(known.unwrap_or(Entry {
                name,
                group,
                check: Check::Unchecked,
                next_probe_at: HostTime::ZERO,
            }));
        }
        let other = old
            .iter()
            .map(|entry| entry.group)
            .find(|known| *known != group);
        old.retain(|entry| Some(entry.group) == other);
        self.entries.extend(old);
    }

    /// Marks the addresses that `is_wanted` accepts and whose turn it is as being probed. Returns
    /// them with their groups.
    pub(super) fn begin_probes(
        &mut self,
        now: HostTime,
        is_wanted: impl Fn(&str, ClusterId) -> bool,
    ) -> impl Iterator<Item = (String, ClusterId)> {
        let is_due = move |entry: &&mut Entry| {
            entry.check == Check::Unchecked
                && now >= entry.next_probe_at
                && is_wanted(&entry.name, entry.group)
        };
        self.entries.iter_mut().filter(is_due).map(move |entry| {
            entry.check = Check::Probing;
            entry.next_probe_at = now.plus(PROBE_INTERVAL_MIN);
            (entry.name.clone(), entry.group)
        })
    }

    pub(super) fn on_probed(&mut self, name: &str, reached: Option<String>) {
        let mut entries = self.entries.iter_mut();
        if let Some(entry) =
            entries.find(|entry| entry.name == name && entry.check == Check::Probing)
        {
            entry.check = reached.map_or(Check::Unchecked, Check::Reached);
        }
    }

    /// Makes the addresses that `is_outdated` accepts wait for another probe.
    pub(super) fn forget_results(&mut self, is_outdated: impl Fn(&str) -> bool) {
        for entry in &mut self.entries {
            if matches!(&entry.check, Check::Reached(address) if is_outdated(address)) {
                entry.check = Check::Unchecked;
            }
        }
    }

    /// An address that a probe has confirmed.
    pub(super) fn any_reached(&self) -> Option<Target> {
        self.entries.iter().find_map(Entry::target)
    }

    /// The first confirmed address of a group, once the probes of those before it have ended.
    pub(super) fn first_reached(&self, group: ClusterId) -> Option<Target> {
        let mut entries = self.entries.iter();
        let first = entries.find(|entry| entry.group == group && entry.check != Check::Unchecked);
        first?.target()
    }
}
