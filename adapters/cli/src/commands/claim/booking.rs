//! `acquire --when-free`: a booking that waits without a process, and the reminders of it.

use crate::args::{AcquireArgs, ServiceArgs, Ttl};
use crate::commands::claim::acquire::build_acquire_request;
use crate::connect::all_zones::ALL_ZONES;
use crate::connect::http;
use crate::connect::native_client::connect_client;
use crate::connect::waiting_claims::{
    WaitingClaim, describe_target, visible_zones, visit_waiting_claims,
};
use crate::output::client_errors::not_acquired_error;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::grant::print_grant;
use crate::output::print::{OutputFormat, print_line};
use crate::output::text::{format_ordinal, join_with};
use serde_json::json;
use std::io::IsTerminal as _;
use tenure_client::{Booking, Error, codes};
use tenure_server::console::shell_quote::quote;

pub(super) async fn book_when_free(args: &AcquireArgs) -> Result<(), Exit> {
    if args.wait.is_zero() || args.claim.ttl == Ttl::None {
        return Err(Exit::usage(
            "--when-free cannot be used with --wait 0s or --ttl none",
        ));
    }
    let client = connect_client(&args.view.service)?;
    let cancel = cancel_command(args);
    match build_acquire_request(&client, args).book_when_free().await {
        Ok(Booking::Granted { grant, proof, .. }) => {
            for warning in grant.warnings_for(true) {
                eprintln!("tenure: warning: {warning}");
            }
            print_grant(&grant, &proof.text(), args.view.output)
        }
        Ok(Booking::Queued {
            ticket, position, ..
        }) => {
            if args.view.output == OutputFormat::Json {
                return print_line(
                    json!({ "queued": true, "ticket": ticket.to_string(), "position": position }),
                );
            }
            // Standard output stays empty, since scripts take it for the token.
            let position = format_ordinal(position);
            eprintln!(
                "tenure: the booking waits as the {position} in the queue, with ticket {ticket}. To cancel it: {cancel}"
            );
            Ok(())
        }
        Ok(_) => Err(Error::Confused.into()),
        Err(error)
            if error.is(codes::OWNED) && error.rejection().is_some_and(|no| no.by.is_empty()) =>
        {
            let message =
                format!("a booking of this owner already waits (owned). To cancel it: {cancel}");
            Err(Exit::new(Code::NotAcquired, message))
        }
        Err(error) => {
            Err(not_acquired_error(&client, &error, Some(&args.claim.claimed_locks())).await)
        }
    }
}

/// Reminds an owner of its waiting bookings, which would otherwise begin unseen. Only HTTP lists them. Jobs often
/// reach only the native port, so a failure is reported only on a terminal.
pub(crate) async fn mention_waiting_bookings(service: &ServiceArgs, owner: &str) {
    let failure = match Box::pin(http::is_reachable(service)).await {
        true => match Box::pin(mention_in_chosen_zones(service, owner)).await {
            Ok(()) => return,
            Err(exit) => exit.message,
        },
        false => "no server answers over HTTP".to_owned(),
    };
    if std::io::stderr().is_terminal() {
        eprintln!(
            "tenure: bookings that wait are not shown: {}",
            terminal_safe_text(&failure)
        );
    }
}

async fn mention_in_chosen_zones(service: &ServiceArgs, owner: &str) -> Result<(), Exit> {
    let is_for_all = service.zone() == ALL_ZONES;
    let zones = match is_for_all {
        true => visible_zones(service).await?,
        false => vec![service.settled_zone().await],
    };
    for zone in zones {
        let mention = |booking| mention_booking(&booking, is_for_all.then_some(&*zone));
        visit_waiting_claims(service, &zone, Some(owner), mention).await?;
    }
    Ok(())
}

fn mention_booking(booking: &WaitingClaim, zone: Option<&str>) {
    let option = zone.map(|name| format!(" --zone {}", terminal_safe_text(name)));
    eprintln!(
        "tenure: a booking of {} waits for {}, at position {}. To cancel it: tenure cancel {}{}",
        terminal_safe_text(&*booking.owner),
        describe_target(booking),
        booking.claim.position,
        terminal_safe_text(&booking.claim.waiter.ticket),
        option.unwrap_or_default()
    );
}

/// Unlike the ticket, this also ends a booking that has begun meanwhile.
fn cancel_command(args: &AcquireArgs) -> String {
    let target = match &args.claim.labels {
        Some(labels) => format!("--labels {}", quote(labels)),
        None => join_with(args.claim.names.iter().map(quote), " "),
    };
    format!(
        "tenure cancel {target} --owner {}",
        quote(args.owner.as_deref().unwrap_or_default())
    )
}
