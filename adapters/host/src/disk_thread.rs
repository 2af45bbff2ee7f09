//! A thread that waits for the disk, so that the host's loop does not.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::{Context, Poll, Waker, ready};
use tenure_rt::blocking_calls::{self, BlockingCall};
use tenure_rt::sync::oneshot;

type RunningJob<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Where a job runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum JobThread {
    /// On the caller's thread, at once. For simulated disks.
    Inline,
    /// On the caller's thread, while a standby thread is ready to replace it. Otherwise on the disk
    /// thread.
    WithStandby,
    /// On the disk thread.
    Thread,
}

/// Runs one job at a time. The thread starts with the first job that needs it.
pub(crate) struct DiskThread<T> {
    name: &'static str,
    calls: Option<mpsc::SyncSender<BlockingCall>>,
    running: Option<RunningJob<T>>,
    /// The result of the last job, until it is taken.
    done: Option<io::Result<T>>,
}

impl<T: Send + 'static> DiskThread<T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self {
            name,
            calls: None,
            running: None,
            done: None,
        }
    }

    /// Whether the result of the last job was taken.
    pub(crate) const fn is_idle(&self) -> bool {
        self.running.is_none() && self.done.is_none()
    }

    /// Begins `job`. [`DiskThread::take_done`] has the result later.
    pub(crate) fn begin_job(
        &mut self,
        thread: JobThread,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        let name = self.name;
        self.begin_async_job(async move {
            receiver
                .await
                .unwrap_or_else(|_| Err(thread_ended_error(name)))
        });
        // The receiver is gone when the server stops.
        let call: BlockingCall = Box::new(move || drop(sender.send(job())));
        match thread {
            JobThread::Inline => {
                call();
                Ok(())
            }
            JobThread::WithStandby => {
                blocking_calls::submit_blocking_call(call).or_else(|call| self.send_to_thread(call))
            }
            JobThread::Thread => self.send_to_thread(call),
        }
    }

    /// Begins a job that waits without blocking a thread.
    pub(crate) fn begin_async_job(
        &mut self,
        job: impl Future<Output = io::Result<T>> + Send + 'static,
    ) {
        assert!(self.is_idle(), "{} has one job at a time", self.name);
        self.running = Some(Box::pin(job));
    }

    /// Waits until [`DiskThread::take_done`] has a result. Never returns if there is no job.
    pub(crate) async fn wait_done(&mut self) {
        poll_fn(|context| self.poll_job(context)).await;
    }

    /// The result of a finished job.
    pub(crate) fn take_done(&mut self) -> Option<io::Result<T>> {
        match self.poll_job(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(()) => self.done.take(),
            Poll::Pending => None,
        }
    }

    fn poll_job(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.done.is_none() {
            let Some(running) = &mut self.running else {
                return Poll::Pending;
            };
            self.done = Some(ready!(running.as_mut().poll(context)));
            self.running = None;
        }
        Poll::Ready(())
    }

    fn send_to_thread(&mut self, call: BlockingCall) -> io::Result<()> {
        let name = self.name;
        let calls = match &self.calls {
            Some(calls) => calls,
            None => self.calls.insert(start_thread(name)?),
        };
        calls.send(call).map_err(|_| thread_ended_error(name))
    }
}

fn thread_ended_error(name: &str) -> io::Error {
    io::Error::other(format!("the thread {name} has ended"))
}

fn start_thread(name: &str) -> io::Result<mpsc::SyncSender<BlockingCall>> {
    let (sender, calls) = mpsc::sync_channel::<BlockingCall>(1);
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(move || calls.into_iter().for_each(|call| call()))?;
    Ok(sender)
}
