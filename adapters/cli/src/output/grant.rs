//! Prints a grant after it was acquired, renewed or converted.

use crate::output::duration::{format_duration, format_duration_rounded_up, to_millis};
use crate::output::exit::Exit;
use crate::output::lock_fields::{add_mode_to_json, format_lock_name, format_mode};
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::utf8_lossy;
use serde_json::{Value, json};
use std::io::IsTerminal as _;
use tenure_client::{Fence, Grant, Key, LockSet, Part, Renewal};
use tenure_core::base::token::TokenText;

/// Prints a grant with its token. In a pipe, standard output gets only the token, and standard
/// error the rest.
pub(crate) fn print_grant(
    grant: &Grant,
    token: &TokenText,
    output: OutputFormat,
) -> Result<(), Exit> {
    let fence = grant.fence;
    let ttl = grant.remaining_ms;
    let name = grant.key();
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "token": token.to_string(),
            "fence": fence.get(),
            "ttl_ms": ttl,
            "holder": utf8_lossy(&grant.holder),
            "all": lock_set_to_json(&grant.parts),
        }));
    }
    let mode = format_mode(grant.parts.first().mode);
    let ends = ttl.map_or_else(String::new, |ttl| {
        format!("   for {}", format_duration(ttl))
    });
    let first = format!("{}   {mode}   fence {fence}{ends}", format_lock_name(name));
    let lines = std::iter::once(first).chain(other_lock_names(&grant.parts));
    if std::io::stdout().is_terminal() {
        return print_lines(lines.chain([format!("  token   {token}")]));
    }
    // This allows `T=$(tenure acquire …)`.
    lines.for_each(|text| eprintln!("{text}"));
    print_line(token)
}

/// The locks of a claim besides the first one, which names it.
fn other_lock_names(parts: &LockSet) -> impl Iterator<Item = String> {
    let others = parts.iter().skip(1);
    others.map(|part| {
        format!(
            "  and     {}   {}",
            format_lock_name(&part.key),
            format_mode(part.mode)
        )
    })
}

fn lock_set_to_json(parts: &LockSet) -> Vec<Value> {
    let part = |part: &Part| add_mode_to_json(json!({ "lock": part.key.to_string() }), part.mode);
    parts.iter().map(part).collect()
}

/// Prints a renewed lease.
pub(crate) fn print_renewal(
    name: &Key,
    renewal: &Renewal,
    output: OutputFormat,
) -> Result<(), Exit> {
    let renewed = renewal.renewed;
    let remaining_ms = renewal.remaining.map(to_millis);
    let ttl_ms = to_millis(renewed.ttl);
    let revoked_ms = renewed.revoked.map(to_millis);
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "ttl_ms": ttl_ms,
            "revoked_ms": revoked_ms,
            "renewal": renewal.number,
            "remaining_ms": remaining_ms,
        }));
    }
    print_line(format!(
        "{}   for {}",
        format_lock_name(name),
        format_duration(ttl_ms)
    ))?;
    if let Some(left) = remaining_ms.map(format_duration) {
        print_line(format!(
            "  it still expires in {left}, as promised before; to end it earlier, add --shorten"
        ))?;
    }
    let revoked = |left| format!("  revoked: it ends in {left}, and renewals do not extend it");
    print_lines(revoked_ms.map(format_duration_rounded_up).map(revoked))
}

/// Prints a grant after its modes were changed.
pub(crate) fn print_conversion(
    parts: &LockSet,
    fence: Fence,
    output: OutputFormat,
) -> Result<(), Exit> {
    let first = parts.first();
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": first.key.to_string(),
            "fence": fence.get(),
            "all": lock_set_to_json(parts),
        }));
    }
    let mode = format_mode(first.mode);
    print_line(format!(
        "{}   {mode}   fence {fence}",
        format_lock_name(&first.key)
    ))?;
    print_lines(other_lock_names(parts))
}
