//! The data that is derived from the token key. It changes when the key is rotated.

use crate::request::rotation_stage::{RotationStage, StageRequest};
use crate::response::receipt::ReceiptSigner;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::{KeyHash, KeySigner, Rights, TrustRule};
use tenure_core::node::{SecondKeyRole, Secrets};
use tenure_rt::clock::time_of_day;
use tenure_rt::sync::{mpsc, watch};
use tenure_rt::tls::TLS_KEY_MARK;

/// Data of a cluster with TLS.
#[derive(Clone)]
pub struct ClusterTlsInfo {
    /// The certificate of the authority by which clients recognize the cluster, as PEM. Any client
    /// may have it.
    pub certificate: Arc<str>,
    /// The ID of the authority in invitations: 32 hex digits, by which a server that joins recognizes
    /// the others. During a rotation this is the old authority.
    pub authority: Arc<str>,
    /// The content of the token key file. Only a server with an invitation of the current authority
    /// gets it. None during a rotation: an owner of the old key could invite a server, and so learn
    /// the new key.
    pub token_key: Option<Arc<str>>,
}

/// The public data that is derived from the token key, and the keys that sign receipts.
#[derive(Clone)]
pub struct Keyring {
    /// The ID of the cluster in new API keys: 32 hex digits.
    pub authority: Arc<str>,
    /// The ID of the authority that signs. API keys that name another one end with the old token
    /// key.
    pub signer: Arc<str>,
    /// The IDs of all authorities whose API keys work.
    pub authority_ids: Arc<[String]>,
    /// Data of a cluster with TLS.
    pub cluster: Option<ClusterTlsInfo>,
    /// The number of grants and sessions that may have tokens of the old key. None until all servers
    /// compute tokens from the new one.
    pub old_token_count: Option<usize>,
    /// Some of the locks among them.
    pub old_token_locks: Arc<[String]>,
    /// Whether the file of the token key is unreadable, or has keys that the server does not take.
    pub is_file_refused: bool,
    /// The role of the second token key, if there is one.
    second_key_role: Option<SecondKeyRole>,
    /// The keys of receipts, one for each token key. The first one signs.
    pub(crate) receipt_signers: Arc<[ReceiptSigner]>,
    key_signer: Arc<KeySigner>,
    /// Before this time, the server may have signed with another token key.
    pub in_use_since: TimeOfDay,
}

impl Keyring {
    /// The data of a server with these secrets.
    pub fn new(secrets: &Secrets, authority: Arc<str>, cluster: Option<ClusterTlsInfo>) -> Self {
        Self {
            signer: Arc::clone(&authority),
            authority_ids: [authority.to_string()].into(),
            authority,
            cluster,
            old_token_count: None,
            old_token_locks: Arc::default(),
            is_file_refused: false,
            second_key_role: secrets.second_key_role(),
            receipt_signers: receipt_signers(secrets),
            key_signer: Arc::new(secrets.key_signer()),
            in_use_since: time_of_day(),
        }
    }

    /// The ID of the token keys. It is the same on all servers with the same keys. During a rotation
    /// it consists of two IDs, and the first one is that of the key that signs.
    pub fn key_ids(&self) -> String {
        format_key_ids(&self.receipt_signers)
    }

