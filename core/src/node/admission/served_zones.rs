//! Keeps this server from telling clients anything about a zone that its group does not serve. The
//! adapters forward such requests, and the log refuses their commands (`machine/execute/zone_move.rs`).

use super::RejectReason;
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

    /// The same for a query. A server probes its own health in the zone `default`, also if that has
    /// moved. It tells its clients nothing of the state that it finds there.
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

    /// The same for a request. The refusal shows that the zone exists, and lets an adapter forward the
    /// request. So a client that may not see the zone gets it only if its request is allowed.
    pub(super) fn check_serves_request(&mut self, request: &Request) -> Result<(), RejectReason> {
        let served = match &request.ask {
            ask if !ask.is_of_zone() => Ok(()),
            ask if ask.is_read() => self.check_serves_reader(request.principal, request.zone),
            _ => self.check_serves(request.zone),
        };
        if served.is_err() && !self.is_zone_visible(request) {
            self.authorize_unlogged(request)?;
            // Some requests need no permission, but a proof.
            let by = (&request.identity(), request.zone);
            self.plan_request(by, request.ask.inner().clone())?;
        }
        Ok(served?)
    }

    fn is_zone_visible(&self, request: &Request) -> bool {
        let rights = self.machine.shared_config().rights();
        let user = self.authenticate(request.principal);
        user.is_ok_and(|user| rights.is_zone_visible(user, request.zone))
    }

    /// Whether what the entry of `slot` has done in a zone must not be told. A copy of the zone may lack it.
    pub(in crate::node) fn is_concealed(&self, zone: ZoneId, slot: Slot) -> bool {
        let directory = self.machine.shared_config().directory();
        !directory.serves_at(zone, slot)
    }
}
