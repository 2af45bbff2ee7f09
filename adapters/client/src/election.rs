//! Leader election (advanced). The leader is the holder of a lock and publishes a value on it.
//!
//! ```no_run
//! # async fn example(client: tenure_client::Client) -> Result<(), tenure_client::Error> {
//! let election = client.election("shard/7/leader")?;
//! let leadership = election.campaign("10.0.0.7:9000").await?; // waits until it leads
//! // … lead, with `leadership.guard().fence()` in each write …
//! leadership.resign().await?;
//! # Ok(())
//! # }
//! ```

use crate::Failed;
use crate::client_handle::Client;
use crate::error::Error;
use crate::guard::Guard;
use crate::watch::Watching;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Version};
use tenure_core::base::limits::{VALUE_BYTES_MAX, WAIT_MS_MAX};
use tenure_core::protocol::key::Key;
use tenure_core::query::{LockView, Scope};
use tenure_core::wire::codes;

/// An election of one leader among many candidates.
#[derive(Clone, Debug)]
pub struct Election {
    pub(crate) client: Client,
    pub(crate) key: Key,
}

/// The current leader.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Leader {
    /// Greater than the fence of every earlier leader, if the candidates hold the lock exclusively.
    pub fence: Fence,
    /// The leader's name, for people.
    pub holder: Bytes,
    /// The value that the leader published. `None` if it published none yet, or an empty one.
    pub value: Option<Bytes>,
}

impl Leader {
    /// Reads the leader from the lock. A value that an earlier leader wrote is left out. Of
    /// several holders of a shared lock, the one that wrote the value leads, or else the first.
    fn from_lock_view(view: &LockView) -> Option<Self> {
        let metadata = view.card.as_ref();
        let mut holders = view.holders.iter();
        let writer =
            holders.find(|holder| metadata.is_some_and(|metadata| metadata.fence == holder.fence));
        let holder = writer.or(view.holders.first())?;
        let metadata = metadata.filter(|metadata| metadata.fence == holder.fence);
        Some(Self {
            fence: holder.fence,
            holder: holder.holder.clone(),
            value: metadata.map(|metadata| metadata.value.clone()),
        })
    }
}

impl Election {
    /// Waits until this client is the leader, without a time limit, and publishes the value in the
    /// same step. Dropping the future leaves the queue.
    ///
    /// # Errors
    ///
    /// No server answered; the lead was lost at once; or the value cannot be written, because it is
    /// longer than 4 KiB or the quota of the zone for written data is used up (`quota`). After an
    /// error this client does not lead.
    pub async fn campaign(&self, value: impl Into<Bytes> + Send) -> Result<Leadership, Error> {
        let value = value.into();
        if value.len() > VALUE_BYTES_MAX {
            let detail = "the value is longer than 4 KiB";
            return Err(Error::Failed(Failed::Invalid(detail)));
        }
        let guard = loop {
            let request = self.client.lock_key(self.key.clone());
            match request
                .value(value.clone())
                .wait(Duration::from_millis(WAIT_MS_MAX))
                .acquire()
                .await
            {
                Err(error) if error.is(codes::WAIT_TIMEOUT) => {}
                ended => break ended?,
            }
        };
        Ok(Leadership { guard })
    }

    /// The current leader, or `None`. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        let seen = self.client.inspect(self.key.clone()).await?;
        Ok(Leader::from_lock_view(&seen.value))
    }

    /// Follows the changes of the leader and of its value.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn observe(&self) -> Result<Observing, Error> {
        // The events start before the first look at the lock, so that no change is missed.
        let watching = self
            .client
            .watch(Scope::Lock(self.key.clone()), None)
            .await?;
        Ok(Observing {
            election: self.clone(),
            watching,
            last_leader: None,
            is_stale: true,
        })
    }
}

/// Reports the leader, and each change of the leader or of its value.
#[derive(Debug)]
pub struct Observing {
    election: Election,
    watching: Watching,
    /// The last reported leader, if any was reported.
    last_leader: Option<Option<Leader>>,
    /// Whether an event arrived after the last look at the lock.
    is_stale: bool,
}

impl Observing {
    /// The first call returns the current leader. Each later call waits until the leader or its
    /// value differs from the last result. If several leaders followed each other quickly, it may
    /// return only the last. The future may be dropped and the method called again.
    ///
    /// # Errors
    ///
    /// No server answered. It may be called again.
    pub async fn next(&mut self) -> Result<Option<Leader>, Error> {
        loop {
            if !self.is_stale {
                self.watching.next().await?;
                self.is_stale = true;
            }
            let leader = self.election.leader().await?;
            self.is_stale = false;
            if self.last_leader.as_ref() != Some(&leader) {
                self.last_leader = Some(leader.clone());
                return Ok(leader);
            }
        }
    }
}

/// The proof that this client leads. Dropping it gives up the lead; [`Leadership::resign`] also
/// waits for the answer.
#[must_use = "the leadership ends when this is dropped"]
#[derive(Debug)]
pub struct Leadership {
    guard: Guard,
}

impl Leadership {
    /// Publishes another value.
    ///
    /// # Errors
    ///
    /// This client does not lead any more, or no server answered.
    pub async fn proclaim(&self, value: impl Into<Bytes> + Send) -> Result<Version, Error> {
        self.guard.write(value).await
    }

    /// The guard of the lock: its fence for your storage, and its news.
    pub const fn guard(&self) -> &Guard {
        &self.guard
    }

    /// The guard of the lock, for [`Guard::lost`].
    pub const fn guard_mut(&mut self) -> &mut Guard {
        &mut self.guard
    }

    /// Gives up the lead. Returns whether it had ended before.
    ///
    /// # Errors
    ///
    /// No server answered. The lead then ends with its ttl at the latest.
    pub async fn resign(self) -> Result<bool, Error> {
        self.guard.release().await
    }
}
