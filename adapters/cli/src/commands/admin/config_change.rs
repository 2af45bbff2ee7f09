//! Sends a change of the shared configuration, and prints its result.

use crate::args::holder_name::operator_name;
use crate::args::{ConfigEditArgs, ServiceArgs};
use crate::connect::http::{self, HttpRequest};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print;
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use serde_json::Value;
use tenure_core::base::value_parsers::may_be_secret;

/// Sends a change, and prints its number.
pub(super) async fn change_config_and_print(
    method: &'static str,
    path: &str,
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let form = split_settings(&edit.settings)?;
    print_config_change(&send_config_change(method, path, form, edit.expect, &edit.service).await?)
}

/// Splits arguments of the form `NAME=VALUE`.
pub(super) fn split_settings<'a>(settings: &'a [String]) -> Result<Vec<(&'a str, &'a str)>, Exit> {
    let pair = |setting: &'a String| {
        let is_secret = may_be_secret(setting);
        let escaped = terminal_safe_text(if is_secret { "…" } else { setting });
        let wrong = || Exit::usage(format!("{escaped}: expected NAME=VALUE"));
        setting.split_once('=').ok_or_else(wrong)
    };
    settings.iter().map(pair).collect()
}

/// Sends a change, with the name of the user who runs this command. Prints the server's warnings.
pub(super) async fn send_config_change(
    method: &'static str,
    path: &str,
    mut form: Vec<(&str, &str)>,
    expect: Option<u64>,
    service: &ServiceArgs,
) -> Result<Value, Exit> {
    let by = operator_name();
    form.push(("by", &by));
    let request = HttpRequest {
        method,
        form: &form,
        expect,
        ..HttpRequest::get(path)
    };
    let answer = http::send_request(service, &request).await?;
    for warning in array_or_empty(&answer["warnings"]) {
        eprintln!("tenure: warning: {}", safe_json_text(warning));
    }
    Ok(answer)
}

pub(super) fn print_config_change(changed: &Value) -> Result<(), Exit> {
    print::print_line(format_config_change(changed))
}

/// The number and the hash of a change.
pub(super) fn format_config_change(changed: &Value) -> String {
    let (change, hash) = (&changed["change"], str_or_empty(&changed["hash"]));
    format!("Change {change} is saved (hash {hash})")
}
