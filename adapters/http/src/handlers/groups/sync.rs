//! Home sends its configuration to the other groups, and learns their servers from the answers.
//!
//! Home sends, and the groups do not fetch. So a new group needs no address of home, and the server
//! that has changed a user can tell its client which groups lack the change.

use super::GroupServerBody;
use crate::client::{HttpRequest, send_to_host};
use crate::context::{AppState, Context};
use crate::handlers::members::has_token_key;
use crate::request::lock_keys::{from_hex, to_hex};
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{ChangeId, ClusterId, NodeId, ServerGroupId};
use tenure_core::base::limits::{CONFIG_BYTES_MAX, MEMBERS_MAX};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{GroupStage, HOME_NAME, Member, ServerGroup, SharedConfig};
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::Reply;
use tenure_core::wire::codes;
use tenure_rt::net::Dialer;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// The maximum size of a request: a configuration in hex digits, and a few short fields.
pub(crate) const SYNC_BYTES_MAX: usize = 2 * CONFIG_BYTES_MAX + 1024;
/// How long a group copies before it answers. A large copy takes several requests.
const COPY_SLICE: Duration = Duration::from_millis(500);
/// How long one server of a group may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a server of a group is waited for before the next one is asked too.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(250);
/// How long the client of a change waits for the groups.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the leader of home asks the groups for their servers.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a group that is being founded is asked again.
const FOUNDING_PAUSE: Duration = Duration::from_millis(100);

requests! {
    SyncParams { cluster, config, agreed_ns }
}

documents! {
    /// The state of a group, for its home.
    struct SyncedBody of(shared: &SharedConfig) {
        /// The newest change of home that the group has copied completely.
        copied: u64 = shared.directory().copied_change().get(),
        servers: Vec<GroupServerBody> = shared.servers_for_clients().iter().map(GroupServerBody::of).collect(),
    }
}

/// At a group: copies the configuration of home, if the request has it.
pub(crate) async fn copy_from_home(context: Context, fields: Box<SyncParams>) -> HandlerResult {
    if !has_token_key(&context) {
        return Err(Problem::new(
            codes::FORBIDDEN,
            "only servers send this request",
        ));
    }
    let (context, until) = (
        Context::for_background_task(context.shared_state()),
        clock::now().plus(COPY_SLICE),
    );
    // An address may have gone to a server of another group.
    if fields.cluster != Some(context.config().cluster().to_string()) {
        return Err(Problem::bad_value(
            "cluster",
            "this server belongs to another one",
        ));
    }
    let parse = |hex: String| {
        let home = from_hex(&hex).and_then(|bytes| SharedConfig::parse(&bytes).ok());
        let home = home.filter(|home| context.config().shared().is_group_in(home));
        let detail = "it is not that of this group's home, or needs a newer version of Tenure";
        home.ok_or_else(|| Problem::bad_value("config", detail))
    };
    let home = fields.config.map(parse).transpose()?;
    let home_time = ClusterTime::from_nanos(fields.agreed_ns.unwrap_or_default());
    loop {
        let (own, slot, _) = context.read_config(false).await?;
        let home = home.as_ref().filter(|_| clock::now() < until);
        match home.and_then(|home| own.next_copy_change(home, home_time)) {
            Some(change) => context.try_group_change(&own, HOME_NAME, change).await?,
            None => return Ok(json_ok_at_slot(slot, &SyncedBody::of(&own))),
        }
    }
}

/// What a group has answered.
struct GroupReport {
    copied: ChangeId,
    servers: Vec<Member>,
}

impl GroupReport {
    fn parse(body: &Value) -> Option<Self> {
        let server = |row: &Value| {
            let text = |field: &str| Some(row[field].as_str()?.to_owned());
            Some(Member {
                node: NodeId::new(row["id"].as_u64()?),
                peer: text("peer")?,
                client: text("client")?,
                http: text("http")?,
                location: text("location")?,
                ..Member::default()
            })
        };
        Some(Self {
            copied: ChangeId::new(body["copied"].as_u64()?),
            servers: body["servers"]
                .as_array()?
                .iter()
                .map(server)
                .collect::<Option<_>>()?,
        })
    }
}

/// Asks a server for the state of its `cluster`. With a `copy` it gets the configuration of home, and
/// the agreed time at which that was current.
async fn ask_server(
    dialer: &Dialer,
    (cluster, http): (ClusterId, &str),
    copy: Option<(&SharedConfig, ClusterTime)>,
) -> Result<GroupReport, String> {
    let cluster = cluster.to_string();
    let copy = copy.map(|(shared, time)| (to_hex(&shared.encode()), time.as_nanos().to_string()));
    let mut form = vec![("cluster", cluster.as_str())];
    form.extend(
        copy.iter()
            .flat_map(|(config, time)| [("config", &**config), ("agreed_ns", time)]),
    );
    let request = HttpRequest {
        method: "POST",
        form: &form,
        ..HttpRequest::get("/v1/groups:sync")
    };
    let reason = match clock::timeout(ANSWER_TIMEOUT, send_to_host(dialer, http, &request)).await {
        Some(Ok((_, body))) => match GroupReport::parse(&body) {
            Some(report) => return Ok(report),
            None => body["detail"]
                .as_str()
                .unwrap_or("invalid answer")
                .to_owned(),
        },
        Some(Err(error)) => error.to_string(),
        None => "no answer in time".to_owned(),
    };
    Err(format!("{http}: {reason}"))
}

