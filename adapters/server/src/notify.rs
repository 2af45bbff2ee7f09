//! Tells other programs the state of this server: systemd, and the receiver of a webhook.
//!
//! The server writes its state into a [`Reporter`], and never waits. Each program is told by a
//! thread of its own, which goes on while the main thread reads a long log or restarts the server.

mod server_state;
mod systemd;
mod webhook;

pub use server_state::Reporter;
pub use systemd::NOTIFY_SOCKET;
pub(crate) use webhook::POSTED;
pub use webhook::{WebhookError, check_webhook};

use crate::settings::Settings;
use server_state::ServerState;
use std::io;
use std::sync::mpsc;
use std::time::Duration;
use systemd::SystemdSocket;
use tenure_rt::block_on;
use tenure_rt::sync::watch;
use webhook::WebhookPoster;

/// How long the last messages may delay the end of the process.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The threads that tell other programs. When this is dropped, they tell that the server stops.
pub struct Notifier {
    reporter: Reporter,
    /// Each thread has a clone. The channel carries no message, and closes when all have ended.
    running: Option<mpsc::Sender<()>>,
    ended: mpsc::Receiver<()>,
}

impl Notifier {
    /// Starts to tell systemd, if it has started this process as a service of `Type=notify`.
    ///
    /// # Errors
    ///
    /// The system provides no thread.
    pub fn start() -> io::Result<Self> {
        let (running, ended) = mpsc::channel();
        let notifier = Self {
            reporter: Reporter::default(),
            running: Some(running),
            ended,
        };
        if let Some(systemd) = SystemdSocket::from_env() {
            notifier.spawn_subscriber_thread("systemd", |states| systemd.send_states(states))?;
        }
        Ok(notifier)
    }

    /// Starts to post the state to the webhook, if the settings have one.
    ///
    /// # Errors
    ///
    /// See [`WebhookError`].
    pub fn add_webhook(&self, settings: &Settings) -> Result<(), WebhookError> {
        if let Some(webhook) = &settings.webhook {
            let poster = WebhookPoster::new(webhook, settings.member.clone())?;
            self.spawn_subscriber_thread("webhook", |states| poster.post_states(states))?;
        }
        Ok(())
    }

    /// Where the server writes its state.
    pub const fn reporter(&self) -> &Reporter {
        &self.reporter
    }

    fn spawn_subscriber_thread<F: Future<Output = ()>>(
        &self,
        name: &'static str,
        follow: impl FnOnce(watch::Receiver<ServerState>) -> F + Send + 'static,
    ) -> io::Result<()> {
        let states = self.reporter.subscribe();
        let running = self.running.clone();
        let thread = std::thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(move || {
            let followed = block_on(async move {
                follow(states).await;
                drop(running);
            });
            if let Err(error) = followed {
                tracing::error!(%error, "the thread `{name}` can't run");
            }
        });
        thread.map(drop)
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.reporter.on_stopping();
        self.running = None;
        if self.ended.recv_timeout(CLOSE_TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
            tracing::debug!("the last notification was not delivered in time");
        }
    }
}
