//! Finds a server of another group that answers.

use super::tasks::{TaskSet, first_success, timeout};
use super::{GroupError, Network, ServerPort};
use crate::base::ids::{ClusterId, ServerGroupId};
use crate::base::time::HostTime;
use crate::config::{ConfigAt, Directory, GroupStatus, Member, SharedConfig};
use crate::wire::groups::{GroupMessage, GroupReply, GroupRequest};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

/// How much longer than usual a server may take, before the next one is asked too.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(250);
/// A call fails after this time without progress.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a server that has failed is asked last.
const FAILURE_MEMORY: Duration = Duration::from_secs(5);
/// How long an address is remembered that is not used.
const CONTACT_MEMORY: Duration = Duration::from_secs(600);
/// How long a server may take to accept a connection and to answer without its node.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The last call to each address.
#[derive(Debug, Default)]
pub(super) struct Contacts(BTreeMap<String, Contact>);

#[derive(Clone, Copy, Debug)]
struct Contact {
    at: HostTime,
    /// `None` if the call has failed, or a later one was faster.
    round_trip: Option<Duration>,
}

/// The way to some servers.
pub(super) struct Link<'a, N> {
    network: &'a N,
    home: ClusterId,
    addresses: Vec<String>,
    takes_turns: bool,
    patience: Duration,
}

impl Contacts {
    fn record(&mut self, http: &str, now: HostTime, round_trip: Option<Duration>) {
        self.0
            .retain(|_, contact| now.since(contact.at) < CONTACT_MEMORY);
        self.0.insert(
            http.into(),
            Contact {
                at: now,
                round_trip,
            },
        );
    }

    fn has_failed(&self, http: &str, now: HostTime) -> bool {
        let contact = self.0.get(http);
        contact.is_some_and(|contact| {
            contact.round_trip.is_none() && now.since(contact.at) < FAILURE_MEMORY
        })
    }

    fn last_answer(&self, http: &str) -> Option<HostTime> {
        let contact = self.0.get(http)?;
        contact.round_trip.map(|_| contact.at)
    }

    /// The shortest one among these servers, since that has waited least for its node.
    pub(super) fn round_trip(&self, addresses: &[String]) -> Duration {
        let known = addresses
            .iter()
            .filter_map(|address| self.0.get(address)?.round_trip);
        known.min().unwrap_or_default()
    }
}

pub(super) fn http_addresses(servers: &[Member]) -> Vec<String> {
    servers.iter().map(|server| server.http.clone()).collect()
}

pub(super) fn without_repeats(mut addresses: Vec<String>) -> Vec<String> {
    let mut seen = alloc::collections::BTreeSet::new();
    addresses.retain(|address| seen.insert(address.clone()));
    addresses
}

impl<'a, N: Network> Link<'a, N> {
    /// A link that stays with the server that has answered last.
    pub(super) const fn new(network: &'a N, home: ClusterId, addresses: Vec<String>) -> Self {
        Self {
            network,
            home,
            addresses,
            takes_turns: false,
            patience: PATIENCE,
        }
    }

    pub(super) fn to_group(network: &'a N, shared: &SharedConfig, id: ServerGroupId) -> Self {
        let addresses = http_addresses(shared.directory().servers_of(id));
        Self::new(network, shared.home_cluster(), addresses)
    }

    /// Asks the servers that answer in turn, since a server that is cut off from its group answers with
    /// what it knew before.
    pub(super) const fn in_turn(mut self) -> Self {
        self.takes_turns = true;
        self
    }

    pub(super) const fn with_patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    fn ordered_addresses(&self, contacts: &Contacts, now: HostTime) -> Vec<String> {
        let mut addresses = self.addresses.clone();
        match self.takes_turns {
            true => addresses.sort_by_key(|address| contacts.last_answer(address)),
            false => addresses.sort_by_key(|address| Reverse(contacts.last_answer(address))),
        }
        addresses.sort_by_key(|address| contacts.has_failed(address, now));
        addresses
    }

