//! Lets large answers wait for room, before they fill the backlogs of the server and a connection is
//! closed. There is room for each user, each zone and the whole server.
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
use tenure_core::config::Principal;
use tenure_core::wire::codes;
use tenure_rt::backlog::BACKLOG_BYTES_MAX;
use tenure_rt::sync::{OwnedSemaphorePermit, Semaphore};
use tenure_rt::{clock, lock};

/// The most bytes of unread answers in all zones.
const SERVER_BYTES_MAX: usize = 32 << 20;
const _: () = assert!(SERVER_BYTES_MAX < BACKLOG_BYTES_MAX);
/// The most bytes of unread answers in one zone. A larger answer takes all of this room.
pub(crate) const ZONE_BYTES_MAX: usize = SERVER_BYTES_MAX / 4;
/// The same for one API key or certificate, in all zones.
const USER_BYTES_MAX: usize = ZONE_BYTES_MAX / 2;
/// An answer up to this size waits for no room.
pub(crate) const SMALL_BYTES_MAX: usize = 16 << 10;
/// How long it may take to get room, and to build the answer again.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The room for unread answers. A permit is a byte.
#[derive(Default)]
pub(crate) struct ResponseMemoryLimit(Mutex<BTreeMap<Room, Weak<Semaphore>>>);

/// For whom an answer is.
#[derive(Clone, Copy)]
pub(crate) struct Reader {
    pub(crate) principal: Principal,
    /// `None` for a list of all zones.
    pub(crate) zone: Option<ZoneId>,
}

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Room {
    User(Principal),
    Zone(Option<ZoneId>),
    Server,
}

/// A part of each room of a reader. It is free again when all clones are dropped.
pub(crate) type Reservation = Arc<[OwnedSemaphorePermit]>;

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

impl Reader {
    /// Its rooms, the smallest first. Clients without a credential are not one user.
    fn rooms(self) -> impl Iterator<Item = Room> {
        let is_user = self.principal != Principal::Local;
        let user = is_user.then_some(Room::User(self.principal));
        user.into_iter()
            .chain([Room::Zone(self.zone), Room::Server])
    }
}

impl Room {
    const fn bytes_max(self) -> usize {
        match self {
            Self::User(_) => USER_BYTES_MAX,
            Self::Zone(_) => ZONE_BYTES_MAX,
            Self::Server => SERVER_BYTES_MAX,
        }
    }

    fn permits_for(self, bytes: usize) -> u32 {
        let bytes = bytes.min(self.bytes_max()).min(ZONE_BYTES_MAX);
        u32::try_from(bytes).unwrap_or(u32::MAX)
    }
}

/// The error for an answer that finds no room.
pub(crate) fn memory_full_error() -> Problem {
    let detail = "this server holds too many answers that clients have not read: ask for a smaller page, \
                  try again, or use another server";
    Problem::new(codes::BUSY, detail)
}

impl ResponseMemoryLimit {
    /// Builds an answer that has room. `build` must change nothing, and is told whether an earlier
    /// answer was dropped.
    pub(crate) async fn build_within_limit<
        T: BufferedResponse,
        F: Future<Output = Result<T, Problem>>,
    >(
        &self,
        reader: Reader,
        build: impl Fn(bool) -> F,
    ) -> Result<T, Problem> {
        let answer = build(false).await?;
        let mut size = answer.memory_bytes();
        if size <= SMALL_BYTES_MAX {
            return Ok(answer);
        }
        if let Some(reservation) = self.try_reserve(reader, size) {
            return Ok(answer.with_reservation(reservation));
        }
        drop(answer);
        let again = async {
            loop {
                // The answer may have grown meanwhile.
                let reserved = size + size / 4;
                let reservation = self
                    .reserve(reader, reserved)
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

    fn try_reserve(&self, reader: Reader, bytes: usize) -> Option<Reservation> {
        let take = |room: Room| {
            let semaphore = self.semaphore(room);
            semaphore
                .try_acquire_many_owned(room.permits_for(bytes))
                .ok()
        };
        reader.rooms().map(take).collect()
    }

    /// Waits for room, in the order of the calls.
    async fn reserve(&self, reader: Reader, bytes: usize) -> Option<Reservation> {
        let mut permits = Vec::new();
        for room in reader.rooms() {
            let permit = self
                .semaphore(room)
                .acquire_many_owned(room.permits_for(bytes));
            permits.push(permit.await.ok()?);
        }
        Some(permits.into())
    }

    /// A room exists while answers have a part of it, or wait for one.
    fn semaphore(&self, room: Room) -> Arc<Semaphore> {
        let mut rooms = lock(&self.0);
        if let Some(semaphore) = rooms.get(&room).and_then(Weak::upgrade) {
            return semaphore;
        }
        rooms.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(room.bytes_max()));
        rooms.insert(room, Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests;
