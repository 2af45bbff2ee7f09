//! Exchanges the ID token again when half of the key's life has passed, or the servers refuse the key.
//!
//! Only a process that asks for its key renews it. So the wrapper of `lock` and `work` leaves that to its
//! keepers, which pass the key on in the notes.

use super::{LoginServers, id_token};
use crate::connect::notes;
use crate::output::duration::format_duration;
use crate::output::exit::Exit;
use crate::output::server_log::print_warning;
use serde::{Deserialize, Serialize};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tenure_core::config::SignedKey;
use tenure_rt::{block_on, clock};

const RETRY_MS_MIN: u64 = 1000;

/// Held during an exchange.
static RUNNING: Mutex<()> = Mutex::new(());

/// A key from an ID token. The times are those of this machine's wall clock, which may differ from
/// the servers', and goes on during a suspension.
#[derive(Clone, Deserialize, Serialize)]
pub(in crate::connect) struct Renewal {
    user: String,
    api_key: String,
    due_ms: u64,
    expiry_ms: u64,
    has_warned: bool,
}

fn now_ms() -> u64 {
    clock::time_of_day().as_millis()
}

impl Renewal {
    pub(super) fn new(user: &str, api_key: &str, remaining_ms: u64) -> Self {
        Self {
            user: user.to_owned(),
            api_key: api_key.to_owned(),
            due_ms: now_ms().saturating_add(remaining_ms / 2),
            expiry_ms: now_ms().saturating_add(remaining_ms),
            has_warned: remaining_ms == 0,
        }
    }

    pub(super) fn api_key(&self) -> &str {
        &self.api_key
    }

    fn is_due(&self) -> bool {
        self.due_ms <= now_ms()
    }

    fn fetch_successor(&self) -> Result<Self, Exit> {
        let servers = LoginServers {
            settings: notes::settings().unwrap_or_default(),
            patience: Some(Duration::ZERO),
            user: Some(self.user.clone()),
            plain_text_recipient: OnceLock::new(),
        };
        let key = block_on(id_token::exchange(&servers))??;
        match has_same_name(&key.api_key, &self.api_key) {
            true => Ok(Self::new(&key.user, &key.api_key, key.remaining_ms)),
            false => Err(Exit::refused(format!(
                "the ID token has changed to {}, who cannot take over these locks",
                key.name
            ))),
        }
    }

    fn postpone(mut self, reason: &Exit) -> Self {
        let left = self.expiry_ms.saturating_sub(now_ms());
        self.due_ms = now_ms() + (left / 4).max(RETRY_MS_MIN);
        if !std::mem::replace(&mut self.has_warned, true) {
            print_warning(&format!(
                "this sign-in expires in {}, and was not renewed: {reason}. Keep a valid token in TENURE_ID_TOKEN=@FILE, or ask an admin to raise the ttl of the trust rule",
                format_duration(left)
            ));
        }
        self
    }
}

/// Whether both keys are signed, and of one person or job.
pub(in crate::connect) fn has_same_name(new: &str, old: &str) -> bool {
    let keys = SignedKey::parse(new).zip(SignedKey::parse(old));
    keys.is_some_and(|(new, old)| new.name() == old.name())
}

/// The newest key from the ID token, if the command uses that. A renewal starts in the background.
pub(in crate::connect) fn current_key() -> Option<String> {
    let renewal = notes::renewal()?;
    if renewal.is_due() {
        let thread = std::thread::Builder::new().name("sign-in".to_owned());
        drop(thread.spawn(renew_if_due)); // the next call tries again
    }
    Some(renewal.api_key)
}

/// Blocks, so the thread must have no runtime.
pub(in crate::connect) fn renew_if_due() {
    if let Ok(_only) = RUNNING.try_lock()
        && let Some(renewal) = notes::renewal().filter(Renewal::is_due)
    {
        let next = renewal.fetch_successor();
        notes::set_renewal(next.unwrap_or_else(|exit| renewal.postpone(&exit)));
    }
}

/// Blocks, like [`renew_if_due`]. The client has warned of the refusal, and calls again while it lasts.
pub(in crate::connect) fn renew_refused_key() {
    if let Ok(_only) = RUNNING.try_lock()
        && let Some(renewal) = notes::renewal()
        && let Ok(next) = renewal.fetch_successor()
    {
        notes::set_renewal(next);
    }
}
