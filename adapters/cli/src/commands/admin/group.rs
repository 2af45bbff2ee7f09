//! `group`: lists the groups of servers, invites the founders of a new one, and moves zones there.

use crate::args::{ConfigEditArgs, ServiceArgs, ServiceOutputArgs, parse_duration};
use crate::commands::admin::config_change::{
    change_config_and_print, print_config_change, send_config_change, split_settings,
};
use crate::commands::admin::group_freezes::http_addresses;
use crate::commands::admin::member::join_command::{JoinCommand, warn_if_key_is_not_sent};
use crate::connect::all_zones::get_when_served;
use crate::connect::cluster_status::ClusterState;
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{
    Document, join_safe_texts, json_rows, read_body, safe_text, safe_text_or_empty,
};
use crate::output::table::TablePrinter;
use clap::Subcommand;
use serde::de::IgnoredAny;
use std::time::Duration;
use tenure_rt::clock;
use tenure_server::bodies::{GroupBody, GroupsBody, InvitedBody, MoveBody};

/// How often `group move` asks for the state of its move.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// How long it waits before it says so.
const NOTE_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List the groups with their zones and servers.
    Ls(ServiceOutputArgs),
    /// Invite the servers of a new group, and print the command that starts each.
    Invite {
        /// Name of the group.
        name: String,
        /// Settings other than the defaults: ttl=10m.
        #[arg(value_name = "NAME=VALUE")]
        settings: Vec<String>,
        /// Number of servers.
        #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
        count: u8,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Move zones with all their locks to a new group, and wait for the end. Ctrl-C only stops waiting.
    Move {
        /// Zones of one group.
        #[arg(required_unless_present = "cancel", value_name = "ZONE")]
        zones: Vec<String>,
        /// The new group. All its servers must have joined.
        #[arg(long, value_name = "GROUP", required_unless_present = "cancel")]
        to: Option<String>,
        /// Abort the running move, unless it is committed.
        #[arg(long, conflicts_with_all = ["zones", "to", "max_pause"])]
        cancel: bool,
        /// Abort the move if the zones would be unavailable for longer [default: 10s]
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        max_pause: Option<Duration>,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Give up a group whose servers are stopped for good. Its zones stay closed until it is restored.
    Forget {
        /// Name of the group.
        name: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Update a group's address after all its servers have moved: http=HOST:PORT.
    Set {
        /// Name of the group.
        name: String,
        #[command(flatten)]
        edit: ConfigEditArgs,
    },
}

pub(crate) async fn run(verb: &GroupCommand) -> Result<(), Exit> {
    match verb {
        GroupCommand::Ls(view) => list_groups(view).await,
        GroupCommand::Move {
            zones,
            to: Some(to),
            max_pause,
            service,
            cancel: false,
        } => move_zones(zones, to, *max_pause, service).await,
        GroupCommand::Move { service, .. } => cancel_move(service).await,
        GroupCommand::Forget { name, service } => {
            let route = Route::group(name).verb("forget");
            print_config_change(
                &send_config_change("POST", route, Vec::new(), None, service).await?,
            )
        }
        GroupCommand::Set { name, edit } => {
            change_config_and_print("PATCH", Route::group(name), edit).await
        }
        GroupCommand::Invite {
            name,
            settings,
            count,
            service,
        } => invite_founders(name, split_settings(settings)?, *count, service).await,
    }
}

async fn list_groups(view: &ServiceOutputArgs) -> Result<(), Exit> {
    let answer: Document<GroupsBody> =
        http::fetch_shared_config(&view.service, "/v1/groups").await?;
    if let Some(last) = &answer.last_move
        && last.state != "done"
    {
        eprintln!("tenure: {}", describe_move(last));
    }
    for lag in answer.groups.iter().filter_map(describe_lag) {
        eprintln!("tenure: warning: {lag}");
    }
    match view.output {
        OutputFormat::Json => print::print_lines(json_rows(&answer.json, "groups")),
        OutputFormat::Table => TablePrinter::new(["GROUP", "STATE", "ZONES", "SERVERS"])
            .print_page(answer.groups.iter().map(group_row)),
    }
}

/// What to say of a group that has lacked a change of home for too long.
pub(super) fn describe_lag(group: &GroupBody) -> Option<String> {
    let age = format_duration(group.lag_ms.filter(|_| group.lags)?);
    let error = group
        .link_error
        .as_ref()
        .map(|error| format!(" ({})", terminal_safe_text(error)));
    // Without a link, neither end knows what the other has.
    let verb = if error.is_some() { "may have" } else { "has" };
    Some(format!(
        "group {} {verb} lacked a change of users or zones for {age}{}",
        safe_text(&group.name),
        error.unwrap_or_default()
    ))
}

async fn cancel_move(service: &ServiceArgs) -> Result<(), Exit> {
    let listed: GroupsBody = http::get(service, "/v1/groups").await?;
    let target = listed
        .groups
        .iter()
        .find(|group| group.state == "receiving");
    let target =
        target.ok_or_else(|| Exit::refused("no move is running: see `tenure group ls`"))?;
    let route = Route::group(&target.name).verb("cancel-move");
    let answer = send_config_change("POST", route, Vec::new(), None, service).await?;
    let last = read_body::<GroupsBody>(&answer.json)?.last_move;
    print::print_line(describe_move(&last.unwrap_or_default()))
}

/// Waits until a request for a moved zone gets an answer through the servers of this command. The move is
/// committed in any case.
async fn wait_until_served(zone: &str, service: &ServiceArgs) {
    let route = Route::zone(zone.trim()).segment("locks").field("limit", 1);
    if let Err(exit) = get_when_served::<IgnoredAny>(service, route).await
        && exit.code == Code::NoService
    {
        eprintln!(
            "tenure: warning: the new group owns the zones, but does not answer: see the logs of its servers ({})",
            exit.message
        );
    }
}

fn describe_move(last: &MoveBody) -> String {
    let zones = join_safe_texts(&last.zones, ", ");
    match last.state == "aborted" {
        true => format!(
            "the move of {zones} was aborted: {}. The zones stay with their group; leases that ran out during a pause have ended",
            safe_text_or_empty(last.detail.as_deref())
        ),
        false => format!("the move of {zones} is {}", safe_text(&last.state)),
    }
}

async fn move_zones(
    zones: &[String],
    to: &str,
    max_pause: Option<Duration>,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let names = zones.join(",");
    let max_pause = max_pause.map(|pause| format!("{}ms", pause.as_millis()));
    let mut form = vec![("zones", names.as_str())];
    form.extend(max_pause.as_deref().map(|pause| ("max_pause", pause)));
    let route = Route::group(to).verb("move");
    let planned = send_config_change("POST", route, form, None, service).await?;
    let mut note_at = Some(clock::now().plus(NOTE_AFTER));
    let last = loop {
        let listed: GroupsBody = http::get(service, "/v1/groups").await.inspect_err(|_| {
            eprintln!("tenure: the move goes on: `tenure group ls` shows how it ends");
        })?;
        match listed.last_move {
            Some(last) if last.id > planned.change => {
                return Err(Exit::refused(
                    "another move has followed: `tenure group ls` shows the owners",
                ));
            }
            Some(last) if last.id == planned.change && last.detail.is_some() => break last,
            Some(_) | None => {}
        }
        if note_at.take_if(|at| clock::now() >= *at).is_some() {
            eprintln!(
                "tenure: waiting; after Ctrl-C the move goes on, and `tenure group ls` shows how it ends"
            );
        }
        clock::sleep(WATCH_INTERVAL).await;
    };
    if last.state != "done" {
        return Err(Exit::refused(describe_move(&last)));
    }
    wait_until_served(names.split(',').next().unwrap_or_default(), service).await;
    let names = terminal_safe_text(&names);
    let to = terminal_safe_text(to);
    // The servers of the new group do not know how long the pause was.
    let pause = last.pause_ms.map(|ms| format!(" in {ms} ms"));
    print::print_line(format!(
        "Moved {names} to group {to}{}",
        pause.unwrap_or_default()
    ))?;
    eprintln!(
        "tenure: save a new backup of each group. To restore an older one without --join, the servers of all groups must be stopped for good"
    );
    Ok(())
}

fn group_row(group: &GroupBody) -> [String; 4] {
    [
        safe_text(&group.name),
        safe_text(&group.state),
        join_safe_texts(&group.zones, ","),
        join_safe_texts(&http_addresses(group), ","),
    ]
}

async fn invite_founders(
    name: &str,
    mut form: Vec<(&str, &str)>,
    count: u8,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    // The servers of another group would not know the invitation.
    let listed: GroupsBody = http::get(service, "/v1/groups").await?;
    let home = listed
        .groups
        .first()
        .map(http_addresses)
        .unwrap_or_default();
    let route = Route::group(name).verb("invite");
    let number = count.to_string();
    form.push(("count", &number));
    let invited = send_config_change("POST", route, form, None, service).await?;
    let InvitedBody { secret, .. } = read_body(&invited.json)?;
    let line = JoinCommand::new(
        &secret,
        &Vec::from_iter(home.iter().map(String::as_str)),
        "",
    );
    for _ in 0..count {
        print::print_line(&line.command)?;
    }
    eprintln!(
        "tenure: run one line on each new server, with {}. Then move zones there with `tenure group move ZONE --to {name}`, or create one with `tenure zone ZONE group={name}`",
        line.placeholders,
        name = terminal_safe_text(name)
    );
    warn_if_key_is_not_sent(&ClusterState::fetch(&home).await.unwrap_or_default());
    Ok(())
}
