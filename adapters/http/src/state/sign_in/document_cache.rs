//! Keeps a document of an identity provider, so that clients cannot make this server flood it.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lock, spawn, sync};

/// How long a document is used without asking. A key that the provider withdraws lasts that long.
const FRESH_FOR: Duration = Duration::from_hours(1);
/// How long it is used while the provider fails.
const USABLE_FOR: Duration = Duration::from_hours(24);
const FETCH_INTERVAL: Duration = Duration::from_mins(1);

pub(super) struct DocumentCache<T> {
    /// The document, with the time at which it was requested.
    document: Arc<Mutex<Option<Fetched<T>>>>,
    /// It is locked during a fetch.
    last_attempt: Arc<sync::Mutex<Attempt>>,
}

struct Fetched<T> {
    value: Arc<T>,
    at: HostTime,
}

#[derive(Default)]
struct Attempt {
    at: Option<HostTime>,
    error: Option<String>,
}

impl<T: Send + Sync + 'static> DocumentCache<T> {
    pub(super) fn new() -> Self {
        Self {
            document: Arc::default(),
            last_attempt: Arc::default(),
        }
    }

    /// Returns the document. It runs `fetch` first if that is old or not `is_sufficient`, at most once a minute.
    pub(super) async fn get(
        &self,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        self.get_at(clock::now(), is_sufficient, fetch).await
    }

    async fn get_at(
        &self,
        now: HostTime,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        let younger_than = |age| {
            lock(&self.document)
                .as_ref()
                .filter(|it| now.since(it.at) < age)
                .map(|it| Arc::clone(&it.value))
        };
        if let Some(fresh) = younger_than(FRESH_FOR).filter(|it| is_sufficient(it)) {
            return Ok(fresh);
        }
        let mut attempt = Arc::clone(&self.last_attempt).lock_owned().await;
        if attempt.at.is_none_or(|at| now.since(at) >= FETCH_INTERVAL) {
            attempt.at = Some(now);
            let document = Arc::clone(&self.document);
            // In a task of its own, or a client could waste each minute's attempt by hanging up.
            let task = spawn(async move {
                attempt.error = fetch
                    .await
                    .map(|it| {
                        *lock(&document) = Some(Fetched {
                            value: Arc::new(it),
                            at: now,
                        })
                    })
                    .err();
                attempt
            });
            attempt = task.await.map_err(|error| error.to_string())?;
        }
        let usable =
            younger_than(USABLE_FOR).filter(|it| attempt.error.is_none() || is_sufficient(it));
        usable.ok_or_else(|| attempt.error.clone().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_fetches_rarely_and_outlasts_an_outage_for_a_day() {
        const HOUR: u64 = 3600;
        let cache = DocumentCache::new();
        // The second, the version that is wanted, the one that the provider has, and the result.
        let steps = [
            (0, 1, None, None),
            (59, 1, Some(1), None),
            (60, 1, Some(1), Some(1)),
            (119, 2, Some(2), Some(1)),
            (120, 2, Some(2), Some(2)),
            (HOUR + 119, 2, Some(3), Some(2)),
            (2 * HOUR, 2, Some(3), Some(3)),
            (25 * HOUR, 3, None, Some(3)),
            (25 * HOUR, 4, None, None),
            (26 * HOUR, 3, None, None),
        ];
        tenure_rt::block_on(async move {
            for (second, wanted, offered, expected) in steps {
                let now = HostTime::ZERO.plus(Duration::from_secs(second));
                let fetch = async move { offered.ok_or_else(|| "down".to_owned()) };
                let found = cache.get_at(now, |it| *it >= wanted, fetch).await;
                assert_eq!(found.ok().map(|it| *it), expected, "at {second}");
            }
        })
        .expect("the runtime starts");
    }
}
