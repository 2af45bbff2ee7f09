//! Follows the file of the token key while the server runs, so that the key can be rotated. The
//! server also compares its keys with those of the others.

use crate::data_dir::swap_time_file;
use crate::security::ServerTls;
use crate::settings::Settings;
use crate::token_key;
use crate::token_key::dropped_keys::record_keys_in_use;
use crate::token_key::peer_comparison::{fetch_peer_key_ids, has_common_key};
use crate::token_key::requested_stage;
use std::path::PathBuf;
use std::time::Duration;
use tenure_core::base::ids::{TraceId, ZoneId};
use tenure_core::config::Principal;
use tenure_core::node::input::{Query, Request, RequestTiming};
use tenure_core::node::output::Reply;
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_core::protocol::command::RetryIdentity;
use tenure_host::{LogInstant, NodeSender, PublishedConfig, Replies, Stopped};
use tenure_http::{Keyring, RotationStage, SharedKeyring, StageRequest};
use tenure_rt::sync::{mpsc, oneshot, watch};
use tenure_rt::{clock, run_blocking, select};

/// The token keys that this server uses, and everything that depends on them.
pub(crate) struct KeyRotation {
    file: PathBuf,
    data: PathBuf,
    secrets: Secrets,
    security: ServerTls,
    config: PublishedConfig,
    sender: NodeSender,
    keyring: watch::Sender<Keyring>,
    requests: mpsc::Receiver<StageRequest>,
    poll_interval: Duration,
    /// The content of the file when it was last read.
    last_read: Option<Secrets>,
    /// Whether all servers are known to compute tokens from the same key.
    all_sign: bool,
    /// Grants and sessions that began at or before this moment may have tokens of the old key. None
    /// if the moment is unknown.
    all_sign_since: Option<LogInstant>,
    /// Whether all servers are known to have the same keys.
    is_agreed: bool,
    last_problem: String,
}

impl KeyRotation {
    /// Starts with these secrets. The second result follows all changes.
    pub(crate) fn new(
        settings: &Settings,
        secrets: &Secrets,
        security: &ServerTls,
        config: &PublishedConfig,
        sender: &NodeSender,
    ) -> (Self, SharedKeyring) {
        let (keyring, keyrings) = watch::channel(security.build_keyring(secrets, false));
        let (shared, requests) = SharedKeyring::new(keyrings);
        config.set_key_signer(secrets.key_signer());
        let rotation = Self {
            file: settings.token_key.path().to_owned(),
            data: settings.data.clone(),
            secrets: secrets.clone(),
            security: security.clone(),
            config: config.clone(),
            sender: sender.clone(),
            keyring,
            requests,
            poll_interval: settings.poll_interval,
            last_read: None,
            all_sign: false,
            all_sign_since: None,
            is_agreed: false,
            last_problem: String::new(),
        };
        (rotation, shared)
    }

    /// Reads the file at intervals, and serves requests to change it, until the server stops.
    pub(crate) async fn watch_key_file(mut self) {
        let mut result = Ok(());
        while result.is_ok() {
            result = select! { biased;
                Some(request) = self.requests.recv() => self.advance(request).await,
                () = clock::sleep(self.poll_interval) => self.reload().await,
            };
        }
    }

    /// Goes to a stage of a rotation. The keys are on the disk before they are used.
    async fn advance(&mut self, request: StageRequest) -> Result<(), Stopped> {
        let used = self.secrets.clone();
        let file = self.file.clone();
        let data = self.data.clone();
        let store = move || {
            (
                requested_stage::store(&request, &used, &file, &data),
                request,
            )
        };
        let (stored, request) = run_blocking(store).await.map_err(|_| Stopped)?;
        let problem = match stored {
            Ok(next) if next != self.secrets => self.switch_secrets(next).await?,
            // The operator repeats this stage when all servers have reached it.
            Ok(_) if request.stage == RotationStage::Swapped => {
                self.compare_keys_with_peers().await;
                self.count_old_key_uses().await?;
                String::new()
            }
            result => result.err().unwrap_or_default(),
        };
        let result = problem.is_empty().then_some(()).ok_or(problem);
        drop(request.reply_to.send(result)); // the operator may be gone
        Ok(())
    }

    async fn reload(&mut self) -> Result<(), Stopped> {
        let found = token_key::read(&self.file);
        let before = std::mem::replace(&mut self.last_read, found.as_ref().ok().cloned());
        let is_settled = before == self.last_read;
        let complaint = match found {
            Ok(secrets) if secrets == self.secrets => self.compare_keys_with_peers().await,
            // While a file is written in parts, it may have only its first line for a moment, which
            // is valid too.
            Ok(secrets) if !is_settled && self.is_key_dropped_by(&secrets) => String::new(),
            Ok(secrets) => self.switch_secrets(secrets).await?,
            Err(error) => format!("{error}; the previous key stays in use"),
        };
        if !complaint.is_empty() && complaint != self.last_problem {
            tracing::warn!("{complaint}");
        }
        let is_refused = !complaint.is_empty() && self.last_read.as_ref() != Some(&self.secrets);
        self.keyring
            .send_modify(|keyring| keyring.is_file_refused = is_refused);
        self.last_problem = complaint;
        self.count_old_key_uses().await
    }

    fn is_key_dropped_by(&self, next: &Secrets) -> bool {
        let is_retained = |one| next.per_key().any(|key| key == one);
        !self.secrets.per_key().all(is_retained)
    }