    /// The last step of a rotation of the token key, if there is one.
    pub(crate) fn last_rotation_step(&self) -> Option<&'static str> {
        self.second_key_role.map(|second| match second {
            SecondKeyRole::New => RotationStage::Added.name(),
            SecondKeyRole::Old => RotationStage::Swapped.name(),
        })
    }

    /// Whether an API key belongs to a token key that this server has dropped, or never had. During a
    /// rotation this counts no key.
    pub(crate) fn has_revoked(&self, key: KeyHash) -> bool {
        self.sole_authority()
            .is_some_and(|authority| !key.names(authority))
    }

    /// `None` during a rotation.
    pub(crate) fn sole_authority(&self) -> Option<&str> {
        self.second_key_role.is_none().then_some(&self.signer)
    }

    /// The key for `name`, who signs in by `rule`.
    pub(crate) fn issue_signed_key(&self, rights: &Rights, rule: &TrustRule, name: &str) -> String {
        let tls_mark = self.cluster.as_ref().map(|_| TLS_KEY_MARK);
        self.key_signer
            .issue(rights, rule, name, time_of_day(), tls_mark, &self.authority)
    }

    /// How long a key that this server has signed may still need the old token key.
    pub(crate) fn old_signed_keys_time_left(&self, rights: &Rights) -> Option<Duration> {
        let life = Some(rights.longest_signed_key_life()).filter(|life| !life.is_zero())?;
        let left = self.in_use_since.plus(life).since(time_of_day());
        (self.second_key_role == Some(SecondKeyRole::Old) && !left.is_zero()).then_some(left)
    }

    pub(crate) fn receipt_signer(&self) -> Option<&ReceiptSigner> {
        self.receipt_signers.first()
    }
}

fn receipt_signers(secrets: &Secrets) -> Arc<[ReceiptSigner]> {
    let each = secrets.per_key();
    each.map(|one| ReceiptSigner::new(one.receipt_key()))
        .collect()
}

fn format_key_ids(notaries: &[ReceiptSigner]) -> String {
    let ids: Vec<&str> = notaries.iter().map(ReceiptSigner::key_id).collect();
    ids.join("+")
}

/// The [`Keyring::key_ids`] of a server with these secrets.
pub fn token_key_ids(secrets: &Secrets) -> String {
    format_key_ids(&receipt_signers(secrets))
}

/// The current [`Keyring`], which each request reads anew.
#[derive(Clone)]
pub struct SharedKeyring {
    current: watch::Receiver<Keyring>,
    requests: mpsc::Sender<StageRequest>,
}

impl SharedKeyring {
    /// Follows `current`. The second result gets the requests to change it.
    pub fn new(current: watch::Receiver<Keyring>) -> (Self, mpsc::Receiver<StageRequest>) {
        let (requests, receiver) = mpsc::channel(1);
        (Self { current, requests }, receiver)
    }

    /// The data of the keys in use.
    pub fn current(&self) -> Keyring {
        self.current.borrow().clone()
    }

    pub(crate) async fn request_stage(&self, request: StageRequest) {
        drop(self.requests.send(request).await); // a failure closes the channel of the reply
    }
}

impl From<Keyring> for SharedKeyring {
    /// Data that never changes.
    fn from(only: Keyring) -> Self {
        Self::new(watch::channel(only).1).0
    }
}

#[cfg(test)]
mod tests {
    use super::{Keyring, token_key_ids};
    use tenure_core::config::KeyHash;
    use tenure_core::node::{SecondKeyRole, Secrets};

    #[test]
    fn both_keys_are_named_while_there_are_two_and_the_first_one_signs() {
        let [old, new] = [[7; 32], [8; 32]];
        let rotated = Secrets::new(new).with_second_key(SecondKeyRole::Old, old);
        let keyring = Keyring::new(&rotated, "20cd".into(), None);
        let [old, new] = [old, new].map(|key| token_key_ids(&Secrets::new(key)));
        assert_eq!(keyring.key_ids(), format!("{new}+{old}"));
        assert_eq!(
            keyring.receipt_signer().map(|signer| signer.key_id()),
            Some(&*new)
        );
        assert_eq!(keyring.receipt_signers.len(), 2);
    }

    #[test]
    fn an_api_key_tells_which_authority_it_names() {
        let hash = KeyHash::of(format!("tnr_{}_{}", "5f0c".repeat(8), "20cd".repeat(8)));
        assert!(hash.names(&"20cd".repeat(8)));
        assert!(!hash.names(&"5f0c".repeat(8)));
    }
}
