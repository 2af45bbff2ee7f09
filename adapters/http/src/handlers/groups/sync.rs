//! Home sends its configuration to the other groups, and learns their servers and the end of a move from
//! the answers.
//!
//! Home sends, and the groups do not fetch. So a new group needs no address of home, and the server
//! that has changed a user can tell its client which groups lack the change.

use crate::client::groups::{ANSWER_TIMEOUT, call, require_stopped};
use crate::context::{AppState, Context};
use crate::response::problem::Problem;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::base::limits::MEMBERS_MAX;
use tenure_core::config::{GroupStage, GroupStatus, HOME_NAME, MoveStage, SharedConfig};
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::Reply;
use tenure_core::wire::codes;
use tenure_core::wire::groups::{EncodedConfig, GroupMessage, GroupReply, GroupRequest};
use tenure_rt::net::Dialer;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// How long a server of a group is waited for before the next one is asked too.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(250);
/// How long the client of a change waits for the groups.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the leader of home asks the groups for their servers.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a group that is being founded, or whose zones are moving, is asked again.
const SHORT_PAUSE: Duration = Duration::from_millis(50);
const FOLLOWS_RESTORED_HOME: &str = "it follows a restored copy of home: stop this home for good";

/// Asks a server of a group for its status, after it has made the `copy`.
async fn ask_server(
    dialer: &Dialer,
    (home, cluster): (ClusterId, ClusterId),
    http: &str,
    copy: Option<EncodedConfig>,
) -> Result<GroupStatus, String> {
    let request = GroupRequest::new(home, GroupMessage::Sync(cluster, copy));
    match call(dialer, http, &request, ANSWER_TIMEOUT).await {
        Ok(GroupReply::Status(status)) => Ok(status),
        Ok(_) => Err(format!("{http}: invalid answer")),
        Err(error) => Err(error.to_string()),
    }
}

