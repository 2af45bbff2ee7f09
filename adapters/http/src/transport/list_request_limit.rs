//! Limits the lists that one connection of HTTP/2 has at a time, from their search until they are
//! sent. So it has few turns more than a connection of HTTP/1.1, and few pages in memory.

use crate::transport::body::Body;
use crate::transport::hold_until_sent::guarded_body;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_rt::clock;
use tenure_rt::sync::{OwnedSemaphorePermit, Semaphore};

/// The most lists of one connection that are searched or sent.
pub(crate) const LISTS_MAX: usize = 4;
/// How long a further list waits. The client may read no page before it has the heads of all.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The places for the lists of one connection.
pub(crate) struct ListConcurrencyLimit(Arc<Semaphore>);

/// The place of one request, once that needs one. It is free again when all clones are dropped.
#[derive(Clone)]
pub(crate) struct ListPermit {
    limit: Arc<Semaphore>,
    permit: Arc<OnceLock<OwnedSemaphorePermit>>,
}

impl ListConcurrencyLimit {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(LISTS_MAX)))
    }

    pub(crate) fn new_unacquired_permit(&self) -> ListPermit {
        ListPermit {
            limit: Arc::clone(&self.0),
            permit: Arc::default(),
        }
    }
}

impl ListPermit {
    /// Waits for a place, unless the request has one. Returns false if none became free in time.
    pub(crate) async fn acquire(&self) -> bool {
        if self.permit.get().is_none() {
            let permit = Arc::clone(&self.limit).acquire_owned();
            let Some(Ok(permit)) = clock::timeout(PERMIT_TIMEOUT, permit).await else {
                return false;
            };
            self.permit.get_or_init(|| permit);
        }
        true
    }

    /// Keeps the place until this body is sent.
    pub(crate) fn hold_until_sent(self, body: Body) -> Body {
        if self.permit.get().is_none() {
            return body;
        }
        guarded_body(body, self)
    }
}
