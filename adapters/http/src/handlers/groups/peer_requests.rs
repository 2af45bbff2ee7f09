//! Answers the servers of other groups, and the founders of new ones.

use super::sync::require_silence;
use crate::context::{Context, reply_to_problem};
use crate::handlers::backup::{binary_response, snapshot_response};
use crate::handlers::members::{JOIN_TRIES, has_token_key};
use crate::hex::from_hex;
use crate::request::params::requests;
use crate::response::problem::{HandlerResult, Problem};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_core::base::ids::{ChangeId, ClusterId, ServerGroupId, ZoneId};
use tenure_core::base::limits::CONFIG_BYTES_MAX;
use tenure_core::config::{
    ConfigAt, GroupChange, GroupStatus, HOME_NAME, Member, MoveStep, SharedConfig, SnapshotOffer,
};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::history_record::LogSpan;
use tenure_core::wire::codes;
use tenure_core::wire::groups::{EncodedConfig, GroupMessage, GroupReply, GroupRequest};
use tenure_rt::{clock, spawn};

/// The maximum size of a request: a configuration in hex digits, and a few short fields.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 * CONFIG_BYTES_MAX + 8192;
/// How long a group copies before it answers. A large copy takes several requests.
const COPY_SLICE: Duration = Duration::from_millis(500);

requests! {
    GroupMessageParams { message }
}

pub(crate) async fn answer(context: Context, fields: Box<GroupMessageParams>) -> HandlerResult {
    if !has_token_key(&context) {
        return Err(Problem::new(
            codes::FORBIDDEN,
            "only servers send this request",
        ));
    }
    let context = Context::for_background_task(context.shared_state());
    let request = fields
        .message
        .and_then(|hex| GroupRequest::parse(&from_hex(&hex)?));
    let unreadable = || {
        Problem::bad_value(
            "message",
            "it is damaged, or needs a newer version of Tenure",
        )
    };
    let request = request.ok_or_else(unreadable)?;
    if request.home != context.config().shared().home_cluster() {
        return Err(other_cluster());
    }
    let reply = match request.message {
        GroupMessage::Sync(cluster, _) if cluster != context.config().cluster() => {
            return Err(other_cluster());
        }
        GroupMessage::Sync(_, home) => {
            let home = home
                .map(|it| it.parse().ok_or_else(unreadable))
                .transpose()?;
            GroupReply::Status(copy_from_home(&context, home).await?)
        }
        GroupMessage::Founder(step) => answer_founder(&context, step).await?,
        GroupMessage::Snapshot(id) => return snapshot_response(&context, id, clock::since_1970()),
        GroupMessage::History(zone, entries) => {
            return read_history(&context, zone, entries)
                .await
                .map(binary_response);
        }
        GroupMessage::ReadConfig => {
            let (shared, _, time) = context.read_config(false).await?;
            GroupReply::Config(EncodedConfig::new(&shared, time))
        }
        GroupMessage::Restore {
            group,
            backup,
            cluster,
            server,
        } => {
            let (backup, _) = backup.parse().ok_or_else(unreadable)?;
            record_restore(&context, (group, &backup), (cluster, server)).await?;
            GroupReply::Done
        }
    };
    Ok(binary_response(reply.encode()))
}

/// What this server has of a zone's history. The zone may have moved away, so the node is not asked.
async fn read_history(
    context: &Context,
    zone: ZoneId,
    entries: LogSpan,
) -> Result<Vec<u8>, Problem> {
    let Some(history) = &context.state().history else {
        return Ok(Vec::new());
    };
    let search = history.search(zone, context.principal(), move |view| {
        view.extract(entries).map(|it| it.encode())
    });
    let extract = search
        .await
        .map_err(|_| Problem::from_failure(&Failure::Busy))?;
    Ok(extract.unwrap_or_default())
}

fn other_cluster() -> Problem {
    Problem::bad_value("message", "this server belongs to another cluster")
}

