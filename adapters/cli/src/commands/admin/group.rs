//! `group`: lists the groups of servers, invites the founders of a new one, and moves zones there.

use crate::args::{ConfigEditArgs, ServiceArgs, ServiceOutputArgs, parse_duration};
use crate::commands::admin::config_change::{
    change_config_and_print, print_config_change, send_config_change, split_settings,
};
use crate::commands::admin::member::join_command::{JoinCommand, warn_if_key_is_not_sent};
use crate::connect::all_zones::get_when_served;
use crate::connect::cluster_status::ClusterState;
use crate::connect::http::{self, percent_encode};
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use clap::Subcommand;
use serde_json::Value;
use std::time::Duration;
use tenure_rt::clock;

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
            let path = format!("/v1/groups/{}:forget", percent_encode(name));
            print_config_change(
                &send_config_change("POST", &path, Vec::new(), None, service).await?,
            )
        }
        GroupCommand::Set { name, edit } => {
            change_config_and_print(
                "PATCH",
                &format!("/v1/groups/{}", percent_encode(name)),
                edit,
            )
            .await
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
    let answer = http::fetch_shared_config(&view.service, "/v1/groups").await?;
    let groups = array_or_empty(&answer["groups"]);
    let last = &answer["last_move"];
    if last.is_object() && last["state"] != "done" {
        eprintln!("tenure: {}", describe_move(last));
    }
    for lag in groups.iter().filter_map(describe_lag) {
        eprintln!("tenure: warning: {lag}");
    }
    match view.output {
        OutputFormat::Json => print::print_lines(groups),
        OutputFormat::Table => TablePrinter::new(["GROUP", "STATE", "ZONES", "SERVERS"])
            .print_page(groups.iter().map(group_row)),
    }
}

/// What to say of a group that has lacked a change of home for too long.
pub(super) fn describe_lag(group: &Value) -> Option<String> {
    let age = format_duration(group["lag_ms"].as_u64().filter(|_| group["lags"] == true)?);
    let error = group["link_error"]
        .as_str()
        .map(|it| format!(" ({})", terminal_safe_text(it)));
    // Without a link, neither end knows what the other has.
    let verb = if error.is_some() { "may have" } else { "has" };
    Some(format!(
        "group {} {verb} lacked a change of users or zones for {age}{}",
        safe_json_text(&group["name"]),
        error.unwrap_or_default()
    ))
}

async fn cancel_move(service: &ServiceArgs) -> Result<(), Exit> {
    let answer = http::get(service, "/v1/groups").await?;
    let mut groups = array_or_empty(&answer["groups"]).iter();
    let target = groups.find(|it| it["state"] == "receiving");
    let target =
        target.ok_or_else(|| Exit::refused("no move is running: see `tenure group ls`"))?;
    let path = format!(
        "/v1/groups/{}:cancel-move",
        percent_encode(str_or_empty(&target["name"]))
    );
    let answer = send_config_change("POST", &path, Vec::new(), None, service).await?;
    print::print_line(describe_move(&answer["last_move"]))
}

/// Waits until a request for a moved zone gets an answer through the servers of this command. The move is
/// committed in any case.
async fn wait_until_served(zone: &str, service: &ServiceArgs) {
    let path = format!("/v1/zones/{}/locks?limit=1", percent_encode(zone.trim()));
    if let Err(exit) = get_when_served(service, &path).await
        && exit.code == Code::NoService
    {
        eprintln!(
            "tenure: warning: the new group owns the zones, but does not answer: see the logs of its servers ({})",
            exit.message
        );
    }
}

fn describe_move(last: &Value) -> String {
    let zones = join_with(
        array_or_empty(&last["zones"]).iter().map(safe_json_text),
        ", ",
    );
    match last["state"] == "aborted" {
        true => format!(
            "the move of {zones} was aborted: {}. The zones stay with their group; leases that ran out during a pause have ended",
            safe_json_text(&last["detail"])
        ),
        false => format!("the move of {zones} is {}", safe_json_text(&last["state"])),
    }
}

async fn move_zones(
    zones: &[String],
    to: &str,
    max_pause: Option<Duration>,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let (names, max_pause) = (
        zones.join(","),
        max_pause.map(|it| format!("{}ms", it.as_millis())),
    );
    let mut form = vec![("zones", names.as_str())];
    form.extend(max_pause.as_deref().map(|it| ("max_pause", it)));
    let path = format!("/v1/groups/{}:move", percent_encode(to));
    let planned = send_config_change("POST", &path, form, None, service).await?;
    let mut note_at = Some(clock::now().plus(NOTE_AFTER));
    let last = loop {
        let mut answer = http::get(service, "/v1/groups").await.inspect_err(|_| {
            eprintln!("tenure: the move goes on: `tenure group ls` shows how it ends");
        })?;
        let last = answer["last_move"].take();
        if last["id"].as_u64() > planned["change"].as_u64() {
            return Err(Exit::refused(
                "another move has followed: `tenure group ls` shows the owners",
            ));
        }
        if last["id"] == planned["change"] && last["detail"].is_string() {
            break last;
        }
        if note_at.take_if(|at| clock::now() >= *at).is_some() {
            eprintln!(
                "tenure: waiting; after Ctrl-C the move goes on, and `tenure group ls` shows how it ends"
            );
        }
        clock::sleep(WATCH_INTERVAL).await;
    };
    if last["state"] != "done" {
        return Err(Exit::refused(describe_move(&last)));
    }
    wait_until_served(names.split(',').next().unwrap_or_default(), service).await;
    let names = terminal_safe_text(&names);
    let to = terminal_safe_text(to);
    print::print_line(format!(
        "Moved {names} to group {to} in {} ms",
        last["pause_ms"]
    ))?;
    eprintln!(
        "tenure: save a new backup of each group. To restore an older one without --join, the servers of all groups must be stopped for good"
    );
    Ok(())
}

fn group_row(group: &Value) -> [String; 4] {
    let zones = array_or_empty(&group["zones"]).iter().map(safe_json_text);
    let servers = array_or_empty(&group["servers"]).iter();
    [
        safe_json_text(&group["name"]),
        safe_json_text(&group["state"]),
        join_with(zones, ","),
        join_with(servers.map(|it| safe_json_text(&it["http"])), ","),
    ]
}

async fn invite_founders(
    name: &str,
    mut form: Vec<(&str, &str)>,
    count: u8,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    // The servers of another group would not know the invitation.
    let groups = http::get(service, "/v1/groups").await?;
    let home = array_or_empty(&groups["groups"][0]["servers"]).iter();
    let home = Vec::from_iter(home.map(|server| str_or_empty(&server["http"])));
    let (path, number) = (
        format!("/v1/groups/{}:invite", percent_encode(name)),
        count.to_string(),
    );
    form.push(("count", &number));
    let invited = send_config_change("POST", &path, form, None, service).await?;
    let line = JoinCommand::new(str_or_empty(&invited["secret"]), &home, "");
    for _ in 0..count {
        print::print_line(&line.command)?;
    }
    eprintln!(
        "tenure: run one line on each new server, with {}. Then move zones there with `tenure group move ZONE --to {name}`, or create one with `tenure zone ZONE group={name}`",
        line.placeholders,
        name = terminal_safe_text(name)
    );
    let home = Vec::from_iter(home.into_iter().map(str::to_owned));
    warn_if_key_is_not_sent(&ClusterState::fetch(&home).await.unwrap_or_default());
    Ok(())
}
