//! Signals that stop the process, and others.

use std::io;

/// Receives Ctrl-C and `SIGTERM` from its creation on. Before that, these signals end the process.
#[cfg(not(madsim))]
pub struct StopSignals(Signals);

#[cfg(not(madsim))]
impl StopSignals {
    /// Starts to receive the signals.
    ///
    /// # Errors
    ///
    /// The system does not allow it.
    pub fn listen() -> io::Result<Self> {
        use rustix::process::Signal;
        Signals::listen([Signal::TERM, Signal::INT].map(Signal::as_raw)).map(Self)
    }

    /// Waits for one of the signals.
    pub async fn recv(&mut self) {
        self.0.recv().await;
    }
}

/// Receives any signals from its creation on. From then on the process does not perform their
/// default actions, not even after this is dropped.
#[cfg(not(madsim))]
pub struct Signals(Vec<(i32, tokio::signal::unix::Signal)>);

#[cfg(not(madsim))]
impl Signals {
    /// Starts to receive these signals.
    ///
    /// # Errors
    ///
    /// The system does not allow it for one of them.
    pub fn listen(numbers: impl IntoIterator<Item = i32>) -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let listen = |number| Ok((number, signal(SignalKind::from_raw(number))?));
        let all = numbers.into_iter().map(listen);
        all.collect::<io::Result<_>>().map(Self)
    }

    /// Waits for one of the signals, and returns its number.
    pub async fn recv(&mut self) -> i32 {
        std::future::poll_fn(|context| {
            let all = self.0.iter_mut();
            let mut polled = all.map(|(number, signal)| signal.poll_recv(context).map(|_| *number));
            let ready = polled.find(std::task::Poll::is_ready);
            ready.unwrap_or(std::task::Poll::Pending)
        })
        .await
    }
}

/// Receives the simulated Ctrl-C.
#[cfg(madsim)]
pub struct StopSignals;

#[cfg(madsim)]
impl StopSignals {
    /// Starts to receive the signal.
    ///
    /// # Errors
    ///
    /// Never.
    pub fn listen() -> io::Result<Self> {
        Ok(Self)
    }

    /// Waits for the signal. Waits forever if the simulator does not support it.
    pub async fn recv(&mut self) {
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
