//! `group`: lists the groups of servers, and invites the founders of a new one.

use crate::args::{ConfigEditArgs, ServiceArgs, ServiceOutputArgs};
use crate::commands::admin::config_change::{
    change_config_and_print, send_config_change, split_settings,
};
use crate::commands::admin::member::join_command::JoinCommand;
use crate::connect::http::{self, percent_encode};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use clap::Subcommand;
use serde_json::Value;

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
    /// Tell home a server of a group whose servers have all moved: http=HOST:PORT.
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
    match view.output {
        OutputFormat::Json => print::print_lines(groups),
        OutputFormat::Table => TablePrinter::new(["GROUP", "STATE", "ZONES", "SERVERS"])
            .print_page(groups.iter().map(group_row)),
    }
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
        "tenure: run one line on each new server, with {}. Then create a zone there: tenure zone ZONE group={}",
        line.placeholders,
        terminal_safe_text(name)
    );
    Ok(())
}
