//! Posts the state of this server to a load balancer: at each change, and at an interval.
//!
//! There is no queue. Each attempt sends the newest state, and a change ends the attempt or the
//! pause that is in progress.

mod body;
mod endpoint;
mod failure_log;

pub use endpoint::WebhookError;
pub(crate) use failure_log::POSTED;

use super::server_state::{ServerState, Stage};
use crate::settings::Webhook;
use body::WebhookBody;
use endpoint::Endpoint;
use failure_log::WebhookOutcomes;
use std::time::Duration;
use tenure_core::config::Member;
use tenure_rt::sync::watch;
use tenure_rt::{clock, select};

/// The pause after the first failure. It doubles up to the interval.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// How often the message that the server stops is tried.
const LAST_ATTEMPTS: u32 = 3;

/// Checks the webhook's files as a start does, but posts nothing.
///
/// # Errors
///
/// The error with which the start would fail.
pub fn check_webhook(webhook: &Webhook) -> Result<(), WebhookError> {
    Endpoint::open(webhook).map(drop)
}

/// Sends the messages of one process.
pub(super) struct WebhookPoster {
    endpoint: Endpoint,
    interval: Duration,
    /// The addresses in this server's own settings.
    member: Member,
    /// The number of the latest message.
    sequence: u64,
    outcomes: WebhookOutcomes,
}

impl WebhookPoster {
    pub(super) fn new(webhook: &Webhook, member: Member) -> Result<Self, WebhookError> {
        Ok(Self {
            endpoint: Endpoint::open(webhook)?,
            interval: webhook.interval(),
            member,
            sequence: 0,
            outcomes: WebhookOutcomes::new(webhook.url().address().to_string()),
        })
    }

    /// Posts each state, until the server stops.
    pub(super) async fn post_states(mut self, mut states: watch::Receiver<ServerState>) {
        let member = self.member.clone();
        let every = self.interval;
        let body_of = |state: &ServerState| WebhookBody::from_state(state, &member, every);
        loop {
            let state = states.borrow_and_update().clone();
            let body = body_of(&state);
            if state.stage() == Stage::Stopping {
                if let Some(body) = &body {
                    self.post_with_retries(body, LAST_ATTEMPTS).await;
                }
                return;
            }
            let is_news =
                |state: &ServerState| state.stage() == Stage::Stopping || body_of(state) != body;
            select! { biased;
                is_open = async { states.wait_for(is_news).await.is_ok() } => if !is_open {
                    return;
                },
                () = self.post_periodically(body.as_ref()) => {}
            }
        }
    }

    /// Posts one state again and again. A server that does not know its cluster yet posts nothing.
    async fn post_periodically(&mut self, body: Option<&WebhookBody>) {
        let Some(body) = body else {
            return std::future::pending().await;
        };
        loop {
            self.post_with_retries(body, u32::MAX).await;
            clock::sleep(self.interval).await;
        }
    }

    /// Posts until the receiver accepts the message, or the attempts are used up.
    async fn post_with_retries(&mut self, body: &WebhookBody, attempts: u32) {
        let mut pause = BACKOFF_MIN;
        for left in (0..attempts).rev() {
            self.sequence += 1;
            let posted = self.endpoint.post(&body.to_json(self.sequence)).await;
            self.outcomes.record(&posted);
            if posted.is_ok() || left == 0 {
                return;
            }
            clock::sleep(pause).await;
            pause = (pause * 2).min(self.interval);
        }
    }
}
