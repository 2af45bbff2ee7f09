//! Runs several futures within one task. Each is polled whenever the task is, in a fixed order.

use super::Network;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::Poll;
use core::time::Duration;

/// The result of the future that ends first. The other one is dropped.
pub(super) async fn race<T>(first: impl Future<Output = T>, second: impl Future<Output = T>) -> T {
    let mut first = pin!(first);
    let mut second = pin!(second);
    poll_fn(|context| match first.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(result),
        Poll::Pending => second.as_mut().poll(context),
    })
    .await
}

/// The result of `work`, unless it takes longer than `time`.
pub async fn timeout<T>(
    network: &impl Network,
    time: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let late = async {
        network.sleep(time).await;
        None
    };
    race(async { Some(work.await) }, late).await
}

/// Futures that run at once, each with a key.
pub(super) struct TaskSet<K, F>(Vec<(K, Pin<Box<F>>)>);

impl<K: PartialEq, F: Future> TaskSet<K, F> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.0.iter().any(|(known, _)| known == key)
    }

    pub(super) fn insert(&mut self, key: K, task: F) {
        self.0.push((key, Box::pin(task)));
    }

    /// Waits until one of them ends, which is never if there is none.
    pub(super) async fn next(&mut self) -> (K, F::Output) {
        poll_fn(|context| {
            for (index, (_, task)) in self.0.iter_mut().enumerate() {
                if let Poll::Ready(result) = task.as_mut().poll(context) {
                    return Poll::Ready((self.0.remove(index).0, result));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// Waits for all of them. The results are in the order of their ends.
    pub(super) async fn join(mut self) -> Vec<(K, F::Output)> {
        let mut results = Vec::new();
        while !self.is_empty() {
            results.push(self.next().await);
        }
        results
    }
}

/// Begins one attempt after the other, until one succeeds. The next one begins when one has failed, or
/// when `delay` is over, and the earlier ones go on meanwhile. Returns the index and the result of the
/// successful one, or else all errors.
pub async fn first_success<T, E, A, D>(
    attempts: Vec<A>,
    delay: impl Fn() -> D,
) -> Result<(usize, T), Vec<E>>
where
    A: Future<Output = Result<T, E>>,
    D: Future<Output = ()>,
{
    let mut waiting = attempts.into_iter().enumerate();
    let mut running = TaskSet::new();
    let mut errors = Vec::new();
    loop {
        match waiting.next() {
            Some((index, attempt)) => running.insert(index, attempt),
            None if running.is_empty() => return Err(errors),
            None => {}
        }
        let pause = delay();
        let has_more = waiting.len() > 0;
        let next_is_due = async {
            match has_more {
                true => pause.await,
                false => core::future::pending().await,
            }
            None
        };
        match race(async { Some(running.next().await) }, next_is_due).await {
            Some((index, Ok(result))) => return Ok((index, result)),
            Some((_, Err(error))) => errors.push(error),
            None => {}
        }
    }
}
