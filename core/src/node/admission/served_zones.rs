//! Keeps this server from telling clients anything about a zone that its group does not serve. The
//! adapters forward such requests, and the log refuses their commands (`machine/execute/zone_move.rs`).

use super::RejectReason;
use crate::base::ids::{Slot, ZoneId};
use crate::config::Principal;
use crate::node::Node;
use crate::node::input::Request;
use crate::node::output::{Failure, NotReady};

impl Node {
    /// Fails while the zone is paused for a move, or belongs to another group.
    pub(in crate::node) fn check_serves(&self, zone: ZoneId) -> Result<(), Failure> {
        let directory = self.machine.shared_config().directory();
        match directory.serves(zone) {
            true => Ok(()),
            false if directory.is_paused(zone) => Err(Failure::NotReady(NotReady::ZoneMoving)),
            false => Err(Failure::NotReady(NotReady::OtherGroup)),
        }
    }

    /// Like [`Self::check_serves`], but lets a server probe its own health in the zone `default` after that has moved.
    /// No client sees the result of a probe.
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

    /// Refuses a request for a zone that this group does not serve. Adapters forward a request that is refused so.
    pub(super) fn check_serves_request(&mut self, request: &Request) -> Result<(), RejectReason> {
        let served = match &request.body {
            body if !body.is_of_zone() => Ok(()),
            body if body.is_read() => self.check_serves_reader(request.principal, request.zone),
            _ => self.check_serves(request.zone),
        };
        if served.is_err() && !self.is_zone_visible(request) {
            // The refusal would reveal that the zone exists, so any other error comes first.
            self.check_permission_and_proof(request)?;
        }
        Ok(served?)
    }

    fn check_permission_and_proof(&mut self, request: &Request) -> Result<(), RejectReason> {
        self.authorize_unlogged(request)?;
        // Planning checks the lock token or session secret, and changes nothing.
        self.plan_request(
            &request.identity(),
            request.zone,
            request.body.inner().clone(),
        )?;
        Ok(())
    }

    fn is_zone_visible(&self, request: &Request) -> bool {
        let rights = self.machine.shared_config().rights();
        let user = self.authenticate(request.principal);
        user.is_ok_and(|user| rights.is_zone_visible(user, request.zone))
    }

    /// Whether clients must not learn what the entry of `slot` did in a zone. The zone was paused or had moved by then,
    /// so its new group may lack that change.
    pub(in crate::node) fn is_concealed(&self, zone: ZoneId, slot: Slot) -> bool {
        let directory = self.machine.shared_config().directory();
        !directory.serves_at(zone, slot)
    }
}
