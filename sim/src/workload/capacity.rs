//! A client that changes the capacity of locks.

use super::operation::OpKind;
use super::request_generation::{CAPACITY, is_semaphore};
use super::{Client, ClientContext};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::RetryIdentity;

impl Client {
    /// Changes the capacity of a lock that is shared by permits, mostly back to the usual one.
    pub(super) fn change_lock_capacity(&mut self, scene: &mut ClientContext<'_>) {
        let index = self.rand.index(self.keys.len());
        if !is_semaphore(index) {
            return;
        }
        let usual = self.rand.chance(600_000);
        let capacity = if usual {
            CAPACITY
        } else {
            self.rand.range(1, 6) as u32
        };
        let key = self.keys[index].clone();
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(
            OpKind::Write,
            name,
            ClientRequest::Resize { key, capacity },
            scene,
        );
    }
}
