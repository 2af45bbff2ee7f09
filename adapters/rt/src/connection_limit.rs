//! Limits the number of connected clients, and their memory.

use crate::backlog::{Backlog, BacklogLimit};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Places for the connections of one protocol. Some are reserved, so that clients of the other
/// protocol cannot take all of them. The protocols share the others.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    reserved: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    max: usize,
    /// The same for both protocols.
    backlogs: BacklogLimit,
}

/// The place of a connection. Dropping it frees the place.
pub type ConnectionPermit = OwnedSemaphorePermit;

impl ConnectionLimit {
    /// Reserves all places for one protocol.
    pub fn for_one_protocol(count: usize) -> Self {
        Self::new(count, &Arc::new(Semaphore::new(0)), BacklogLimit::default())
    }

    /// Divides the places: each of two protocols gets a quarter, and both share half.
    pub fn for_two_protocols(count: usize) -> [Self; 2] {
        let each = count.div_ceil(4);
        let common = Arc::new(Semaphore::new(count.saturating_sub(2 * each)));
        let backlogs = BacklogLimit::default();
        [backlogs.clone(), backlogs].map(|backlogs| Self::new(each, &common, backlogs))
    }

    fn new(own: usize, common: &Arc<Semaphore>, backlogs: BacklogLimit) -> Self {
        Self {
            reserved: Arc::new(Semaphore::new(own)),
            shared: Arc::clone(common),
            max: own + common.available_permits(),
            backlogs,
        }
    }

    /// Takes a place, if one is free.
    pub fn try_acquire(&self) -> Option<ConnectionPermit> {
        let mut kinds = [&self.reserved, &self.shared].into_iter();
        kinds.find_map(|kind| Arc::clone(kind).try_acquire_owned().ok())
    }

    /// The backlog of a new connection.
    pub fn new_backlog(&self) -> Backlog {
        self.backlogs.new_backlog()
    }

    /// The maximum number of connections for this protocol.
    pub const fn max_connections(&self) -> usize {
        self.max
    }
}
