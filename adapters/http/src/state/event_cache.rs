//! Pages of events that listeners share: those with the same query and position get the same page.

use crate::response::memory_limit::BufferedResponse;
use crate::response::memory_limit::Reservation;
use crate::transport::hold_until_sent::guarded_bytes;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::HostTime;
use tenure_core::config::Identity;
use tenure_core::query::{EventId, EventQuery};
use tenure_rt::sync::OnceCell;
use tenure_rt::{clock, lock};

/// The maximum number of pages that are kept while listeners wait for them or read them.
const CACHED_PAGES_MAX: usize = 64;
/// How long a page can be shared. It contains the ages of its events, so later listeners get a new
/// one.
const PAGE_AGE_MAX: Duration = Duration::from_secs(1);

/// The client and the zone. Other clients may see other locks.
pub(crate) type ViewerKey = (Identity, ZoneId);

#[derive(Default)]
pub(crate) struct EventPageCache(Mutex<VecDeque<SharedPage>>);

struct SharedPage {
    viewer: ViewerKey,
    query: EventQuery,
    page: Arc<OnceCell<EventText>>,
}

/// Events as text, and the position after them.
#[derive(Clone)]
pub(crate) struct EventText {
    pub(crate) text: Bytes,
    pub(crate) upto: EventId,
    pub(crate) fetched_at: HostTime,
}

impl EventPageCache {
    /// The page after `from`. If several listeners want it, one request serves them all. Returns
    /// none if that failed; then each of the others sends its own.
    pub(crate) async fn get_or_fetch(
        &self,
        of: &ViewerKey,
        from: &EventQuery,
        fetch: impl Future<Output = Option<EventText>>,
    ) -> Option<EventText> {
        let page = self.get_or_insert_entry(of, from);
        let page = page.get_or_try_init(async || fetch.await.ok_or(()));
        page.await.ok().cloned()
    }

    fn get_or_insert_entry(&self, of: &ViewerKey, from: &EventQuery) -> Arc<OnceCell<EventText>> {
        let mut all = lock(&self.0);
        let is_it = |known: &&SharedPage| known.viewer == *of && known.query == *from;
        let known = all.iter().rev().find(is_it);
        if let Some(known) = known.filter(|known| known.is_reusable()) {
            return Arc::clone(&known.page);
        }
        let page = Arc::default();
        if all.len() == CACHED_PAGES_MAX {
            all.pop_front();
        }
        all.push_back(SharedPage {
            viewer: of.clone(),
            query: from.clone(),
            page: Arc::clone(&page),
        });
        page
    }
}

impl SharedPage {
    /// Whether listeners can still use this page: they wait for it, or it is new and leads to a
    /// later position.
    fn is_reusable(&self) -> bool {
        self.page.get().is_none_or(|page| {
            Some(page.upto) != self.query.after
                && clock::now().since(page.fetched_at) < PAGE_AGE_MAX
        })
    }
}

impl BufferedResponse for EventText {
    fn memory_bytes(&self) -> usize {
        self.text.len()
    }

    fn with_reservation(self, reservation: Reservation) -> Self {
        let text = guarded_bytes(self.text, reservation);
        Self { text, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_core::base::ids::Slot;
    use tenure_core::config::Principal;
    use tenure_core::query::Scope;

    const LOCAL: ViewerKey = viewer_key(Principal::Local, None);

    const fn viewer_key(principal: Principal, on_behalf_of: Option<Box<str>>) -> ViewerKey {
        let identity = Identity {
            principal,
            on_behalf_of,
        };
        (identity, ZoneId::new(0))
    }

    fn query_after(slot: u64) -> EventQuery {
        EventQuery {
            of: Scope::Locks {
                prefix: Bytes::new(),
                selector: None,
            },
            after: Some(EventId::end_of(Slot::new(slot))),
            limit: 100,
        }
    }

    fn page_with_age(ago: Duration) -> EventText {
        let now = clock::now().as_nanos();
        EventText {
            text: Bytes::new(),
            upto: EventId::end_of(Slot::new(99)),
            fetched_at: HostTime::from_nanos(now - u64::try_from(ago.as_nanos()).unwrap()),
        }
    }

    /// Whether a listener that comes now gets the same page.
    fn is_shared(
        pages: &EventPageCache,
        from: &EventQuery,
        page: &Arc<OnceCell<EventText>>,
    ) -> bool {
        Arc::ptr_eq(&pages.get_or_insert_entry(&LOCAL, from), page)
    }

    #[test]
    fn a_listener_that_comes_a_second_later_gets_its_own_page() {
        for (ago, is_old) in [(Duration::ZERO, false), (PAGE_AGE_MAX, true)] {
            let pages = EventPageCache::default();
            let page = pages.get_or_insert_entry(&LOCAL, &query_after(7));
            assert!(page.set(page_with_age(ago)).is_ok());
            assert_eq!(is_shared(&pages, &query_after(7), &page), !is_old);
        }
    }

    #[test]
    fn a_user_hears_nothing_that_another_one_was_told() {
        let pages = EventPageCache::default();
        let page = pages.get_or_insert_entry(&LOCAL, &query_after(7));
        let root = viewer_key(Principal::Root, None);
        let alice = viewer_key(Principal::Local, Some("alice".into()));
        for other in [root, alice] {
            assert!(!Arc::ptr_eq(
                &pages.get_or_insert_entry(&other, &query_after(7)),
                &page
            ));
        }
    }

    #[test]
    fn the_number_of_remembered_pages_is_bounded() {
        let pages = EventPageCache::default();
        let first = pages.get_or_insert_entry(&LOCAL, &query_after(0));
        let others = (1..CACHED_PAGES_MAX as u64)
            .map(|slot| pages.get_or_insert_entry(&LOCAL, &query_after(slot)));
        assert_eq!(others.count(), CACHED_PAGES_MAX - 1);
        assert!(is_shared(&pages, &query_after(0), &first));
        pages.get_or_insert_entry(&LOCAL, &query_after(1000));
        assert!(!is_shared(&pages, &query_after(0), &first));
        assert_eq!(pages.0.lock().unwrap().len(), CACHED_PAGES_MAX);
    }

    /// The request of one listener fails because a queue is full. The others still get their page.
    #[test]
    fn a_failed_request_fails_no_other_listener() {
        let ran = tenure_rt::block_on(async {
            let (pages, from) = (EventPageCache::default(), query_after(7));
            let fetch = async |answer| pages.get_or_fetch(&LOCAL, &from, async { answer }).await;
            assert!(fetch(None).await.is_none());
            assert!(fetch(Some(page_with_age(Duration::ZERO))).await.is_some());
        });
        ran.expect("there is a runtime");
    }
}
