//! Limits the memory of the large answers that clients have not read yet, for each zone and for the
//! whole server.
//!
//! The size of an answer is known only when it is built. One that finds no room is dropped, and is
//! built again when room is reserved for it. So a search or a wait takes no room, and slow readers
//! hold up neither small answers nor the node.

use crate::response::problem::Problem;
use crate::transport::body::Response;
use crate::transport::hold_until_sent::guarded_body;
use hyper::body::Body as _;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::wire::codes;
use tenure_rt::sync::{OwnedSemaphorePermit, Semaphore};
use tenure_rt::{clock, lock};

/// The most bytes of unread answers in all zones.
const SERVER_BYTES_MAX: usize = 32 << 20;
/// The most bytes of unread answers in one zone. A larger answer takes all of this room.
pub(crate) const ZONE_BYTES_MAX: usize = SERVER_BYTES_MAX / 4;
/// An answer up to this size needs no room: a connection takes as much itself.
pub(crate) const SMALL_BYTES_MAX: usize = 16 << 10;
/// How long it may take to get room, and to build the answer again.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The room for unread answers. A permit is a byte.
pub(crate) struct ResponseMemoryLimit {
    server: Arc<Semaphore>,
    zones: Mutex<BTreeMap<ZoneId, Weak<Semaphore>>>,
}

/// Room in a zone and in the server. It is free again when all clones are dropped.
pub(crate) type Reservation = Arc<[OwnedSemaphorePermit; 2]>;

/// An answer, or a part of one, that stays in memory until it is sent.
pub(crate) trait BufferedResponse {
    fn memory_bytes(&self) -> usize;

    /// Keeps the room until it is sent.
    fn with_reservation(self, reservation: Reservation) -> Self;
}

impl BufferedResponse for Response {
    fn memory_bytes(&self) -> usize {
        usize::try_from(self.body().size_hint().lower()).unwrap_or(usize::MAX)
    }

    fn with_reservation(self, reservation: Reservation) -> Self {
        self.map(|body| guarded_body(body, reservation))
    }
}

fn permits_for_bytes(bytes: usize) -> u32 {
    u32::try_from(bytes.min(ZONE_BYTES_MAX)).unwrap_or(u32::MAX)
}

/// The error for an answer that finds no room.
pub(crate) fn memory_full_error() -> Problem {
    let detail = "this server holds too many answers that clients have not read: ask for a smaller page, \
                  try again, or use another server";
    Problem::new(codes::BUSY, detail)
}

impl ResponseMemoryLimit {
    pub(crate) fn new() -> Self {
        Self {
            server: Arc::new(Semaphore::new(SERVER_BYTES_MAX)),
            zones: Mutex::default(),
        }
    }

    /// Builds an answer that has room. `build` must change nothing, and is told whether an earlier
    /// answer was dropped.
    pub(crate) async fn build_within_limit<
        T: BufferedResponse,
        F: Future<Output = Result<T, Problem>>,
    >(
        &self,
        zone: ZoneId,
        build: impl Fn(bool) -> F,
    ) -> Result<T, Problem> {
        let answer = build(false).await?;
        let mut size = answer.memory_bytes();
        if size <= SMALL_BYTES_MAX {
            return Ok(answer);
        }
        if let Some(reservation) = self.try_reserve(zone, size) {
            return Ok(answer.with_reservation(reservation));
        }
        drop(answer);
        let again = async {
            loop {
                // The answer may have grown meanwhile.
                let reserved = size + size / 4;
                let reservation = self
                    .reserve(zone, reserved)
                    .await
                    .ok_or_else(memory_full_error)?;
                let answer = build(true).await?;
                size = answer.memory_bytes();
                if size <= reserved {
                    return Ok::<T, Problem>(answer.with_reservation(reservation));
                }
            }
        };
        // Boxed, since few requests come here.
        let again = Box::pin(clock::timeout(RESERVE_TIMEOUT, again));
        again.await.ok_or_else(memory_full_error)?
    }

    fn try_reserve(&self, zone: ZoneId, bytes: usize) -> Option<Reservation> {
        let take = |of: Arc<Semaphore>| of.try_acquire_many_owned(permits_for_bytes(bytes)).ok();
        let of_zone = take(self.zone_semaphore(zone))?;
        Some(Arc::new([of_zone, take(Arc::clone(&self.server))?]))
    }

    /// Waits for room, in the order of the calls.
    async fn reserve(&self, zone: ZoneId, bytes: usize) -> Option<Reservation> {
        let (of_zone, of_server) = (self.zone_semaphore(zone), Arc::clone(&self.server));
        let of_zone = of_zone
            .acquire_many_owned(permits_for_bytes(bytes))
            .await
            .ok()?;
        let of_server = of_server
            .acquire_many_owned(permits_for_bytes(bytes))
            .await
            .ok()?;
        Some(Arc::new([of_zone, of_server]))
    }

    /// The room of a zone. It exists while answers have a part of it, or wait for one.
    fn zone_semaphore(&self, zone: ZoneId) -> Arc<Semaphore> {
        let mut zones = lock(&self.zones);
        if let Some(semaphore) = zones.get(&zone).and_then(Weak::upgrade) {
            return semaphore;
        }
        zones.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(ZONE_BYTES_MAX));
        zones.insert(zone, Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests;
