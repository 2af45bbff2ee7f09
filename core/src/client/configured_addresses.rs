//! The addresses of the settings, in the order in which the client tries them.

use super::link::Target;
use crate::base::ids::ClusterId;
use alloc::string::String;
use alloc::vec::Vec;

/// One address of an endpoint. It is the endpoint's name until that is resolved.
#[derive(Debug)]
struct Entry {
    endpoint: String,
    address: String,
}

/// Each address of a name counts as a server of its own, since a server that hangs or is drained
/// still accepts connections.
#[derive(Debug)]
pub(super) struct ConfiguredAddresses {
    /// Never empty. The addresses of one endpoint follow each other.
    entries: Vec<Entry>,
    /// The index of the entry that was tried last.
    cursor: usize,
    /// The group whose server has last greeted at one of the addresses.
    group: Option<ClusterId>,
}

impl ConfiguredAddresses {
    pub(super) fn new(endpoints: &[String], first: usize) -> Self {
        let entry = |endpoint: &String| Entry {
            endpoint: endpoint.clone(),
            address: endpoint.clone(),
        };
        Self {
            entries: endpoints.iter().map(entry).collect(),
            cursor: first,
            group: None,
        }
    }

    pub(super) const fn group(&self) -> Option<ClusterId> {
        self.group
    }

    pub(super) const fn set_group(&mut self, group: ClusterId) {
        self.group = Some(group);
    }

    pub(super) fn count(&self) -> usize {
        self.distinct_indexes().count()
    }

    /// The index of the first entry of each address. Several endpoints may have the same one.
    fn distinct_indexes(&self) -> impl Iterator<Item = usize> {
        let first = self.addresses().map(|address| self.index_of(address));
        let first = first.enumerate();
        first.filter_map(|(index, first)| first.filter(|first| *first == index))
    }

    fn index_of(&self, address: &str) -> Option<usize> {
        self.addresses().position(|known| known == address)
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &String> {
        self.entries.iter().map(|entry| &entry.address)
    }

    /// The endpoint that is this text, or has it as an address.
    pub(super) fn endpoint_of(&self, address: &str) -> Option<&String> {
        let mut entries = self.entries.iter();
        let entry = entries.find(|entry| entry.address == address || entry.endpoint == address)?;
        Some(&entry.endpoint)
    }

    pub(super) fn has_address(&self, address: &str) -> bool {
        self.addresses().any(|known| known == address)
    }

    pub(super) fn current(&self) -> Target {
        let entry = self.entries.get(self.cursor);
        Target::configured(&entry.expect("the cursor is at an entry").address)
    }

    pub(super) fn advance(&mut self) -> Target {
        let current = self.index_of(&self.current().address);
        let next = self.distinct_indexes().find(|index| Some(*index) > current);
        self.cursor = next.unwrap_or(0);
        self.current()
    }

    /// Goes on from this address, if it is a configured one.
    pub(super) fn move_to(&mut self, address: &str) {
        self.cursor = self.index_of(address).unwrap_or(self.cursor);
    }

    /// Replaces the addresses of an endpoint. Those that stay keep their order, so that a round
    /// reaches each one even if the name server rotates them.
    pub(super) fn resolve(&mut self, endpoint: &str, mut addresses: Vec<String>) {
        let start = self
            .entries
            .iter()
            .position(|entry| entry.endpoint == endpoint);
        let Some(start) = start.filter(|_| !addresses.is_empty()) else {
            return;
        };
        let current = self.current().address;
        let old = self
            .entries
            .extract_if(.., |entry| entry.endpoint == endpoint);
        let old: Vec<String> = old.map(|entry| entry.address).collect();
        addresses.sort_by_key(|new| {
            old.iter()
                .position(|known| known == new)
                .unwrap_or(old.len())
        });
        let entries = addresses.into_iter().map(|address| Entry {
            endpoint: endpoint.into(),
            address,
        });
        self.entries.splice(start..start, entries);
        self.cursor = start;
        self.move_to(&current);
    }
}
