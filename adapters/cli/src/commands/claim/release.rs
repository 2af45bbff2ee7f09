//! `release`: releases a lock, or transfers it to a waiting claim.

use crate::args::ReleaseArgs;
use crate::commands::claim::booking::mention_waiting_bookings;
use crate::commands::claim::explain::print_dry_run;
use crate::commands::claim::grant_proof::{GrantRequest, describe_not_owned, send_with_proof};
use crate::connect::lock_loss_reason;
use crate::connect::native_client::connect_client;
use crate::output::client_errors::token_request_result;
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_lock_name;
use crate::output::print::{self, OutputFormat};
use crate::output::text::join_with;
use tenure_client::{Client, ClientRequest, EventQuery, Key, Proof, Scope, TicketId, Verify};
use tenure_server::console::shell_quote;

pub(crate) async fn release(release: &ReleaseArgs) -> Result<(), Exit> {
    let result = release_grant(release).await;
    let has_reached_service = result
        .as_ref()
        .err()
        .is_none_or(|exit| exit.code == Code::Lost);
    if let Some(owner) = release.grant.owner.as_ref().filter(|_| has_reached_service) {
        mention_waiting_bookings(&release.service, owner).await;
    }
    result
}

async fn release_grant(release: &ReleaseArgs) -> Result<(), Exit> {
    let send = async |client: &Client, proof| send_release(release, client, proof).await;
    let sent = send_with_proof(&release.grant, &release.service, send).await?;
    let GrantRequest::NotOwned { other_holder } = sent else {
        return Ok(());
    };
    let reason = describe_not_owned(&release.grant, other_holder.as_deref());
    if release.strict {
        return Err(Exit::new(Code::Lost, reason));
    }
    // This succeeds, so that a machine can release at each start.
    let client = connect_client(&release.service)?;
    let closure = describe_closure(&client, &release.grant.name).await;
    if other_holder.is_some() || closure.is_some() {
        warn_of_idle_release(&reason, closure);
    } else if !has_recent_events(&client, &release.grant.name).await {
        let advice = "The lock was not used lately: check its name";
        warn_of_idle_release(&reason, Some(advice.to_owned()));
    }
    print::print_line("Nothing to release.")
}

/// Tells a repeated release from one with a misspelled name.
async fn has_recent_events(client: &Client, name: &Key) -> bool {
    let query = EventQuery {
        of: Scope::Lock(name.clone()),
        after: None,
        limit: 1,
    };
    let seen = client.history(query).await;
    seen.is_ok_and(|seen| !seen.value.transitions.is_empty())
}

fn warn_of_idle_release(reason: &str, closure: Option<String>) {
    let closure = closure.map_or_else(String::new, |text| format!(". {text}"));
    eprintln!("tenure: warning: nothing was released, because {reason}{closure}");
}

/// For how long a grant that has ended keeps the lock closed, and how to open it.
async fn describe_closure(client: &Client, name: &Key) -> Option<String> {
    let seen = client.inspect(name.clone()).await.ok()?;
    let ended = seen.value.delays.first()?;
    Some(format!(
        "The lock stays closed for another {}, by a lock delay, which cannot be ended, or by a minimum time. To end a minimum time: tenure force-unlock {} --fence {} --reason retry",
        format_duration_rounded_up(ended.delay_ms?),
        shell_quote::quote(name),
        ended.fence
    ))
}

async fn send_release(release: &ReleaseArgs, client: &Client, proof: Proof) -> Result<(), Exit> {
    let to = release.to.map(TicketId::new);
    if release.trial.explain {
        let request = match (to, release.at_least.map(to_millis)) {
            (Some(to), _) => ClientRequest::Transfer { proof, to },
            (None, Some(at_least_ms)) => ClientRequest::ReleaseAtLeast { proof, at_least_ms },
            (None, None) => ClientRequest::release(proof),
        };
        return print_dry_run(client, request, OutputFormat::Table).await;
    }
    if let Some(to) = to {
        let handed = client.transfer(proof, to).await;
        token_request_result(client, handed).await?;
        return print::print_line("Transferred.");
    }
    let key = proof.key.clone();
    let fence = proof.fence;
    // A person who has booked several locks may mean to return only one.
    if release.grant.owner.is_some()
        && let Ok(Some(lock)) = client.find_holder(fence).await
        && let Some(held) = lock
            .holders
            .first()
            .filter(|holder| !holder.others.is_empty())
    {
        let names = std::iter::once(&lock.key)
            .chain(&held.others)
            .map(format_lock_name);
        eprintln!(
            "tenure: releasing {}, which were taken together",
            join_with(names, ", ")
        );
    }
    let had_ended = match release.at_least {
        Some(time) => {
            let held = match client.verify(Verify::fence(key.clone(), fence)).await {
                Err(error) if error.is_no_service() => return Err(error.into()),
                seen => seen.ok().and_then(|seen| seen.value.held),
            };
            let had_ended = client.release_at_least(proof, time).await?;
            if let Some(warning) = held.and_then(|holder| holder.min_hold_warning(to_millis(time)))
            {
                eprintln!("tenure: warning: {warning}");
            }
            had_ended
        }
        None => client.release(proof).await?,
    };
    if !had_ended {
        return print::print_line("Released.");
    }
    match lock_loss_reason::find_loss_reason(client, key.clone(), fence).await {
        None => {
            let closure = describe_closure(client, &key).await;
            warn_of_idle_release("the grant had already ended", closure);
            print::print_line("The lock had already ended.")
        }
        Some(how) => {
            let message = format!("the lock was lost before it was released: {how}");
            Err(Exit::new(Code::Lost, message))
        }
    }
}
