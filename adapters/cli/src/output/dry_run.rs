//! Prints what a request would result in.

use crate::output::blockers::{
    ClaimedLocks, describe_blockers, describe_kept_for, name_blocker, split_kept_for,
};
use crate::output::exit::Exit;
use crate::output::lock_fields::{blocker_to_json, format_lock_name};
use crate::output::lock_view;
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::{format_ordinal, join_with, utf8_lossy};
use serde_json::{Map, Value, json};
use tenure_client::{Client, Explained, codes};
use tenure_core::base::limits::BLOCKERS_SHOWN_MAX;

/// Prints the dry run of a request. If it would be refused, the command fails as if it had been.
/// `details` are further fields of the JSON.
pub(crate) async fn print_dry_run_result(
    client: &Client,
    explained: &Explained,
    claim: Option<&ClaimedLocks>,
    details: Map<String, Value>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (would, position, no, by) = match explained {
        Explained::Get(_) => ("get", None, None, &[][..]),
        Explained::Wait { position, by } => ("wait", Some(*position), None, &**by),
        Explained::Do { ends } => ("do", None, None, &**ends),
        Explained::Fail(no) => ("fail", None, Some(no), &*no.by),
    };
    let (holders, kept_for) = split_kept_for(by);
    if output == OutputFormat::Json {
        let mut json = json!({
            "would": would,
            "position": position,
            "code": no.and_then(|no| codes::by_number(no.code)).map(|code| code.name),
            "detail": no.map(|no| &no.text),
            "holders": holders.iter().map(blocker_to_json).collect::<Vec<_>>(),
        });
        if let Some(claim) = kept_for {
            json["kept_for"] = utf8_lossy(&claim.holder).into();
        }
        for (name, value) in details {
            json[name] = value;
        }
        print_line(json)?;
    }
    if let Some(no) = no {
        let holders = describe_blockers(client, by, claim).await;
        let message = format!("it would be refused: {}{holders}", no.text);
        return Err(Exit::refused(message));
    }
    if output == OutputFormat::Json {
        return Ok(());
    }
    print_line(match explained {
        Explained::Get(parts) => {
            let names = join_with(
                parts.iter().map(|part| format_lock_name(&part.key)),
                " and ",
            );
            format!("The claim would get {names} at once.")
        }
        Explained::Do { ends } if ends.is_empty() => {
            "The request would succeed, and no holder would lose a lock.".to_owned()
        }
        Explained::Do { ends } if ends.len() == 1 => {
            "The request would succeed, and end this grant:".to_owned()
        }
        Explained::Do { .. } => "The request would succeed, and end these grants:".to_owned(),
        Explained::Wait { position, .. } => {
            let ordinal = format_ordinal(*position);
            format!("The claim would wait, as the {ordinal} in the queue.")
        }
        Explained::Fail(no) => no.text.clone(),
    })?;
    for holder in holders {
        let name = name_blocker(client, holder).await;
        print_line(format!("  held by   {name}   fence {}", holder.fence))?;
    }
    print_lines(kept_for.map(|claim| format!("  {}", describe_kept_for(claim))))?;
    print_lines((by.len() >= BLOCKERS_SHOWN_MAX).then(|| lock_view::truncated_list_line(by.len())))
}
