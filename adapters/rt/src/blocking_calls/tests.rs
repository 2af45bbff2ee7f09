use super::{block_on, has_submitted_call, run_submitted_call, submit_blocking_call};
use crate::sync::oneshot;
use crate::{clock, spawn};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// Begins a call that hangs until the sender is dropped. It then reports its thread.
async fn hang() -> (Sender<()>, oneshot::Receiver<ThreadId>) {
    let (release, released) = channel::<()>();
    let (sender, receiver) = oneshot::channel();
    let submitted = submit_blocking_call(Box::new(move || {
        let waited = released.recv_timeout(Duration::from_secs(20));
        assert_eq!(waited, Err(std::sync::mpsc::RecvTimeoutError::Disconnected));
        sender.send(thread::current().id()).expect("the test waits");
    }));
    assert!(submitted.is_ok() && has_submitted_call());
    run_submitted_call().await;
    (release, receiver)
}

#[test]
fn tasks_and_timers_run_while_a_call_hangs_and_the_main_thread_returns() {
    let main = thread::current().id();
    let ran = block_on(async {
        for _ in 0..3 {
            let (release, receiver) = hang().await;
            assert_ne!(thread::current().id(), main);
            let timer = spawn(clock::sleep(Duration::from_millis(1)));
            timer.await.expect("no panic");
            assert!(
                submit_blocking_call(Box::new(|| ())).is_err(),
                "one call at a time"
            );
            drop(release);
            assert_eq!(receiver.await, Ok(main));
            while thread::current().id() != main {
                crate::yield_now().await;
            }
        }
    });
    ran.expect("the runtime starts");
}

#[test]
fn the_main_future_may_end_on_the_standby_thread() {
    let ended = block_on(async { Some(hang().await.1) });
    let receiver = ended.expect("the runtime starts");
    assert!(receiver.is_some_and(|mut receiver| receiver.try_recv().is_ok()));
}

#[test]
fn a_call_without_a_standby_thread_is_refused() {
    let is_refused = || async { submit_blocking_call(Box::new(|| ())).is_err() };
    assert!(crate::block_on(is_refused()).expect("the runtime starts"));
    let in_task = block_on(async { spawn(is_refused()).await });
    assert!(in_task.expect("the runtime starts").expect("no panic"));
}
