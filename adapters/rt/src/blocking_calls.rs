//! Blocking calls on the runtime's thread that hold up its tasks for at most 10 ms.
//!
//! Passing a call to another thread costs two thread switches, which is a third of the sync of a
//! fast disk. But any disk can hang. So the runtime's thread leaves the runtime and makes the call
//! itself. If it is not back soon, a standby thread runs the runtime until it is.
//!
//! ```text
//!  main      tasks ─ call ─ tasks ─ call ────────────────────── tasks
//!  standby                          ╰─ 5 to 10 ms ─ tasks ─────╯
//! ```

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::task::Poll;

#[cfg(not(madsim))]
mod thread_takeover;

/// A call that may block.
pub type BlockingCall = Box<dyn FnOnce() + Send>;

thread_local! {
    /// `Some` while the main thread polls the future of [`block_on`], with the call that waits.
    static NEXT_CALL: RefCell<Option<Option<BlockingCall>>> = const { RefCell::new(None) };
}

/// Like [`crate::block_on`], for a `main` that uses [`submit_blocking_call`].
///
/// # Errors
///
/// The system provides no epoll instance, or no thread.
#[cfg(not(madsim))]
pub fn block_on<F: Future<Output: Send> + Send>(main: F) -> io::Result<F::Output> {
    let mut main = std::pin::pin!(main);
    let mut output = None;
    thread_takeover::run_with_standby(&mut |context| {
        main.as_mut()
            .poll(context)
            .map(|result| output = Some(result))
    })?;
    Ok(output.expect("the runtime runs until `main` has ended"))
}

/// In the simulator the harness starts everything, so this only fails.
///
/// # Errors
///
/// Always.
#[cfg(madsim)]
pub fn block_on<F: Future<Output: Send> + Send>(main: F) -> io::Result<F::Output> {
    crate::block_on(main)
}

/// Makes `call` on this thread as soon as the future of [`block_on`] waits. If that future ends
/// first, the call is dropped.
///
/// # Errors
///
/// Returns the call if the caller is not part of that future, or if another call waits or runs.
pub fn submit_blocking_call(call: BlockingCall) -> Result<(), BlockingCall> {
    NEXT_CALL.with_borrow_mut(|next| match next {
        Some(free @ None) => {
            *free = Some(call);
            Ok(())
        }
        Some(Some(_)) | None => Err(call),
    })
}

/// Whether a submitted call has not begun yet.
pub fn has_submitted_call() -> bool {
    NEXT_CALL.with_borrow(|next| matches!(next, Some(Some(_))))
}

/// Lets the submitted call begin. Returns when it has ended, or when the standby thread has taken
/// over. Other tasks do not run in between.
pub async fn run_submitted_call() {
    // This needs no waker: a thread that enters the runtime polls the main future first.
    poll_fn(|_| match has_submitted_call() {
        true => Poll::Pending,
        false => Poll::Ready(()),
    })
    .await;
}

#[cfg(all(test, not(madsim)))]
mod tests;
