//! The command line of `tenure`.

/// Prints a message to standard error. If that is closed or its disk is full, the message is lost
/// and the program continues, where the macro of the same name in `std` would panic.
macro_rules! eprintln {
    ($($text:tt)*) => {
        $crate::output::server_log::print_notice(format_args!($($text)*))
    };
}

mod args;
mod commands;
mod connect;
mod output;
mod signals;
mod system;

use args::EndpointList;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _};
use commands::command_line_parser::ambiguous_arguments;
use commands::{Cli, CliCommand, run};
use output::exit::{Code, Exit};
use output::suggested_commands::CLUSTER_WIDE;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[doc(hidden)]
pub use commands::admin::apply::export::reformat_state_file;

/// Runs the command in the arguments of this process.
pub fn run_command_line() -> ExitCode {
    if let Some(ended) = commands::lock::run_if_helper_process(std::env::args_os().skip(1)) {
        return ended.map_or_else(|exit| log_exit_and_return_code(&exit), ExitCode::from);
    }
    let typed = commands::command_line_parser::leading_options::normalized_args();
    if let Some(matches) = commands::lock::parse_lock_args_only(typed.iter().cloned())
        && let Ok(words) = args::LockArgs::from_arg_matches(&matches)
    {
        let service = words.run.service.clone();
        let done = service.init_credentials().and_then(|()| {
            output::suggested_commands::remember_flags(&typed, Cli::command);
            if !words.run.attached {
                ambiguous_arguments::check("lock", &matches)?;
                connect::root_check::check_local_endpoints()?;
            }
            run(CliCommand::Lock(words))
        });
        return diagnose_to_exit_code(done, Some(service.endpoints()));
    }
    let program = std::iter::once(OsString::from("tenure"));
    let words = commands::command_line_parser::build_parser()
        .try_get_matches_from(program.chain(typed.iter().cloned()));
    let words = match words.map_err(|error| args::add_hint(error, &typed)) {
        Ok(words) => words,
        Err(help) if !help.use_stderr() => help.exit(),
        Err(error) => {
            // The reason may repeat an argument, so it needs the escapes of all messages.
            eprintln!("{}", error.to_string().trim_end());
            return ExitCode::from(Code::Usage as u8);
        }
    };
    let cli = Cli::from_arg_matches(&words).unwrap_or_else(|error| error.exit());
    let root = innermost_matches(&words)
        .try_get_one::<PathBuf>("root")
        .ok()
        .flatten();
    let root = args::resolve_root_path(root.cloned());
    // To check a configuration file, `doctor` connects as the server of that file would.
    let has_file = matches!(
        innermost_matches(&words).try_get_one::<PathBuf>("config"),
        Ok(Some(_))
    );
    let explicit = endpoints_from_args(&words);
    let begun = match &explicit {
        Some(explicit) if !has_file => init_credentials(root.as_deref(), explicit, &words),
        _ => Ok(()),
    };
    let done = begun.and_then(|()| {
        // Only now: a command that repairs a wrong `--root` must not have that flag.
        output::suggested_commands::remember_flags(&typed, Cli::command);
        if let Some((command, matches)) = words.subcommand() {
            ambiguous_arguments::check(command, matches)?;
            // `doctor` reports another cluster itself, and a keeper relies on its wrapper.
            let is_keeper = matches!(matches.try_get_one::<bool>("attached"), Ok(Some(true)));
            if command != "doctor" && !is_keeper {
                connect::root_check::check_local_endpoints()?;
            }
        }
        if matches!(cli.command, CliCommand::Serve(_)) {
            signals::nonfatal_server_signals::install_handlers()?;
        } else if !cli.command.handles_stop_signals() {
            signals::pid1::exit_on_stop_signals()?;
        }
        run(cli.command)
    });
    diagnose_to_exit_code(
        done,
        explicit.map(|explicit| connect::credentials::endpoints(&explicit)),
    )
}

/// The exit status after a command. If no server answered, the message gets the reason for each
/// endpoint.
fn diagnose_to_exit_code(done: Result<ExitCode, Exit>, endpoints: Option<Vec<String>>) -> ExitCode {
    connect::saved_login::finish_refresh();
    done.unwrap_or_else(|mut exit| {
        if exit.code == Code::NoService
            && !exit.has_reason
            && let Some(endpoints) = endpoints
            && let Ok(diagnosed) = tenure_rt::block_on(connect::probe::diagnose_no_service(
                &exit.message,
                &endpoints,
            ))
        {
            exit = diagnosed;
        }
        let settings = connect::credentials::settings();
        if exit.is(tenure_client::codes::UNAUTHENTICATED) && settings.authority().is_some() && settings.api_key().is_none() {
            exit.message = format!("the client certificate was refused: check that it is neither expired nor revoked, and that the servers trust its CA. The server says: {}", exit.message);
        }
        log_exit_and_return_code(&exit)
    })
}

/// The arguments of the innermost subcommand.
fn innermost_matches(mut words: &ArgMatches) -> &ArgMatches {
    while let Some((_, more)) = words.subcommand() {
        words = more;
    }
    words
}

fn init_credentials(
    root: Option<&Path>,
    explicit: &[String],
    words: &ArgMatches,
) -> Result<(), Exit> {
    let zone = innermost_matches(words).try_get_one::<String>("zone");
    let has_zone = matches!(zone, Ok(Some(zone)) if !zone.is_empty());
    let patience = innermost_matches(words)
        .try_get_one("patience")
        .ok()
        .flatten()
        .copied();
    match connect::credentials::init(root, explicit, has_zone || !concerns_zone(words), patience) {
        // A broken file of clients must not prevent the check of the servers.
        Err(exit) if root.is_some() && words.subcommand_name() == Some("doctor") => {
            connect::credentials::init(root, explicit, true, patience)?;
            output::server_log::print_warning(&exit.message);
        }
        done => done?,
    }
    connect::credentials::warn_of_unexpected_zone(zone.ok().flatten().map(String::as_str));
    Ok(())
}

/// Whether the zone makes a difference to the command.
fn concerns_zone(words: &ArgMatches) -> bool {
    match words.subcommand_name().unwrap_or_default() {
        "user" => {
            let values = |id| innermost_matches(words).try_get_many::<String>(id).ok()?;
            let mut rights = ["allow", "right"].into_iter().filter_map(values).flatten();
            rights.any(|right| commands::admin::user::is_right_in_zone(right))
        }
        "bench" | "group" => false,
        command => !CLUSTER_WIDE.contains(&command),
    }
}

/// The addresses that the user gave. None if the command takes none.
fn endpoints_from_args(mut words: &ArgMatches) -> Option<Vec<String>> {
    let mut command = &Cli::command();
    while let Some((name, more)) = words.subcommand() {
        (command, words) = (command.find_subcommand(name)?, more);
    }
    // The matches tell only in a debug build whether the command has this option.
    let mut options = command.get_arguments();
    options.find(|option| option.get_id() == "endpoints")?;
    let values = words.try_get_many::<EndpointList>("endpoints").ok()?;
    Some(EndpointList::flatten(values.into_iter().flatten()))
}

fn log_exit_and_return_code(exit: &Exit) -> ExitCode {
    if !exit.message.is_empty() {
        output::server_log::log_exit(exit);
    }
    ExitCode::from(exit.code as u8)
}
