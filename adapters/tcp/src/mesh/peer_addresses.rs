//! The addresses of other members.

use std::collections::BTreeMap;
use tenure_core::base::ids::NodeId;
use tenure_core::base::limits::MEMBERS_MAX;
use tenure_core::config::Config;

/// Addresses in addition to those of the shared configuration. They come from this server's file,
/// from its last run, from the answer to its join, and from connections that reached another member
/// than expected. They are only hints. Members that the configuration does not know yet are tried
/// at these addresses, and all others at them too.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct PeerAddresses(BTreeMap<NodeId, Vec<String>>);

impl PeerAddresses {
    /// A member may be at `address`.
    pub fn add(&mut self, node: NodeId, address: String) {
        let known = self.0.entry(node).or_default();
        if !address.is_empty() && !known.contains(&address) {
            known.push(address);
        }
    }

    /// A member was found at `address`, where another one was expected. Returns whether this is
    /// new. The number of members is limited to twice the maximum of a cluster, whatever numbers
    /// are received.
    pub(super) fn add_discovered(&mut self, node: NodeId, address: &str) -> bool {
        let known = self.0.get(&node);
        let has_capacity = known.is_some() || self.0.len() < 2 * MEMBERS_MAX;
        let is_news = known.is_none_or(|known| !known.iter().any(|known| known == address));
        if has_capacity && is_news {
            self.add(node, address.to_owned());
        }
        has_capacity && is_news
    }

    /// The members to which this server wants a connection. These are those of the configuration,
    /// and those that may have joined since.
    pub(super) fn peers_to_connect(&self, config: &Config) -> Vec<NodeId> {
        let newer = self.0.keys().copied();
        let newer = newer.filter(|node| *node > config.shared().highest_node_id());
        let all = config.peers().chain(newer);
        all.filter(|node| *node != config.me()).collect()
    }

    /// The address to try for `peer`. Each attempt uses the next one. None if it is no longer a
    /// peer.
    pub(super) fn address_to_try(
        &self,
        config: &Config,
        peer: NodeId,
        attempt: usize,
    ) -> Option<String> {
        if !self.peers_to_connect(config).contains(&peer) {
            return None;
        }
        let mut all = self.0.get(&peer).cloned().unwrap_or_default();
        let shared = config.shared();
        let mut members = shared.members().iter().chain(shared.leaving_members());
        if let Some(member) = members.find(|member| member.node == peer)
            && !all.contains(&member.peer)
        {
            all.push(member.peer.clone());
        }
        let turn = attempt.checked_rem(all.len())?;
        all.get(turn).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::PeerAddresses;
    use tenure_core::base::ids::{ClusterId, NodeId};
    use tenure_core::config::{Config, Member};

    fn config(me: u64) -> Config {
        let member = |node| Member {
            node: NodeId::new(node),
            peer: format!("listed-{node}"),
            ..Member::default()
        };
        let members = vec![member(1), member(3)];
        let config = Config::new(ClusterId([1; 16]), NodeId::new(1), members).expect("it is right");
        let (shared, membership) = (config.shared().clone(), config.membership().clone());
        Config::with_membership(NodeId::new(me), shared, membership)
    }

    fn addresses_tried(contacts: &PeerAddresses, me: u64, peer: u64) -> Vec<Option<String>> {
        let address = |attempt| contacts.address_to_try(&config(me), NodeId::new(peer), attempt);
        (0..3).map(address).collect()
    }

    #[test]
    fn every_address_has_its_turn() {
        let mut contacts = PeerAddresses::default();
        contacts.add(NodeId::new(1), "file-1".to_owned());
        contacts.add(NodeId::new(1), "listed-1".to_owned());
        contacts.add(NodeId::new(1), String::new());
        let expected = ["file-1", "listed-1", "file-1"].map(|it| Some(it.to_owned()));
        assert_eq!(addresses_tried(&contacts, 3, 1), expected);
        let listed = || Some("listed-1".to_owned());
        assert_eq!(
            addresses_tried(&PeerAddresses::default(), 3, 1),
            [listed(), listed(), listed()]
        );
    }

    #[test]
    fn only_a_possible_member_is_dialed() {
        let mut contacts = PeerAddresses::default();
        for node in [2, 4, 9] {
            contacts.add(NodeId::new(node), format!("hint-{node}"));
        }
        let peers_of = |me| contacts.peers_to_connect(&config(me));
        let nodes = |all: &[u64]| -> Vec<NodeId> { all.iter().copied().map(NodeId::new).collect() };
        assert_eq!(peers_of(3), nodes(&[1, 4, 9]), "2 is no member any more");
        assert_eq!(peers_of(9), nodes(&[1, 3, 4]), "4 may have come since");
        assert_eq!(addresses_tried(&contacts, 7, 2), [None, None, None]);
        assert_eq!(
            addresses_tried(&contacts, 7, 4)[1].as_deref(),
            Some("hint-4")
        );
    }
}
