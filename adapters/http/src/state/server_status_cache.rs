//! Questions to all servers, whose answers several clients share.

use serde_json::value::RawValue;
use std::sync::Arc;
use tenure_core::base::time::HostTime;
use tenure_rt::sync::Mutex;
use tenure_rt::{clock, spawn};

/// The latest round of questions. One runs at a time, and all clients share its result.
#[derive(Default)]
pub(crate) struct StatusCache(Arc<Mutex<Option<CachedStatus>>>);

struct CachedStatus {
    began: HostTime,
    result: Arc<RawValue>,
}

impl StatusCache {
    /// The result of a round that began after this call, for which `fetch` is used if there is none
    /// yet. None only if this server stops.
    pub(crate) async fn get_or_fetch(
        &self,
        fetch: impl Future<Output = Box<RawValue>> + Send + 'static,
    ) -> Option<Arc<RawValue>> {
        let called_at = clock::now();
        let last = Arc::clone(&self.0);
        // The round continues if the client that started it disconnects. Otherwise the next one
        // could run at the same time.
        let round = spawn(async move {
            let mut last = last.lock().await;
            let round = match last.take() {
                Some(round) if round.began >= called_at => round,
                _ => CachedStatus {
                    began: clock::now(),
                    result: fetch.await.into(),
                },
            };
            Arc::clone(&last.insert(round).result)
        });
        round.await.ok()
    }
}
