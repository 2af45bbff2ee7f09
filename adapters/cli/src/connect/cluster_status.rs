//! The state of all servers, as they report it (`GET /v1/servers`).

use crate::connect::credentials;
use crate::connect::http::Api;
use crate::output::exit::{Code, Exit};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::ids::ClusterId;
use tenure_rt::spawn;
use tenure_server::bodies::{ServerBody, ServerErrorKind, StatusBody};

/// The time limit for one server. It asks the others, and waits a second for each.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The state of all servers. A server of another version may leave out some fields.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ClusterState {
    pub(crate) servers: Vec<ServerBody>,
}

/// The time that a sync of the log takes. An older server reports only the average since its start.
pub(crate) fn recent_sync_ms(status: &StatusBody) -> f64 {
    let recent = Some(status.recent_sync_ms).filter(|ms| *ms > 0.0);
    recent.unwrap_or(status.sync_ms)
}

impl ClusterState {
    /// Asks each of these servers for the state of all. A server that is disconnected from the
    /// others knows only its own state, and may not know that it is disconnected.
    pub(crate) async fn fetch(addresses: &[String]) -> Result<Self, Exit> {
        Self::fetch_for_cluster(None, addresses).await
    }

    /// Like [`Self::fetch`]. If `cluster` is given, the answers of other clusters do not count.
    pub(crate) async fn fetch_for_cluster(
        cluster: Option<ClusterId>,
        addresses: &[String],
    ) -> Result<Self, Exit> {
        let tasks = addresses.iter().cloned();
        let tasks: Vec<_> = tasks
            .map(|http| spawn(fetch_from_server(cluster, http)))
            .collect();
        let mut views = Vec::new();
        let mut problem = Exit::new(Code::NoService, "no server has reported its HTTP address");
        for view in tasks {
            match view.await {
                Ok(Ok(view)) => views.push(view),
                // A server's refusal says more than the silence of another.
                Ok(Err(exit)) if problem.code == Code::NoService => problem = exit,
                Ok(Err(_)) => {}
                Err(_) => {} // the runtime ends
            }
        }
        match views.is_empty() {
            true => Err(problem),
            false => Ok(Self::merge(views)),
        }
    }

    /// Merges the views of several servers. A server counts as up if any of them could reach it. A
    /// server of an older version passes on only the fields that it knows.
    pub(crate) fn merge(views: Vec<Self>) -> Self {
        let mut all = BTreeMap::<u64, ServerBody>::new();
        let detail =
            |server: &ServerBody| server.status.as_ref().map(|status| status.program_level);
        for mut server in views.into_iter().flat_map(|view| view.servers) {
            // A server of an earlier version reports the status of any server at a member's address.
            if let Some(other) = server
                .status
                .take_if(|status| ![0, server.id].contains(&status.id))
            {
                server.error = Some(format!("server {} answers at its address", other.id));
                server.error_kind = Some(ServerErrorKind::OtherMember);
            }
            let known = all.get(&server.id);
            if known.is_none_or(|known| known.status.is_none() || detail(known) < detail(&server)) {
                all.insert(server.id, server);
            }
        }
        let servers = all.into_values().collect();
        Self { servers }
    }

    /// The servers that answer, with their numbers.
    pub(crate) fn up_servers(&self) -> impl Iterator<Item = (u64, &StatusBody)> {
        let each = self.servers.iter();
        each.filter_map(|server| Some((server.id, server.status.as_ref()?)))
    }

    /// Whether this server answers.
    pub(crate) fn is_up(&self, id: u64) -> bool {
        self.up_servers().any(|(up, _)| up == id)
    }

    /// The servers that do not answer, each with the reason.
    pub(crate) fn down_servers(&self) -> impl Iterator<Item = (&ServerBody, &str)> {
        let silent = self.servers.iter().filter(|server| server.status.is_none());
        let unknown = "it does not answer";
        silent.map(move |server| (server, server.error.as_deref().unwrap_or(unknown)))
    }

    /// The time that a sync takes on the slowest disk, in milliseconds.
    pub(crate) fn slowest_sync_ms(&self) -> f64 {
        let syncs = self.up_servers().map(|(_, status)| recent_sync_ms(status));
        syncs.fold(0.0, f64::max)
    }

    /// The highest of a number that the servers report. Zero if none answers.
    pub(crate) fn max_reported(&self, of: impl Fn(&StatusBody) -> u64) -> u64 {
        self.up_servers()
            .map(|(_, status)| of(status))
            .max()
            .unwrap_or(0)
    }

    /// The leader, if all servers that know one agree.
    pub(crate) fn leader(&self) -> Option<u64> {
        let mut named = self.up_servers().filter_map(|(_, status)| status.leader);
        let first = named.next()?;
        named.all(|next| next == first).then_some(first)
    }
}

/// The state of all servers, as one of them reports it.
async fn fetch_from_server(cluster: Option<ClusterId>, http: String) -> Result<ClusterState, Exit> {
    // A slow name look-up must not count as a server that does not answer.
    drop(credentials::dialer().resolve(&http).await);
    let mut api = Api::at(std::slice::from_ref(&http), TIMEOUT);
    let view: ClusterState = api.get("/v1/servers").await?;
    let is_other = |id: &String| cluster.is_some_and(|own| ClusterId::from_hex(id) != Some(own));
    let other = view.up_servers().find_map(|(_, status)| {
        status
            .home
            .clone()
            .or_else(|| status.cluster.clone())
            .filter(is_other)
    });
    match other {
        Some(other) => Err(Exit::refused(format!(
            "{http} belongs to another cluster, {other}"
        ))),
        None => Ok(view),
    }
}