async fn copy_from_home(context: &Context, home: Option<ConfigAt>) -> Result<GroupStatus, Problem> {
    let until = clock::now().plus(COPY_SLICE);
    loop {
        let (own, ..) = context.read_config(false).await?;
        let home = home.as_ref().filter(|_| clock::now() < until);
        if home.is_some_and(|(home, _)| !own.is_group_in(home)) {
            return Err(other_cluster());
        }
        match home.and_then(|(home, time)| own.next_copy_change(home, *time)) {
            Some(change) => context.try_group_change(&own, HOME_NAME, change).await?,
            None => return Ok(own.group_status()),
        }
    }
}

/// Records the step of a founder, if there is one, and returns the directory. That need not be current,
/// so a founder learns of a commit also from a server without a majority.
async fn answer_founder(
    context: &Context,
    step: Option<(ChangeId, MoveStep)>,
) -> Result<GroupReply, Problem> {
    if let Some((id, step)) = step {
        record_move_step(context, id, &step).await?;
    }
    let (shared, ..) = context.read_config(true).await?;
    if let Some(id) = shared.directory().move_without_offer() {
        // A large snapshot takes longer than a founder waits for an answer.
        if !context
            .state()
            .is_offering_snapshot
            .swap(true, Ordering::Relaxed)
        {
            let context = context.clone();
            drop(spawn(async move {
                if let Err(problem) = offer_snapshot(&context, id).await {
                    tracing::warn!(
                        reason = problem.detail(),
                        "this server has no snapshot for a move"
                    );
                }
                context
                    .state()
                    .is_offering_snapshot
                    .store(false, Ordering::Relaxed);
            }));
        }
    }
    Ok(GroupReply::Directory(Box::new(shared.directory().clone())))
}

async fn offer_snapshot(context: &Context, move_id: ChangeId) -> Result<(), Problem> {
    let id = match context
        .query_node(ClientRequest::Read(Query::Snapshot))
        .await?
    {
        Reply::Snapshot { id } => id,
        reply => return Err(reply_to_problem(reply)),
    };
    let config = context.config();
    let me = config.shared().member(config.me());
    let http = me.map(|it| it.http.clone()).unwrap_or_default();
    record_move_step(
        context,
        move_id,
        &MoveStep::Offer(SnapshotOffer { id, http }),
    )
    .await
}

/// Makes a step of a move, unless the move is past it. The founders report at the same time.
async fn record_move_step(context: &Context, id: ChangeId, step: &MoveStep) -> Result<(), Problem> {
    for _ in 0..JOIN_TRIES {
        let (shared, ..) = context.read_config(false).await?;
        if !shared.directory().awaits_move_step(id, step) {
            return Ok(());
        }
        let change = GroupChange::Move(id, step.clone());
        context
            .try_group_change(&shared, "a new server", change)
            .await?;
    }
    Err(Problem::from_failure(&Failure::Busy))
}

/// At home: replaces the cluster of a group by one that is restored from its backup.
async fn record_restore(
    context: &Context,
    (id, backup): (ServerGroupId, &SharedConfig),
    (cluster, server): (ClusterId, Member),
) -> Result<(), Problem> {
    let is_recorded = |shared: &SharedConfig| {
        let group = shared.directory().groups().get(&id);
        group.is_some_and(|it| it.cluster() == cluster)
    };
    for _ in 0..JOIN_TRIES {
        let (shared, ..) = context.read_config(false).await?;
        if is_recorded(&shared) {
            return Ok(());
        }
        if !shared.has_group_of(backup) {
            let name = backup.directory().name_of(id);
            let detail = format!(
                "home was restored from before the group {name} was founded: stop all groups, and restore them all with a backup of home that has this group, or restore only this one with --alone"
            );
            return Err(Problem::new(codes::CONFIG_UNFIT, detail));
        }
        let change = match (
            shared.move_end_in(&backup.group_status()),
            shared.zone_newer_in(backup),
        ) {
            (Some(end), _) => end,
            (None, None) => GroupChange::Restore(id, cluster, server.clone()),
            (None, Some(zone)) => {
                let detail = format!(
                    "home was restored from before the zone {zone} was created or moved: use an older backup of this group. To keep this backup, stop all groups, and restore them all with a newer backup of home, or restore only this one with --alone"
                );
                return Err(Problem::new(codes::CONFIG_UNFIT, detail));
            }
        };
        require_silence(context, &shared, id).await?;
        context.try_group_change(&shared, "restore", change).await?;
    }
    Err(Problem::from_failure(&Failure::Busy))
}
