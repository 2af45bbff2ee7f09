//! Keeps this server from telling clients anything about a zone that its group does not serve. The
//! adapters forward such requests, and the log refuses their commands (`machine/execute/zone_move.rs`).

use crate::base::ids::{Slot, ZoneId};
use crate::config::Principal;
use crate::node::Node;
use crate::node::input::Request;
use crate::node::output::{Failure, NotReady};

impl Node {
    /// Refuses what needs a zone that this group does not serve at the moment.
    pub(in crate::node) fn check_serves(&self, zone: ZoneId) -> Result<(), Failure> {
        let directory = self.machine.shared_config().directory();
        match directory.serves(zone) {
            true => Ok(()),
            false if directory.is_paused(zone) => Err(Failure::NotReady(NotReady::ZoneMoving)),
            false => Err(Failure::NotReady(NotReady::OtherGroup)),
        }
    }

    /// The same for a query. A server probes its own health in the zone `default`.
    pub(in crate::node) fn check_serves_reader(
        &self,
        principal: Principal,
        zone: ZoneId,
    ) -> Result<(), Failure> {
        match principal == Principal::Itself && zone == ZoneId::default() {
            true => Ok(()),
            false => self.check_serves(zone),
        }
    }

    pub(super) fn check_serves_request(&self, request: &Request) -> Result<(), Failure> {
        match &request.ask {
            ask if !ask.is_of_zone() => Ok(()),
            ask if ask.is_read() => self.check_serves_reader(request.principal, request.zone),
            _ => self.check_serves(request.zone),
        }
    }

    /// Whether what the entry of `slot` has done in a zone must not be told. A copy of the zone may lack it.
    pub(in crate::node) fn is_concealed(&self, zone: ZoneId, slot: Slot) -> bool {
        let directory = self.machine.shared_config().directory();
        !directory.serves_at(zone, slot)
    }
}