    /// The address and the reply of the first server that gives one. The request may reach several.
    pub(super) async fn call(
        &self,
        message: GroupMessage,
    ) -> Result<(String, GroupReply), GroupError> {
        let network = self.network;
        let now = network.now();
        let request = GroupRequest::new(self.home, message);
        let addresses = network.with_state(|state| self.ordered_addresses(&state.contacts, now));
        let delay =
            NEXT_SERVER_DELAY + network.with_state(|state| state.contacts.round_trip(&addresses));
        let mut attempts = Vec::new();
        for http in &addresses {
            attempts.push(self.call_server(http, &request));
        }
        let found = first_success(attempts, || network.sleep(delay)).await;
        let (index, reply) = found.map_err(most_telling_error)?;
        let now = network.now();
        for slower in addresses.iter().take(index) {
            network.with_state(|state| state.contacts.record(slower, now, None));
        }
        Ok((addresses.get(index).cloned().unwrap_or_default(), reply))
    }

    async fn call_server(
        &self,
        http: &str,
        request: &GroupRequest,
    ) -> Result<GroupReply, GroupError> {
        let sent = self.network.now();
        let result = self.network.call(http, request, self.patience).await;
        let now = self.network.now();
        let round_trip = result.is_ok().then(|| now.since(sent));
        self.network
            .with_state(|state| state.contacts.record(http, now, round_trip));
        result.map_err(|error| match error {
            GroupError::Unavailable(reason) => GroupError::Unavailable(format!("{http}: {reason}")),
            GroupError::Refused(reason) => GroupError::Refused(format!("{http}: {reason}")),
        })
    }

    /// Sends a message whose reply is a status.
    pub(super) async fn fetch_status(
        &self,
        message: GroupMessage,
    ) -> Result<(String, GroupStatus), GroupError> {
        let (http, reply) = self.call(message).await?;
        let GroupReply::Status(status) = reply else {
            return Err(invalid_answer(&http));
        };
        Ok((http, status))
    }

    /// Sends a message whose reply is a directory.
    pub(super) async fn fetch_directory(
        &self,
        message: GroupMessage,
    ) -> Result<(String, Directory), GroupError> {
        let (http, reply) = self.call(message).await?;
        let GroupReply::Directory(directory) = reply else {
            return Err(invalid_answer(&http));
        };
        Ok((http, *directory))
    }

    /// The current configuration of the group.
    pub(super) async fn fetch_config(&self) -> Result<ConfigAt, GroupError> {
        let (http, reply) = self.call(GroupMessage::ReadConfig).await?;
        let GroupReply::Config(config) = reply else {
            return Err(invalid_answer(&http));
        };
        let newer = || GroupError::Refused("a group runs a newer version of Tenure".into());
        config.parse().ok_or_else(newer)
    }
}

pub(super) fn invalid_answer(http: &str) -> GroupError {
    GroupError::Unavailable(format!("{http}: invalid answer"))
}

/// A refusal, or else the last error.
fn most_telling_error(errors: Vec<GroupError>) -> GroupError {
    let is_refusal = |error: &GroupError| matches!(error, GroupError::Refused(_));
    let unknown = || GroupError::Unavailable("none of its servers is known".into());
    errors
        .into_iter()
        .max_by_key(is_refusal)
        .unwrap_or_else(unknown)
}

/// Checks that this process reaches these ports of the servers. The error names the first address that fails.
pub(super) async fn probe_ports(
    network: &impl Network,
    servers: &[Member],
    ports: &[ServerPort],
) -> Result<(), String> {
    let mut probes = TaskSet::new();
    for server in servers {
        for port in ports {
            let probe = timeout(network, PROBE_TIMEOUT, network.probe(server, *port));
            probes.insert(port.address_of(server), probe);
        }
    }
    while !probes.is_empty() {
        let (address, result) = probes.next().await;
        let result = result.unwrap_or_else(|| Err("no answer in time".into()));
        result.map_err(|reason| format!("{address}: {reason}"))?;
    }
    Ok(())
}

/// Checks that no server of another cluster has the address of one of these. A server that hangs passes,
/// since a move waits for it.
pub(super) async fn check_identities(
    network: &impl Network,
    cluster: ClusterId,
    servers: &[Member],
) -> Result<(), String> {
    let mut questions = TaskSet::new();
    for server in servers {
        questions.insert(
            &server.http,
            timeout(network, PROBE_TIMEOUT, network.identify(server)),
        );
    }
    for (http, answer) in questions.join().await {
        let found = answer
            .transpose()
            .map_err(|reason| format!("{http}: {reason}"))?;
        if found
            .flatten()
            .is_some_and(|answering| answering != cluster)
        {
            return Err(format!("{http}: another server has this address"));
        }
    }
    Ok(())
}
