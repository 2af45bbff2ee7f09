//! `cancel`: ends the wait of a claim, or a booking that was made with `--when-free`.

use crate::args::{
    DryRunArgs, ServiceArgs, parse_lock_name, parse_number, parse_owner, selector_parser,
};
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use clap::Args;
use tenure_client::{CancelledBooking, Client, ClientRequest, Selector, TicketId};
use tenure_core::wire::codes;

/// The arguments of `cancel`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tenure cancel 4711
  tenure cancel staging/1 --owner bob
  tenure cancel --labels kind=android --owner bob")]
pub(crate) struct CancelArgs {
    /// Ticket of the waiting claim, from `tenure show` or `tenure queue`. With --owner, the name of the lock.
    #[arg(value_name = "TICKET|NAME", required_unless_present = "labels")]
    target: Option<String>,
    /// Cancel what this owner has booked with `tenure acquire --when-free`. If the booking has begun, it is released.
    #[arg(long, value_name = "NAME", value_parser = parse_owner, conflicts_with = "explain")]
    owner: Option<String>,
    /// Pool of that booking, as you gave it to `tenure acquire`.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "labels", requires = "owner",
          conflicts_with_all = ["target", "explain"])]
    labels: Option<Selector>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn cancel_waiting_claim(cancel: &CancelArgs) -> Result<(), Exit> {
    let client = connect_client(&cancel.service)?;
    let target = cancel.target.as_deref().unwrap_or_default();
    if let Some(owner) = &cancel.owner {
        return cancel_booking(&client, target, cancel.labels.clone(), owner).await;
    }
    let ticket = parse_number(target).map(TicketId::new).map_err(|_| {
        Exit::usage("expected the number of a ticket, or the name of a lock with --owner")
    })?;
    if cancel.trial.explain {
        return print_dry_run(
            &client,
            ClientRequest::Cancel { ticket },
            OutputFormat::Table,
        )
        .await;
    }
    client.cancel(ticket).await.map_err(|error| {
        let mut exit = Exit::from(error);
        if exit.refusal == Some(codes::NO_SUCH_TICKET) {
            exit.message += ". If it was a booking that has begun, end it with `tenure release NAME --owner OWNER`";
        }
        exit
    })?;
    print_line("Cancelled.")
}

async fn cancel_booking(
    client: &Client,
    name: &str,
    labels: Option<Selector>,
    owner: &str,
) -> Result<(), Exit> {
    let cancelled = match labels {
        Some(labels) => client.cancel_pool_booking(labels, owner).await?,
        None => {
            client
                .cancel_booking(parse_lock_name(name).map_err(Exit::usage)?, owner)
                .await?
        }
    };
    print_line(match cancelled {
        Some(CancelledBooking::Grant(_)) => "Released, since the booking had begun.",
        Some(_) => "Cancelled.",
        None => {
            eprintln!(
                "tenure: warning: this owner of your user has no booking with --when-free for this lock or pool; `tenure queue` lists those that wait, and `tenure release NAME --owner OWNER` ends one that has begun"
            );
            "Nothing to cancel."
        }
    })
}
