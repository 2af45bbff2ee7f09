//! Sends a change of the shared configuration, and prints its result.

use crate::args::holder_name::operator_name;
use crate::args::{ConfigEditArgs, ServiceArgs};
use crate::connect::http;
use crate::connect::request::Request;
use crate::connect::route::Route;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print;
use crate::output::response_reader::{Document, read_body};
use serde::Deserialize;
use serde_json::Value;
use tenure_core::base::value_parsers::may_be_secret;
use tenure_server::bodies::MarkBody;

/// Sends a change, and prints its number.
pub(super) async fn change_config_and_print(
    method: &'static str,
    route: impl Into<Route>,
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let form = split_settings(&edit.settings)?;
    let changed = send_config_change(method, route, form, edit.expect, &edit.service).await?;
    print_config_change(&changed)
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
    route: impl Into<Route>,
    mut form: Vec<(&str, &str)>,
    expect: Option<u64>,
    service: &ServiceArgs,
) -> Result<Document<MarkBody>, Exit> {
    let by = operator_name();
    form.push(("by", &by));
    let request = Request::change(method, route, &form, expect);
    let answer: Document<MarkBody> = http::send(service, &request).await?;
    for warning in read_warnings(&answer.json)? {
        eprintln!("tenure: warning: {warning}");
    }
    Ok(answer)
}

/// The warnings that a server may add to the answer of any change, safe to print.
pub(super) fn read_warnings(answer: &Value) -> Result<Vec<String>, Exit> {
    #[derive(Deserialize)]
    struct Warned {
        #[serde(default)]
        warnings: Vec<String>,
    }
    let Warned { warnings } = read_body(answer)?;
    Ok(warnings.iter().map(terminal_safe_text).collect())
}

pub(super) fn print_config_change(changed: &Document<MarkBody>) -> Result<(), Exit> {
    print::print_line(format_config_change(changed))
}

/// The number and the hash of a change.
pub(super) fn format_config_change(changed: &MarkBody) -> String {
    format!("Change {} is saved (hash {})", changed.change, changed.hash)
}
