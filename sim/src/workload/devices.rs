//! A client that claims and books devices by their labels. Its candidates are random, as if its search were
//! long out of date.

use super::claim_options::ChosenLocks;
use super::operation::OpKind;
use super::pools::SEARCH_HASH;
use super::{Client, ClientContext};
use crate::check::log_replay::DeviceSelector;
use bytes::Bytes;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

const CANDIDATES_MIN: u8 = 2;

impl Client {
    pub(super) fn start_device_action(&mut self, scene: &mut ClientContext<'_>) {
        match self.rand.below(100) {
            0..20 => self.edit_labels(scene),
            20..30 => self.book_when_free(scene),
            30..42 => self.cancel_booking(scene),
            _ => self.claim_random_locks(Self::random_devices, scene),
        }
    }

    fn random_devices(&mut self) -> Option<ChosenLocks> {
        let mode = self.random_element(&[
            Mode::Exclusive,
            Mode::Exclusive,
            Mode::Exclusive,
            Mode::Shared,
        ]);
        let count: u8 = self.random_element(&[1, 1, 1, 2, 2, 3]);
        let first = self.rand.index(self.keys.len());
        let keys = self.keys.iter().cycle().skip(first);
        let candidates = Vec::from_iter(keys.take(count.max(CANDIDATES_MIN).into()).cloned());
        Some(ChosenLocks {
            parts: LockSet::alike(candidates, mode).ok()?,
            count: (count > 1).then_some(count),
            search_hash: Some(SEARCH_HASH),
            pool: Some(self.random_element(&DeviceSelector::ALL).to_pool()),
        })
    }

    fn booking_owner(&self) -> Bytes {
        Bytes::from(format!("person-{}", self.index))
    }

    /// The only lock that the client books by name, so that its cancellations often find a booking.
    fn booked_lock(&self) -> Key {
        self.keys[self.index % self.keys.len()].clone()
    }

    fn book_when_free(&mut self, scene: &mut ClientContext<'_>) {
        let devices = self.random_devices().filter(|_| self.rand.chance(750_000));
        let chosen =
            devices.unwrap_or_else(|| LockSet::one(self.booked_lock(), Mode::Exclusive).into());
        let life = Lifetime::Lease {
            ttl_ms: self.knobs.ttl_ms.0,
        };
        let claim = Acquire {
            any: self.any_of_option(&chosen, false),
            count: chosen.count,
            search_hash: chosen.search_hash,
            pool: chosen.pool,
            detached: true,
            owner: Some(self.booking_owner()),
            wait_ms: self.rand.log_uniform(500, 5_000),
            holder: Bytes::from(format!("client-{}/{}", self.index, self.serial)),
            tolerates: self.tolerated_taints(),
            ..Acquire::of(chosen.parts, life)
        };
        self.start_booking_request(ClientRequest::Acquire(claim), scene);
    }

    fn cancel_booking(&mut self, scene: &mut ClientContext<'_>) {
        let selector = self.random_element(&DeviceSelector::ALL);
        let pool = self.rand.chance(750_000).then(|| selector.to_pool());
        let request = ClientRequest::CancelBooking {
            owner: self.booking_owner(),
            key: pool.is_none().then(|| self.booked_lock()),
            pool,
        };
        self.start_booking_request(request, scene);
    }

    fn start_booking_request(&mut self, request: ClientRequest, scene: &mut ClientContext<'_>) {
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Booking, name, request, scene);
    }
}
