//! `apply`: makes a cluster match a file. Also `export` and `api-key`, which write such a file.
//!
//! The file and the cluster are each read into a `State`. From these, `target_state` decides which state
//! the cluster gets, `plan` orders the steps to it, and `execute` sends them.

use crate::args::ServiceArgs;
use crate::commands::admin::history_deletion::{confirm_deletion, report_deletion};
use crate::connect::all_zones::ALL_ZONES;
use crate::output::exit::{Code, Exit};
use crate::output::print::{print_line, print_lines};
use clap::Args;
use cluster::Cluster;
use connection::Connection;
use execute::borrow_pairs;
use file::StateFile;
use std::path::PathBuf;
use std::process::ExitCode;
use target_state::{PruneArgs, Target};
use tenure_client::codes;

pub(crate) mod api_key;
mod capacity;
mod cluster;
mod connection;
mod execute;
pub(crate) mod export;
mod file;
mod overwritten;
mod plan;
mod state;
mod target_state;
mod toml_node;
mod trust;
mod values;

/// How often one run makes a plan, if others change the cluster meanwhile.
const PLANS_MAX: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// TOML file, as `tenure export` prints it.
    file: PathBuf,
    /// Only print the difference. The exit code is 0 without a difference, 1 with one, and higher after an error.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    prune: PruneArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn run(args: &ApplyArgs) -> Result<ExitCode, Exit> {
    apply(args).await.map_err(|mut exit| {
        if exit.code == Code::Refused {
            exit.code = Code::Config; // 1 stands for a difference
        }
        exit
    })
}

async fn apply(args: &ApplyArgs) -> Result<ExitCode, Exit> {
    let file = StateFile::read(&args.file)?;
    if args.prune.is_on() {
        file.require_last_line()?;
        if args
            .service
            .given_zone()
            .is_some_and(|zone| zone != ALL_ZONES)
        {
            let reason = "--prune applies to all zones: omit --zone, and unset TENURE_ZONE";
            return Err(Exit::usage(reason));
        }
    }
    let mut connection = Connection::to_home(&args.service).await?;
    for _ in 0..PLANS_MAX {
        let mut cluster = Cluster::read(&mut connection).await?;
        for zone in args.prune.zones() {
            cluster.read_zone_use(zone, &mut connection).await?;
        }
        let target = Target::decide(&file, &cluster, &args.prune)?;
        for warning in target.warnings() {
            eprintln!("tenure: warning: {warning}");
        }
        let steps = plan::plan(cluster.state(), target.state());
        if steps.is_empty() {
            return print_line("no changes").map(|()| ExitCode::SUCCESS);
        }
        capacity::check(&cluster, target.state())?;
        if !args.dry_run {
            execute::check_permitted(&steps)?;
        }
        print_lines(&steps)?;
        let settings = execute::changed_settings(&steps);
        if args.dry_run {
            report_deletion(&borrow_pairs(&settings), &args.service).await;
            return Ok(ExitCode::FAILURE);
        }
        confirm_deletion(&borrow_pairs(&settings), &args.service).await?;
        match execute::execute(&steps, &cluster, &mut connection).await {
            Err(exit) if is_plan_outdated(&exit) => eprintln!("tenure: {exit}; comparing again"),
            Err(mut exit) => {
                exit.message += "; the changes before it are saved, and another run continues";
                return Err(exit);
            }
            Ok(executed) => {
                if !steps.iter().all(|step| step.item.is_in_config()) {
                    overwritten::set_again(&file, &args.prune, executed, &mut connection).await?;
                }
                return print_line("applied").map(|()| ExitCode::SUCCESS);
            }
        }
    }
    let reason =
        "the configuration keeps changing: see `tenure config history`, and run this again";
    Err(Exit::new(Code::NoService, reason).mark_has_reason())
}

/// Another client came first, or an earlier attempt whose answer was lost.
fn is_plan_outdated(exit: &Exit) -> bool {
    let missing = [codes::NOT_FOUND, codes::NO_SUCH_LIMIT, codes::UNKNOWN_ZONE];
    exit.is(codes::CONFIG_MOVED) || missing.iter().any(|code| exit.is(*code))
}
