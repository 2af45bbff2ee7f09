//! Caches a document of an identity provider, such as its signing keys, so that clients cannot make this
//! server flood the provider with requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lock, spawn, sync};

/// How long a document is used without a new fetch. A key that the provider withdraws is accepted that
/// long.
const FRESH_FOR: Duration = Duration::from_hours(1);
/// How long it is used while the provider fails.
const USABLE_FOR: Duration = Duration::from_hours(24);
/// The pause after each fetch.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);

/// What happens if a caller needs a fetch during the pause after the last one.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum DuringPause {
    /// The caller waits until the pause ends. Use this only where the number of callers is bounded.
    Wait,
    Fail,
}

pub(super) struct DocumentCache<T> {
    /// The document, with the time at which it was requested.
    document: Arc<Mutex<Option<Fetched<T>>>>,
    /// The outcome of the last fetch. It stays locked during a fetch, so that only one runs at a time.
    last_attempt: Arc<sync::Mutex<Attempt>>,
}

struct Fetched<T> {
    value: Arc<T>,
    at: HostTime,
}

#[derive(Default)]
struct Attempt {
    ended_at: Option<HostTime>,
    error: Option<String>,
}

impl<T: Send + Sync + 'static> DocumentCache<T> {
    pub(super) fn new() -> Self {
        Self {
            document: Arc::default(),
            last_attempt: Arc::default(),
        }
    }

    /// Returns the cached document if it is fresh and passes `is_sufficient`. Otherwise runs `fetch`, and
    /// returns the new document without that check. If the fetch fails or must pause, an older document
    /// that passes the check is used for up to [`USABLE_FOR`].
    pub(super) async fn get(
        &self,
        during_pause: DuringPause,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        self.get_at(clock::now(), during_pause, is_sufficient, fetch)
            .await
    }

    /// Like [`Self::get`], for a call that began at `start`. Tests pass a made-up time.
    async fn get_at(
        &self,
        start: HostTime,
        during_pause: DuringPause,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        let clock_at_start = clock::now();
        let current_time = move || start.plus(clock::now().since(clock_at_start));
        let younger_than = |age| {
            lock(&self.document)
                .as_ref()
                .filter(|cached| start.since(cached.at) < age)
                .map(|cached| Arc::clone(&cached.value))
        };
        let cached_if_sufficient =
            |age| younger_than(age).filter(|document| is_sufficient(document));
        if let Some(fresh) = cached_if_sufficient(FRESH_FOR) {
            return Ok(fresh);
        }
        let mut attempt = Arc::clone(&self.last_attempt).lock_owned().await;
        let pause_end = attempt.ended_at.map_or(start, |at| at.plus(FETCH_INTERVAL));
        if pause_end > start {
            if let Some(usable) = cached_if_sufficient(USABLE_FOR) {
                return Ok(usable);
            }
            // If a fetch ended after this call began, the caller has waited for that one, and does not wait
            // for another.
            if during_pause == DuringPause::Fail || attempt.ended_at > Some(start) {
                let reason =
                    "the token names an unknown key, and its keys were fetched a moment ago";
                return Err(attempt.error.clone().unwrap_or_else(|| reason.into()));
            }
            clock::sleep(pause_end.since(current_time())).await;
        }
        let document = Arc::clone(&self.document);
        // The fetch runs in its own task. Otherwise a client could cancel each fetch by disconnecting.
        let task = spawn(async move {
            let attempt = &mut *attempt;
            let fetched = fetch.await.map(Arc::new);
            if let Ok(value) = fetched.clone() {
                *lock(&document) = Some(Fetched { value, at: start });
            }
            attempt.error = fetched.as_ref().err().cloned();
            attempt.ended_at = Some(current_time());
            fetched
        });
        let fetched = task.await.map_err(|error| error.to_string())?;
        fetched.or_else(|error| cached_if_sufficient(USABLE_FOR).ok_or(error))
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
            (4, 1, Some(1), None),
            (6, 1, Some(1), Some(1)),
            (10, 2, Some(2), None),
            (12, 3, Some(2), Some(2)),
            (HOUR + 11, 2, Some(3), Some(2)),
            (2 * HOUR, 2, Some(3), Some(3)),
            (25 * HOUR, 3, None, Some(3)),
            (25 * HOUR, 4, None, None),
            (26 * HOUR, 3, None, None),
        ];
        tenure_rt::block_on(async move {
            for (second, wanted, offered, expected) in steps {
                let now = HostTime::ZERO.plus(Duration::from_secs(second));
                let fetch = async move { offered.ok_or_else(|| "down".to_owned()) };
                let found = cache
                    .get_at(now, DuringPause::Fail, |it| *it >= wanted, fetch)
                    .await;
                assert_eq!(found.ok().map(|it| *it), expected, "at {second}");
            }
        })
        .expect("the runtime starts");
    }
}
