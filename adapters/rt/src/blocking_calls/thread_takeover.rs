//! The main thread and the standby thread, which take turns in one runtime.

use super::{BlockingCall, NEXT_CALL};
use crate::lock;
use std::future::poll_fn;
use std::io;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use std::thread::{self, Thread};
use std::time::Duration;
use tenure_core::base::limits::SYNC_BLOCKS_MAX;
use tokio::runtime::Runtime;

/// How often the standby thread looks at the main one. It takes over if it finds the same call
/// twice.
const POLL_EVERY: Duration = SYNC_BLOCKS_MAX.checked_div(2).expect("2 is not zero");
/// After this many looks without a call it sleeps until the next call, which then pays for waking it.
const IDLE_POLLS_MAX: u32 = 400;

type PollMain<'f> = &'f mut (dyn FnMut(&mut Context<'_>) -> Poll<()> + Send);

struct StandbyState<'f> {
    /// Locked by the thread that is in the runtime. `None` once the standby thread has ended it.
    work: Mutex<Option<Work<'f>>>,
    calls: Mutex<CallState>,
}

struct Work<'f> {
    runtime: Runtime,
    main: PollMain<'f>,
}

#[derive(Default)]
struct CallState {
    begun: u64,
    ended: u64,
    /// Makes the standby thread leave the runtime.
    waker: Option<Waker>,
    is_standby_asleep: bool,
    is_stopped: bool,
}

/// Ends the standby thread, also after a panic.
struct StandbyGuard<'s>(&'s Mutex<CallState>, Thread);

impl Drop for StandbyGuard<'_> {
    fn drop(&mut self) {
        let mut calls = lock(self.0);
        calls.is_stopped = true;
        calls.mark_call_ended();
        self.1.unpark();
    }
}

impl CallState {
    fn mark_call_ended(&mut self) {
        self.ended = self.begun;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// Polls `main` until it is ready.
pub(super) fn run_with_standby(main: PollMain<'_>) -> io::Result<()> {
    let runtime = crate::start::build_runtime()?;
    let shared = StandbyState {
        work: Mutex::new(Some(Work { runtime, main })),
        calls: Mutex::default(),
    };
    thread::scope(|scope| {
        let standby = thread::Builder::new().name("standby".to_owned());
        // The node runs on this stack too, so it has the usual size of a main thread's.
        let standby = standby.stack_size(8 << 20);
        let standby = standby.spawn_scoped(scope, || shared.run_standby_loop())?;
        let guard = StandbyGuard(&shared.calls, standby.thread().clone());
        while let Some(call) = shared.run_until_blocking_call() {
            shared.arm_for_blocking_call(&guard.1);
            call();
            lock(&shared.calls).mark_call_ended();
        }
        Ok(())
    })
}

impl StandbyState<'_> {
    /// Runs the runtime on the main thread. Returns `None` when the main future has ended.
    fn run_until_blocking_call(&self) -> Option<BlockingCall> {
        let work = self.work.lock();
        let mut work = work.expect("the main future does not panic on the standby thread");
        let Work { runtime, main } = work.as_mut()?;
        runtime.block_on(poll_fn(|context| {
            NEXT_CALL.set(Some(None));
            let polled = (*main)(context);
            match (polled, NEXT_CALL.take().flatten()) {
                (Poll::Ready(()), _) => Poll::Ready(None),
                (Poll::Pending, None) => Poll::Pending,
                (Poll::Pending, call) => Poll::Ready(call),
            }
        }))
    }

    fn arm_for_blocking_call(&self, standby: &Thread) {
        let mut calls = lock(&self.calls);
        calls.begun += 1;
        if std::mem::take(&mut calls.is_standby_asleep) {
            standby.unpark();
        }
    }

    fn run_standby_loop(&self) {
        let mut seen = 0;
        let mut idle_polls = IDLE_POLLS_MAX;
        loop {
            let mut calls = lock(&self.calls);
            if calls.is_stopped {
                return;
            }
            let is_same = std::mem::replace(&mut seen, calls.begun) == calls.begun;
            let is_calling = calls.begun > calls.ended;
            idle_polls = if is_same && !is_calling {
                idle_polls + 1
            } else {
                0
            };
            calls.is_standby_asleep = idle_polls > IDLE_POLLS_MAX;
            drop(calls);
            if idle_polls > IDLE_POLLS_MAX {
                thread::park();
                continue;
            }
            if is_same && is_calling {
                self.take_over_runtime();
            }
            thread::park_timeout(POLL_EVERY);
        }
    }

    /// Runs the runtime on the standby thread, until the call or the main future has ended.
    fn take_over_runtime(&self) {
        let Ok(mut work) = self.work.try_lock() else {
            return; // the main thread is back
        };
        let Some(Work { runtime, main }) = work.as_mut() else {
            return;
        };
        let has_main_ended = runtime.block_on(poll_fn(|context| {
            let mut calls = lock(&self.calls);
            if calls.begun == calls.ended {
                return Poll::Ready(false);
            }
            calls.waker = Some(context.waker().clone());
            drop(calls);
            (*main)(context).map(|()| true)
        }));
        if has_main_ended {
            // The process cannot end before the call. Its tasks must, or their sockets would stay open.
            *work = None;
        }
    }
}