/// The address and the status of the first server that answers. A silent one delays the next only briefly.
async fn find_server(
    context: &Context,
    shared: &SharedConfig,
    id: ServerGroupId,
) -> Result<(String, GroupStatus), String> {
    let group = shared
        .directory()
        .groups()
        .get(&id)
        .ok_or("it was removed")?;
    let (results, mut answers) = mpsc::channel(MEMBERS_MAX);
    for (turn, server) in (0..).zip(group.servers()) {
        let (dialer, results) = (context.state().dialer.clone(), results.clone());
        let (clusters, http) = (
            (shared.home_cluster(), group.cluster()),
            server.http.clone(),
        );
        drop(spawn(async move {
            clock::sleep(NEXT_SERVER_DELAY * turn).await;
            if !results.is_closed() {
                let status = ask_server(&dialer, clusters, &http, None).await;
                drop(results.try_send(status.map(|status| (http, status))));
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

/// Refuses to give up a group that still runs.
pub(super) async fn require_silence(
    context: &Context,
    shared: &SharedConfig,
    id: ServerGroupId,
) -> Result<(), Problem> {
    let groups = (shared.home_cluster(), shared.directory());
    let stopped = require_stopped(&context.state().dialer, groups, id).await;
    stopped.map_err(|detail| Problem::new(codes::CONFIG_UNFIT, detail))
}

/// Brings a group up to date, and records its start and its servers. Returns the reason if it fails.
async fn sync_group(context: &Context, id: ServerGroupId) -> Result<(), String> {
    let reason = |it: Problem| it.detail().to_owned();
    loop {
        let (shared, _, now) = context.read_config(false).await.map_err(reason)?;
        let (http, status) = match find_server(context, &shared, id).await {
            Err(_) if shared.directory().stage_of(id) == GroupStage::Founding => {
                clock::sleep(SHORT_PAUSE).await;
                continue;
            }
            found => found?,
        };
        if status.copied > shared.version().change {
            // Unless another server of home has just sent a later change, this is not its home any more.
            let (current, ..) = context.read_config(false).await.map_err(reason)?;
            if status.copied > current.version().change {
                return Err(FOLLOWS_RESTORED_HOME.to_owned());
            }
        }
        if let Some(change) = shared.next_change_for_group(id, &status) {
            let changed = context.try_group_change(&shared, HOME_NAME, change).await;
            changed.map_err(reason)?;
            continue;
        }
        let clusters = (
            shared.home_cluster(),
            shared.directory().groups()[&id].cluster(),
        );
        let (change, dialer) = (shared.version().change, &context.state().dialer);
        let copy = || {
            ask_server(
                dialer,
                clusters,
                &http,
                Some(EncodedConfig::new(&shared, now)),
            )
        };
        if status.copied >= change || copy().await?.copied >= change {
            return Ok(());
        }
    }
}

/// Synchronizes all groups that run at once. Returns those that fail, with the reasons.
pub(super) async fn sync_all_groups(
    context: &Context,
    shared: &SharedConfig,
) -> BTreeMap<String, String> {
    let directory = shared.directory();
    let runs = |id: &ServerGroupId| {
        matches!(
            directory.stage_of(*id),
            GroupStage::Founding | GroupStage::Started
        )
    };
    let tasks = directory.groups().keys().copied().filter(runs).map(|id| {
        let context = context.clone();
        let sync = async move { clock::timeout(CLIENT_TIMEOUT, sync_group(&context, id)).await };
        (id, spawn(sync))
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

/// While this server leads home, keeps the other groups up to date, and begins a move that all of them
/// know. Runs until the node stops.
pub(crate) async fn keep_groups_in_sync(state: Arc<AppState>) {
    // Since when each group has failed. `None` once that is logged.
    let (mut config, mut failing) = (state.config.clone(), BTreeMap::new());
    let context = Context::for_background_task(state);
    loop {
        let current = config.current();
        let (shared, directory) = (current.shared(), current.shared().directory());
        let has_groups = directory.is_home() && !directory.is_empty();
        if has_groups && is_leader(&context).await {
            let failed = sync_all_groups(&context, shared).await;
            if let Some(begin) = shared
                .change_after_all_copies()
                .filter(|_| failed.is_empty())
            {
                // The next round tries again.
                drop(context.try_group_change(shared, HOME_NAME, begin).await);
            }
            failing.retain(|name, _| failed.contains_key(name));
            for (group, reason) in failed {
                // A new group needs a moment to elect its first leader.
                let since = failing.entry(group.clone()).or_insert(Some(clock::now()));
                if since
                    .take_if(|it| clock::now().since(*it) >= CHECK_INTERVAL)
                    .is_some()
                {
                    tracing::warn!(
                        group,
                        reason,
                        "a group does not answer, and gets no changes of users and zones"
                    );
                }
            }
        }
        select! { biased;
            runs = config.changed() => if !runs {
                return;
            },
            () = clock::sleep(CHECK_INTERVAL), if has_groups => {}
        }
    }
}

/// While this server leads home, records the end of a move from another group as soon as that or the
/// target knows it. Until then, home would forward clients to the wrong group. Runs until the node stops.
pub(crate) async fn follow_moves(state: Arc<AppState>) {
    let mut config = state.config.clone();
    let context = Context::for_background_task(state);
    loop {
        let current = config.current();
        let (shared, directory) = (current.shared(), current.shared().directory());
        let running = directory.running_move();
        let running = running.filter(|it| directory.is_home() && *it.stage() == MoveStage::Begun);
        if let Some(running) = running
            && is_leader(&context).await
        {
            let found = match find_server(&context, shared, running.source()).await {
                Err(_) => find_server(&context, shared, running.plan().target).await,
                found => found,
            };
            if let Some(end) = found
                .ok()
                .and_then(|(_, status)| shared.move_end_in(&status))
            {
                // The next round tries again.
                drop(context.try_group_change(shared, HOME_NAME, end).await);
            }
        }
        select! { biased;
            runs = config.changed() => if !runs {
                return;
            },
            () = clock::sleep(SHORT_PAUSE), if running.is_some() => {}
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