    /// Uses other secrets, if they have a key in common with the current ones. Returns the problem.
    async fn switch_secrets(&mut self, next: Secrets) -> Result<String, Stopped> {
        let file = self.file.display();
        let is_known = |one| self.secrets.per_key().any(|known| known == one);
        if !next.per_key().any(is_known) {
            return Ok(format!(
                "token key {file} has nothing in common with the key in use, which stays in use until this server restarts. \
                 `tenure token-key --add` changes the key without a restart"
            ));
        }
        if is_earlier_rotation_step(&self.secrets, &next) {
            return Ok(format!(
                "token key {file} is older than the keys in use, which stay in use until this server restarts: \
                 copy the newest file of the other servers here"
            ));
        }
        if let Err(error) = self.security.replace_secrets(&next) {
            return Ok(format!("token key {file}: {error}"));
        }
        let authorities = self.security.authority_ids();
        self.sender
            .rotate_secrets(next.clone(), authorities)
            .await?;
        self.config.set_key_signer(next.key_signer());
        let data = self.data.clone();
        let used = next.clone();
        // This fails only after a panic, which is reported.
        drop(run_blocking(move || record_keys_in_use(&data, &used)).await);
        let keyring = self.security.build_keyring(&next, false);
        match next.second_key_role() {
            None => tracing::info!(key = keyring.key_ids(), "one token key is used"),
            Some(_) => tracing::info!(
                keys = keyring.key_ids(),
                "two token keys are accepted, and the first one signs"
            ),
        }
        self.keyring.send_replace(keyring);
        self.secrets = next;
        (self.all_sign, self.all_sign_since, self.is_agreed) = (false, None, false);
        Ok(String::new())
    }

    /// Asks the other servers for the IDs of their keys, until all have the same. Returns the
    /// differences. After a change, the others have one interval to read their files.
    async fn compare_keys_with_peers(&mut self) -> String {
        if self.is_agreed {
            return String::new();
        }
        let config = self.config.current();
        let ours = token_key::key_id(&self.secrets);
        let mut all_sign = true;
        let mut is_agreed = true;
        let mut others_keys = Vec::new();
        for (other, theirs) in fetch_peer_key_ids(&config, &self.security.dialer()).await {
            all_sign &= theirs.as_deref().map(token_key::signing_key_id)
                == Some(token_key::signing_key_id(&ours));
            is_agreed &= theirs.as_ref() == Some(&ours);
            if let Some(theirs) = theirs.filter(|theirs| *theirs != ours) {
                let restart = match has_common_key(&theirs, &ours) {
                    true => "",
                    false => ", and restart that server",
                };
                others_keys.push(format!(
                    "server {other} has another token key: copy the newer file to the other server{restart}"
                ));
            }
        }
        self.is_agreed = is_agreed;
        if all_sign && !self.all_sign {
            self.all_sign = true;
            let mut keyring = self.security.build_keyring(&self.secrets, true);
            if self.secrets.second_key_role() == Some(SecondKeyRole::Old) {
                let data = self.data.clone();
                let now = keyring.in_use_since;
                let stored = run_blocking(move || swap_time_file::read_or_store(&data, &ours, now));
                keyring.in_use_since = stored.await.unwrap_or(now);
            }
            self.keyring.send_replace(keyring);
        }
        others_keys.join("; ")
    }

    /// Counts the grants and sessions that need the old key. This starts when all servers compute
    /// tokens from the new one, because until then there may be more.
    async fn count_old_key_uses(&mut self) -> Result<(), Stopped> {
        let before = self.keyring.borrow().old_token_count;
        let is_needed =
            self.secrets.second_key_role() == Some(SecondKeyRole::Old) && before != Some(0);
        if !is_needed || !self.all_sign {
            return Ok(());
        }
        if self.all_sign_since.is_none() && has_applied_all_decided(&self.sender).await? {
            self.all_sign_since = Some(self.sender.count_older_grants_sessions(None).await?.now);
        }
        if let Some(since) = self.all_sign_since {
            let found = self.sender.count_older_grants_sessions(Some(since)).await?;
            self.keyring.send_modify(|keyring| {
                keyring.old_token_count = Some(found.older);
                keyring.old_token_locks = found.examples.into();
            });
        }
        Ok(())
    }
}

/// Whether `next` is from an earlier step of the rotation than `now`. With it, this server would
/// refuse tokens that others compute, or accept a key that was dropped.
fn is_earlier_rotation_step(now: &Secrets, next: &Secrets) -> bool {
    let before = now.token_key();
    let after = next.token_key();
    let second = token_key::second_key(now);
    let next_second = token_key::second_key(next);
    if before == after {
        return next.second_key_role() == Some(SecondKeyRole::Old) && second != next_second;
    }
    second != Some((SecondKeyRole::New, after)) && next_second != Some((SecondKeyRole::Old, before))
}

/// Whether this server has applied all commands that were decided before this call. They include all
/// grants and sessions for which any server has computed a token.
async fn has_applied_all_decided(sender: &NodeSender) -> Result<bool, Stopped> {
    let (reply_tx, reply_rx) = oneshot::channel();
    let conn = sender
        .open_connection(Box::new(ReplySink(Some(reply_tx))))
        .await?;
    let request = Request {
        zone: ZoneId::default(),
        principal: Principal::Itself,
        client: RetryIdentity::None,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        on_behalf_of: None,
        body: Query::Config.into_request(false),
    };
    conn.submit(1, request).await;
    let reply = reply_rx.await.map_err(|_| Stopped);
    conn.close().await;
    Ok(!matches!(reply?, Reply::Failed(_)))
}

/// Receives one reply.
struct ReplySink(Option<oneshot::Sender<Reply>>);

impl Replies for ReplySink {
    fn deliver(&mut self, _: u64, reply: Reply) {
        if let Some(sender) = self.0.take() {
            // The caller may be gone.
            drop(sender.send(reply));
        }
    }
}

#[cfg(test)]
mod tests;