/// The address and the report of the first server that answers. A silent one delays the next only briefly.
async fn find_server(
    dialer: &Dialer,
    group: &ServerGroup,
) -> Result<(String, GroupReport), String> {
    let (results, mut answers) = mpsc::channel(MEMBERS_MAX);
    for (turn, server) in (0..).zip(group.servers()) {
        let (dialer, results) = (dialer.clone(), results.clone());
        let (cluster, http) = (group.cluster(), server.http.clone());
        drop(spawn(async move {
            clock::sleep(NEXT_SERVER_DELAY * turn).await;
            if !results.is_closed() {
                let report = ask_server(&dialer, (cluster, &http), None).await;
                drop(results.try_send(report.map(|report| (http, report))));
            }
        }));
    }
    drop(results);
    let mut last = "none of its servers is known".to_owned();
    while let Some(answer) = answers.recv().await {
        match answer {
            Ok(found) => return Ok(found),
            Err(reason) => last = reason,
        }
    }
    Err(last)
}

/// Brings a group up to date, and records its start and its servers. Returns the reason if it fails.
async fn sync_group(context: &Context, id: ServerGroupId) -> Result<(), String> {
    let (dialer, reason) = (&context.state().dialer, |it: Problem| {
        it.detail().to_owned()
    });
    loop {
        let (shared, _, now) = context.read_config(false).await.map_err(reason)?;
        let group = shared
            .directory()
            .groups()
            .get(&id)
            .ok_or("it was removed")?;
        let (http, report) = match find_server(dialer, group).await {
            Err(_) if shared.directory().stage_of(id) == GroupStage::Founding => {
                clock::sleep(FOUNDING_PAUSE).await;
                continue;
            }
            found => found?,
        };
        let change = shared.version().change;
        if let Some(change) = shared.next_change_for_group(id, &report.servers) {
            context
                .try_group_change(&shared, HOME_NAME, change)
                .await
                .map_err(reason)?;
        } else if report.copied >= change
            || ask_server(dialer, (group.cluster(), &http), Some((&shared, now)))
                .await?
                .copied
                >= change
        {
            return Ok(());
        }
    }
}

/// Synchronizes all groups that own zones at once. Returns those that fail, with the reasons.
async fn sync_all_groups(context: &Context, shared: &SharedConfig) -> BTreeMap<String, String> {
    let directory = shared.directory();
    let has_zones = |id: &ServerGroupId| {
        matches!(
            directory.stage_of(*id),
            GroupStage::Founding | GroupStage::Started
        )
    };
    let groups = directory.groups().keys().copied().filter(has_zones);
    let tasks = groups.map(|id| {
        let context = context.clone();
        (
            id,
            spawn(async move { clock::timeout(CLIENT_TIMEOUT, sync_group(&context, id)).await }),
        )
    });
    let mut failed = BTreeMap::new();
    for (id, task) in Vec::from_iter(tasks) {
        let result = task.await.ok().flatten();
        if let Err(reason) = result.unwrap_or_else(|| Err("no answer in time".to_owned())) {
            failed.insert(directory.name_of(id).to_owned(), reason);
        }
    }
    failed
}

/// After a change at home: sends it to all groups, and returns a warning for each that lacks it.
pub(crate) async fn lagging_group_warnings(context: &Context) -> Vec<String> {
    let context = Context::for_background_task(context.shared_state());
    let Ok((shared, ..)) = context.read_config(false).await else {
        return vec!["other groups may lack this change, until home has a leader again".to_owned()];
    };
    let failed = sync_all_groups(&context, &shared).await.into_iter();
    let warning = |(name, reason)| {
        format!("group {name} lacks this change until it can be reached ({reason})")
    };
    failed.map(warning).collect()
}

/// While this server leads home, keeps the other groups up to date. Runs until the node stops.
pub(crate) async fn keep_groups_in_sync(state: Arc<AppState>) {
    let (mut config, mut failing) = (state.config.clone(), BTreeMap::new());
    let context = Context::for_background_task(state);
    loop {
        let current = config.current();
        let directory = current.shared().directory();
        let has_groups = directory.is_home() && !directory.is_empty();
        if has_groups && is_leader(&context).await {
            let failed = sync_all_groups(&context, current.shared()).await;
            for (group, reason) in failed
                .iter()
                .filter(|(name, _)| !failing.contains_key(*name))
            {
                tracing::warn!(
                    group,
                    reason,
                    "a group does not answer, and gets no changes of users and zones"
                );
            }
            failing = failed;
        }
        select! { biased;
            runs = config.changed() => if !runs {
                return;
            },
            () = clock::sleep(CHECK_INTERVAL), if has_groups => {}
        }
    }
}

async fn is_leader(context: &Context) -> bool {
    let (reply, me) = (
        context.query_node(ClientRequest::Servers).await,
        context.config().me(),
    );
    matches!(reply, Ok(Reply::Servers { leader, .. }) if leader == Some(me))
}
