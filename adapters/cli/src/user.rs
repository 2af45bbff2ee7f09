//! `user`: manages users, their API keys and their rights.

use crate::args::{Service, ViewArgs, duration};
use crate::config::{ask, print_change, read, text};
use crate::exit::{Code, Exit};
use crate::print::{self, age, joined, list, word};
use crate::table::TablePrinter;
use crate::web::escaped;
use clap::{Args, Subcommand};
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use explain::explain;

mod explain;

/// The subcommands of `user`.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
Example, a CI job that may lock deploy/* and nothing else:
  tenure user add ci --allow 'lock deploy/*'
Rights: 'read LOCKS', 'lock LOCKS', 'force LOCKS' or admin. They count in the zone of --zone; '*' means all zones.
Example, at most 100 locks that the user holds or waits for. To change the limit, allow the right again:
  tenure user allow ci 'lock deploy/*' --max-locks 100")]
pub(crate) enum UserCommand {
    /// List the users and their rights.
    Ls(ViewArgs),
    /// Add a user, and print the API key. It cannot be shown again.
    Add {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        /// First right of the user, such as 'lock deploy/*'.
        #[arg(long, value_name = "RIGHT")]
        allow: Option<String>,
        /// Give the user all rights.
        #[arg(long, conflicts_with = "allow")]
        admin: bool,
        #[command(flatten)]
        key: NewKeyArgs,
        #[command(flatten)]
        service: Service,
    },
    /// Create another API key for a user, and print it.
    Key {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        #[command(flatten)]
        key: NewKeyArgs,
        /// Invalidate the user's other API keys at once.
        #[arg(long)]
        only: bool,
        #[command(flatten)]
        service: Service,
    },
    /// Remove a user with all API keys and rights.
    Rm {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        #[command(flatten)]
        service: Service,
    },
    /// Give a user a right.
    Allow {
        #[command(flatten)]
        given: RightArgs,
        /// The most locks that the user can hold and wait for, in each zone; or `none`.
        #[arg(long, value_name = "N")]
        max_locks: Option<String>,
        /// The most changes that the user can start per second, at each server; or `none`.
        #[arg(long, value_name = "N")]
        rate: Option<String>,
    },
    /// Remove a right from a user. To remove only a limit, allow the right again with the limit `none`.
    Disallow(RightArgs),
}

/// The options of a new API key.
#[derive(Debug, Args)]
pub(crate) struct NewKeyArgs {
    /// Lifetime of the API key. Default: a year.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    /// Write a client certificate that counts as the API key to this new file, for `curl --cert FILE --cacert FILE`. If the servers have a tls.crt, --cacert names its authority instead.
    #[arg(long, value_name = "FILE")]
    cert: Option<PathBuf>,
}

/// A right of a user.
#[derive(Debug, Args)]
pub(crate) struct RightArgs {
    /// Name of the user, or a prefix and `*` for all users whose names begin so. `dfs+*` means dfs, and each user on whose behalf it acts.
    #[arg(value_name = "USER")]
    name: String,
    /// Right, such as 'lock deploy/*'.
    #[arg(value_name = "RIGHT")]
    right: String,
    #[command(flatten)]
    service: Service,
}

pub(crate) async fn user(verb: &UserCommand) -> Result<(), Exit> {
    match verb {
        UserCommand::Ls(view) => read(view, "/v1/users", show).await,
        UserCommand::Add {
            name,
            allow,
            admin,
            key,
            service,
        } => {
            let allow = admin.then_some("admin").or(allow.as_deref());
            let mut form = vec![("user", name.as_str())];
            form.extend(allow.into_iter().flat_map(|right| given(right, service)));
            new_key("/v1/users", form, key, service).await
        }
        UserCommand::Key {
            name,
            key,
            only,
            service,
        } => {
            let form = only.then_some(("only", "true"));
            let path = format!("{}:key", address(name));
            new_key(&path, form.into_iter().collect(), key, service).await
        }
        UserCommand::Rm { name, service } => {
            print_change(&ask("DELETE", &address(name), Vec::new(), None, service).await?)
        }
        UserCommand::Allow {
            given,
            max_locks,
            rate,
        } => {
            let limits = [("max_locks", max_locks), ("rate", rate)];
            change(given, "allow", &limits).await
        }
        UserCommand::Disallow(given) => change(given, "disallow", &[]).await,
    }
}

fn address(name: &str) -> String {
    format!("/v1/users/{}", escaped(name))
}

/// The fields for a right and its zone. The right of an admin applies to all zones.
fn given<'a>(right: &'a str, service: &'a Service) -> Vec<(&'static str, &'a str)> {
    let zone = (right != "admin").then_some(("zone", service.zone.as_str()));
    [("right", right)].into_iter().chain(zone).collect()
}

async fn change(
    of: &RightArgs,
    verb: &str,
    limits: &[(&str, &Option<String>)],
) -> Result<(), Exit> {
    let path = format!("{}:{verb}", address(&of.name));
    let mut form = given(&of.right, &of.service);
    for (name, limit) in limits {
        form.extend(limit.as_deref().map(|limit| (*name, limit)));
    }
    print_change(&ask("POST", &path, form, None, &of.service).await?)
}

async fn new_key(
    path: &str,
    mut form: Vec<(&str, &str)>,
    key: &NewKeyArgs,
    service: &Service,
) -> Result<(), Exit> {
    let ttl = key.ttl.map(|ttl| format!("{}ms", ttl.as_millis()));
    form.extend(ttl.as_deref().map(|ttl| ("ttl", ttl)));
    form.extend(key.cert.is_some().then_some(("certificate", "true")));
    let added = ask("POST", path, form, None, service);
    let added = match &key.cert {
        Some(file) => save_certificate(file, added).await?,
        None => added.await?,
    };
    if added["old"] == true {
        eprintln!(
            "tenure: this API key ends with the old token key, because some servers do not sign with the new one. \
             See `tenure doctor`, and make another key then"
        );
    }
    match key.cert {
        Some(_) => print_change(&added),
        None => print::line(text(&added["api_key"])),
    }
}

/// Writes the certificate of an answer to a new file that only its owner can read. The file exists
/// before the request is sent, so that a wrong path replaces no API key.
async fn save_certificate(
    path: &Path,
    added: impl Future<Output = Result<Value, Exit>>,
) -> Result<Value, Exit> {
    let system = Exit::about(Code::System, path.display());
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(path);
    let mut file = file.map_err(&system)?;
    let saved = added.await.and_then(|added| {
        let written = file.write_all(text(&added["certificate"]).as_bytes());
        written.and_then(|()| file.sync_all()).map_err(&system)?;
        Ok(added)
    });
    saved.inspect_err(|_| drop(fs::remove_file(path)))
}

fn show(users: &Value) -> Result<(), Exit> {
    if users["rights"] != "on" {
        let rights = word(&users["rights"]);
        print::line(format!(
            "rights {rights}: users may do everything, except what needs an admin or --root"
        ))?;
    }
    let rows = list(&users["users"]).iter().map(|user| {
        let rights = joined(list(&user["rights"]).iter().map(right), ", ");
        let keys = joined(list(&user["api_keys"]).iter().map(api_key), ", ");
        [word(&user["user"]), rights, keys]
    });
    TablePrinter::new(["USER", "RIGHTS", "KEYS END IN"]).page(rows)
}

fn api_key(key: &Value) -> String {
    let old = if key["old"] == true { " (old)" } else { "" };
    format!("{}{old}", age(key["remaining_ms"].as_u64()))
}

fn right(right: &Value) -> String {
    let [verb, locks, zone] = ["verb", "locks", "zone"].map(|name| word(&right[name]));
    let named = match (verb.as_str(), zone.as_str()) {
        ("admin", _) => verb,
        (_, "default") => format!("{verb} {locks}"),
        (_, "*") => format!("{verb} {locks} in all zones"),
        _ => format!("{verb} {locks} in {zone}"),
    };
    let limits = [("max_locks", " locks"), ("rate", "/s")].into_iter();
    let limits = limits.filter_map(|(name, unit)| Some(format!("{}{unit}", right[name].as_u64()?)));
    match joined(limits, ", ").as_str() {
        "" => named,
        limits => format!("{named} (at most {limits})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_right_is_shown_with_its_limits() {
        let mut shown = json!({"verb": "lock", "locks": "deploy/*", "zone": "default"});
        assert_eq!(right(&shown), "lock deploy/*");
        shown["rate"] = 20.into();
        assert_eq!(right(&shown), "lock deploy/* (at most 20/s)");
        shown["max_locks"] = 100.into();
        assert_eq!(right(&shown), "lock deploy/* (at most 100 locks, 20/s)");
    }
}
