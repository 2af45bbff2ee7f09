//! The example of `docs/use/fencing.md`: a file server that opens files under locks. Only the server
//! uses the lock service. Its clients get lock tokens.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tenure_service::{Claim, Error, Fence, Held, Key, LockService, Mode, Proof, TokenText, Verify};

/// How a client wants to open a file.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Access {
    /// To read, together with other readers.
    Read,
    /// To write, alone.
    Write,
}

/// Why a request is refused.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Refused {
    /// Another client has the file.
    #[error("{holder} has it, and {before} wait for it")]
    Busy {
        /// The client that has the file.
        holder: String,
        /// How many clients would get the file before.
        before: u64,
    },
    /// The lock has ended: the file was closed, or the lock was not renewed in time.
    #[error("the lock has ended")]
    NotHeld,
    /// The token does not belong to this file.
    #[error("the token is not for this file")]
    Forged,
    /// The token allows only reading.
    #[error("the token is for reading")]
    ReadOnly,
    /// A later holder has written.
    #[error("fence {seen} has written already")]
    Late {
        /// The fence of the later holder.
        seen: Fence,
    },
    /// The lock service gives no answer, so the file stays closed.
    #[error(transparent)]
    NoService(Error),
}

/// The file server.
#[derive(Debug)]
pub struct Files<L> {
    locks: L,
    store: Store,
    /// How long a lock lasts without a renewal.
    ttl: Duration,
}

impl<L: LockService> Files<L> {
    /// A server without files.
    pub fn new(locks: L, ttl: Duration) -> Self {
        let store = Store::default();
        Self { locks, store, ttl }
    }

    /// Opens a file for a client. Returns the client's token.
    ///
    /// # Errors
    ///
    /// Another client had the file until the timeout `wait`. The error names it, and the number of
    /// clients ahead.
    pub async fn open(
        &self,
        client: &str,
        file: &str,
        access: Access,
        wait: Duration,
    ) -> Result<TokenText, Refused> {
        let mode = match access {
            Access::Read => Mode::Shared,
            Access::Write => Mode::Exclusive,
        };
        let claim = Claim::of(key_of(file)?).mode(mode);
        let claim = claim.holder(client).ttl(self.ttl).wait(wait);
        match self.locks.acquire(claim).await {
            Ok(held) => Ok(held.token()),
            Err(Error::Held { by, .. }) => {
                let lock = self.locks.query(&key_of(file)?).await;
                let holder = by.into_iter().next().map(|holder| holder.name);
                Err(Refused::Busy {
                    holder: holder.unwrap_or_default(),
                    before: lock.map_err(refused)?.waiting,
                })
            }
            Err(error) => Err(refused(error)),
        }
    }

    /// The content of a file.
    ///
    /// # Errors
    ///
    /// The token does not open the file, or not any more.
    pub async fn read(&self, file: &str, token: TokenText) -> Result<Vec<u8>, Refused> {
        self.check(file, token).await?;
        Ok(self.store.read(file))
    }

    /// Writes a file.
    ///
    /// # Errors
    ///
    /// The token does not open the file, not any more, or only for reading.
    pub async fn write(&self, file: &str, token: TokenText, bytes: &[u8]) -> Result<(), Refused> {
        if self.check(file, token).await? != Mode::Exclusive {
            return Err(Refused::ReadOnly);
        }
        // The lock may have ended since the check, so the store compares fencing tokens too.
        self.store.write(file, token.fence, bytes)
    }

    /// Closes a file. Returns whether the lock had ended before.
    ///
    /// # Errors
    ///
    /// The token does not belong to this file.
    pub async fn close(&self, file: &str, token: TokenText) -> Result<bool, Refused> {
        let held = Held {
            proof: proof_of(file, token)?,
            ttl: None,
        };
        self.locks.release(&held).await.map_err(refused)
    }

    /// Checks that the token opens the file now. Returns its mode.
    async fn check(&self, file: &str, token: TokenText) -> Result<Mode, Refused> {
        let verify = Verify::from(proof_of(file, token)?);
        let verdict = self.locks.verify(verify).await.map_err(refused)?;
        verdict.held.map(|held| held.mode).ok_or(Refused::NotHeld)
    }

    /// The store with the content of the files.
    pub const fn store(&self) -> &Store {
        &self.store
    }
}

/// The content of each file, and the highest fence that wrote it.
#[derive(Debug, Default)]
pub struct Store {
    files: Mutex<BTreeMap<String, (Fence, Vec<u8>)>>,
}

impl Store {
    /// The content of a file, or nothing if it was never written.
    pub fn read(&self, file: &str) -> Vec<u8> {
        let files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        files
            .get(file)
            .map_or_else(Vec::new, |(_, bytes)| bytes.clone())
    }

    /// Writes unless a later holder has written. Only the store itself can do this check, not the
    /// lock service.
    ///
    /// # Errors
    ///
    /// A higher fence has written.
    pub fn write(&self, file: &str, fence: Fence, bytes: &[u8]) -> Result<(), Refused> {
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let (seen, content) = files.entry(file.to_owned()).or_default();
        if fence < *seen {
            return Err(Refused::Late { seen: *seen });
        }
        *seen = fence;
        *content = bytes.to_vec();
        Ok(())
    }
}

fn key_of(file: &str) -> Result<Key, Refused> {
    let key = Key::from_path(&format!("files/{file}"));
    key.map_err(|error| Refused::NoService(Error::Invalid(error.to_string())))
}

fn proof_of(file: &str, token: TokenText) -> Result<Proof, Refused> {
    Ok(Proof::by_text(key_of(file)?, token))
}

fn refused(error: Error) -> Refused {
    match error {
        Error::BadProof => Refused::Forged,
        error => Refused::NoService(error),
    }
}
