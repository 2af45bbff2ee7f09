//! Records what the clients believe, in one place that no fault disconnects.

use std::collections::BTreeMap;
use tenure_core::base::hash::hash64_seeded;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::HostTime;

/// A belief in a grant. It begins when the grant is received, and ends when the release is sent or
/// when the client's own deadline is over.
#[derive(Clone, Copy, Debug)]
struct GrantValidity {
    shared: bool,
    until: HostTime,
}

/// The beliefs of all clients so far.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    held: BTreeMap<(String, u64), GrantValidity>,
    highest: BTreeMap<String, Fence>,
    /// Static locks that were acknowledged, and not released.
    pub(crate) static_grants: BTreeMap<String, Fence>,
    pub(crate) grants: u64,
    /// A hash of everything that was recorded, in order.
    pub(crate) trace: u64,
}

impl Recorder {
    /// `client` received a grant.
    pub(crate) fn on_granted(
        &mut self,
        now: HostTime,
        key: &str,
        client: u64,
        shared: bool,
        fence: Fence,
        until: HostTime,
    ) {
        self.update_trace(now, key, client, fence.get());
        if until <= now {
            return; // it came after its own deadline
        }
        self.grants += 1;
        let highest = self.highest.entry(key.to_owned()).or_default();
        assert!(
            fence > *highest || shared,
            "{key}: client {client} was granted fence {fence} after {highest}"
        );
        *highest = fence.max(*highest);
        self.held
            .insert((key.to_owned(), client), GrantValidity { shared, until });
        self.check(now, key);
    }

    /// The time until which `client` believes in its grant changed.
    pub(crate) fn on_validity_changed(
        &mut self,
        now: HostTime,
        key: &str,
        client: u64,
        until: HostTime,
    ) {
        self.update_trace(now, key, client, until.as_nanos());
        if let Some(validity) = self.held.get_mut(&(key.to_owned(), client)) {
            validity.until = until;
        }
        self.check(now, key);
    }

    /// `client` is about to send its release, or no longer believes in its grant.
    pub(crate) fn on_ended(&mut self, now: HostTime, key: &str, client: u64) {
        self.update_trace(now, key, client, 0);
        self.held.remove(&(key.to_owned(), client));
    }

    /// A static lock was acknowledged, and will not be released.
    pub(crate) fn on_static_granted(&mut self, now: HostTime, key: &str, fence: Fence) {
        self.update_trace(now, key, 0, fence.get());
        let old = self.static_grants.insert(key.to_owned(), fence);
        assert_eq!(old, None, "{key} was granted twice");
    }

    /// Checks that no two clients believe in grants that exclude each other.
    fn check(&self, now: HostTime, key: &str) {
        let of_key = self.held.iter().filter(|((held, _), _)| held == key);
        let live: Vec<_> = of_key
            .filter(|(_, validity)| validity.until > now)
            .collect();
        let exclusive = live.iter().any(|(_, validity)| !validity.shared);
        assert!(
            !exclusive || live.len() == 1,
            "{key} is held by several at {now:?}: {live:?}"
        );
    }

    fn update_trace(&mut self, now: HostTime, key: &str, client: u64, event: u64) {
        for number in [now.as_nanos(), client, event] {
            self.trace = hash64_seeded(self.trace, &number.to_le_bytes());
        }
        self.trace = hash64_seeded(self.trace, key.as_bytes());
    }
}
