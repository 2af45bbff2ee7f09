//! `release`: releases a lock, or transfers it to a waiting claim.

use crate::args::ReleaseArgs;
use crate::commands::claim::explain::print_dry_run;
use crate::commands::claim::grant_proof::{GrantRequest, describe_not_owned, send_with_proof};
use crate::connect::lock_loss_reason;
use crate::output::client_errors::{error_with_holders, token_request_error};
use crate::output::duration::to_millis;
use crate::output::exit::{Code, Exit};
use crate::output::print::{self, OutputFormat};
use tenure_client::{Client, ClientRequest, Proof, TicketId};

pub(crate) async fn release(release: &ReleaseArgs) -> Result<(), Exit> {
    let send = async |client: &Client, proof| send_release(release, client, proof).await;
    let sent = send_with_proof(&release.grant, &release.service, send).await?;
    let GrantRequest::NotOwned { other_holder } = sent else {
        return Ok(());
    };
    // This succeeds, so that a machine can release at each start.
    if let Some(holder) = &other_holder {
        eprintln!(
            "tenure: warning: {}",
            describe_not_owned(&release.grant, Some(holder))
        );
    }
    print::print_line("Nothing to release.")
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
        handed.map_err(|error| token_request_error(&error, error_with_holders))?;
        return print::print_line("Transferred.");
    }
    let key = proof.key.clone();
    let fence = proof.fence;
    let had_ended = match release.at_least {
        Some(time) => client.release_at_least(proof, time).await?,
        None => client.release(proof).await?,
    };
    if !had_ended {
        return print::print_line("Released.");
    }
    match lock_loss_reason::find_loss_reason(client, key, fence).await {
        None => print::print_line("The lock had already ended."),
        Some(how) => {
            let message = format!("the lock was lost before it was released: {how}");
            Err(Exit::new(Code::Lost, message))
        }
    }
}
