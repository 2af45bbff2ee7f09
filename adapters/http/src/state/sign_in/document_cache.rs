//! Keeps a document of an identity provider, so that clients cannot make this server flood it.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lock, spawn, sync};

/// How long a document is used without asking. A key that the provider withdraws lasts that long.
const FRESH_FOR: Duration = Duration::from_hours(1);
/// How long it is used while the provider fails.
const USABLE_FOR: Duration = Duration::from_hours(24);
/// The pause after each fetch.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);

/// What a caller does who needs a fetch during that pause.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum DuringPause {
    /// For callers whose number is bounded.
    Wait,
    Fail,
}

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

    /// Returns the document. It runs `fetch` first if that is old or not `is_sufficient`. Only the result of the
    /// caller's own fetch may be insufficient.
    pub(super) async fn get(
        &self,
        during_pause: DuringPause,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        self.get_at(clock::now(), during_pause, is_sufficient, fetch)
            .await
    }

    async fn get_at(
        &self,
        now: HostTime,
        during_pause: DuringPause,
        is_sufficient: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Result<Arc<T>, String> {
        let arrived = clock::now();
        let current_time = move || now.plus(clock::now().since(arrived));
        let younger_than = |age| {
            lock(&self.document)
                .as_ref()
                .filter(|cached| now.since(cached.at) < age)
                .map(|cached| Arc::clone(&cached.value))
        };
        let sufficient = |age| younger_than(age).filter(|document| is_sufficient(document));
        if let Some(fresh) = sufficient(FRESH_FOR) {
            return Ok(fresh);
        }
        let mut attempt = Arc::clone(&self.last_attempt).lock_owned().await;
        let pause_end = attempt.ended_at.map_or(now, |at| at.plus(FETCH_INTERVAL));
        if pause_end > now {
            if let Some(usable) = sufficient(USABLE_FOR) {
                return Ok(usable);
            }
            // Callers that have queued behind one fetch do not each wait for another.
            if during_pause == DuringPause::Fail || attempt.ended_at > Some(now) {
                let reason =
                    "the token names an unknown key, and its keys were fetched a moment ago";
                return Err(attempt.error.clone().unwrap_or_else(|| reason.into()));
            }
            clock::sleep(pause_end.since(current_time())).await;
        }
        let document = Arc::clone(&self.document);
        // In a task of its own, or a client could waste each attempt by hanging up.
        let task = spawn(async move {
            let attempt = &mut *attempt;
            let fetched = fetch.await.map(Arc::new);
            if let Ok(value) = fetched.clone() {
                *lock(&document) = Some(Fetched { value, at: now });
            }
            attempt.error = fetched.as_ref().err().cloned();
            attempt.ended_at = Some(current_time());
            fetched
        });
        let fetched = task.await.map_err(|error| error.to_string())?;
        fetched.or_else(|error| sufficient(USABLE_FOR).ok_or(error))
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
