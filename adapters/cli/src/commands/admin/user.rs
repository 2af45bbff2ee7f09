//! `user`: manages users, their API keys and their permissions.

use crate::args::{ServiceArgs, ServiceOutputArgs, parse_duration};
use crate::commands::admin::config::fetch_and_print_config;
use crate::commands::admin::config_change::{
    format_config_change, print_config_change, send_config_change,
};
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::print;
use crate::output::response_reader::{Document, read_body};
use clap::{Args, Subcommand};
use single_key::parse_key_id;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_client::codes;
use tenure_core::config::{TrustRuleId, Verb};
use tenure_server::bodies::{MarkBody, NewKeyBody, UserBody, UsersBody};
use tenure_server::console::shell_quote;

pub(crate) use explain_rights::explain;
pub(crate) use whoami::whoami;

mod explain_rights;
mod permission_table;
mod removal;
mod single_key;
pub(super) mod trust;
mod whoami;

/// The subcommands of `user`.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
Permissions:
  read LOCKS    see these locks
  lock LOCKS    also take them
  force LOCKS   see them, and take them from their holders
  backup        save backups, and nothing else
  admin         everything, in all zones
LOCKS is a name, or a prefix followed by `*`. A permission applies in the zone of --zone; '*' means all zones.

Examples:
  tenure user add ci --allow 'lock deploy/*' --allow 'read *'
  tenure user allow ci 'lock deploy/*' --max-locks 100   # repeat a permission to change its limits")]
pub(crate) enum UserCommand {
    /// List the users, their permissions and trust rules, and when their API keys expire and were last used.
    Ls(ServiceOutputArgs),
    /// Add a user, and print the API key. The key is shown only once.
    Add {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        /// Permission for the user, such as 'lock deploy/*'. May be repeated.
        #[arg(long, value_name = "PERMISSION")]
        allow: Vec<String>,
        /// Give the user all permissions.
        #[arg(long, conflicts_with = "allow")]
        admin: bool,
        #[command(flatten)]
        key: NewApiKeyArgs,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Create another API key for a user, and print it.
    Key {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        #[command(flatten)]
        key: NewApiKeyArgs,
        /// Invalidate the user's other API keys at once. Use it when a key has leaked.
        #[arg(long)]
        only: bool,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Extend one API key or certificate, even if it has expired.
    ExtendKey {
        /// ID of the key, as `tenure user ls` shows it.
        #[arg(value_parser = parse_key_id)]
        id: String,
        /// How long the key is valid after this command.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "365d")]
        ttl: Duration,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Invalidate one API key or certificate, at once and for good.
    RmKey {
        /// ID of the key, as `tenure user ls` shows it.
        #[arg(value_parser = parse_key_id)]
        id: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Let jobs or people sign in as a user with an OpenID Connect token.
    Trust(trust::TrustArgs),
    /// Remove a trust rule, and end its sign-ins at once.
    Untrust {
        /// ID of the rule, as `tenure user ls` shows it.
        #[arg(value_parser = trust::parse_rule_id)]
        id: TrustRuleId,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// End the keys and waiting claims of one person or job, and list the locks that it still holds.
    SignOut {
        /// Name as views show it, such as testers+ann@example.com.
        #[arg(value_name = "USER+NAME")]
        name: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Remove a user with all API keys, trust rules and permissions, and list the locks that the user still holds.
    Rm {
        /// Name of the user.
        #[arg(value_name = "USER")]
        name: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
    /// Give a user a permission.
    Allow {
        #[command(flatten)]
        given: RightArgs,
        /// Maximum number of locks that the user may hold or wait for in each zone, or `none`.
        #[arg(long, value_name = "N")]
        max_locks: Option<String>,
        /// Maximum number of changes that the user may request per second at each server, or `none`.
        #[arg(long, value_name = "N")]
        rate: Option<String>,
    },
    /// Remove a permission from a user.
    Disallow(RightArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NewApiKeyArgs {
    /// Lifetime of the API key. Default: a year.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    ttl: Option<Duration>,
    /// Instead of an API key, write a client certificate to this new file, for `curl --cert FILE --cacert FILE`. If the servers have their own tls.crt, give its CA to --cacert.
    #[arg(long, value_name = "FILE")]
    cert: Option<PathBuf>,
}

/// A right of a user.
#[derive(Debug, Args)]
pub(crate) struct RightArgs {
    /// Name of the user. 'web*' means all users whose names start with web; 'dfs+*' means dfs and each user on whose behalf it acts.
    #[arg(value_name = "USER")]
    name: String,
    /// Permission, such as 'lock deploy/*'.
    #[arg(value_name = "PERMISSION")]
    right: String,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn run(verb: &UserCommand) -> Result<(), Exit> {
    match verb {
        UserCommand::Ls(view) => {
            fetch_and_print_config(view, "/v1/users", permission_table::print_users).await
        }
        UserCommand::Add {
            name,
            allow,
            admin,
            key,
            service,
        } => {
            let zone = zone_of_rights(allow, service).await;
            let mut allow = admin
                .then_some("admin")
                .into_iter()
                .chain(allow.iter().map(String::as_str));
            for right in allow.clone() {
                warn_if_zone_is_ignored(right, service);
            }
            let mut form = vec![("user", name.as_str())];
            form.extend(
                allow
                    .next()
                    .into_iter()
                    .flat_map(|right| right_form_fields(right, &zone)),
            );
            issue_and_print_api_key("/v1/users", form, key, service).await?;
            allow_extra_rights(name, allow, &zone, service).await
        }
        UserCommand::Key {
            name,
            key,
            only,
            service,
        } => {
            let form = only.then_some(("only", "true"));
            let route = Route::user(name).verb("key");
            issue_and_print_api_key(route, form.into_iter().collect(), key, service).await
        }
        UserCommand::ExtendKey { id, ttl, service } => single_key::extend(id, *ttl, service).await,
        UserCommand::RmKey { id, service } => single_key::remove(id, service).await,
        UserCommand::Trust(args) => trust::add(args).await,
        UserCommand::Untrust { id, service } => removal::remove_trust_rule(*id, service).await,
        UserCommand::SignOut { name, service } => removal::sign_out(name, service).await,
        UserCommand::Rm { name, service } => removal::remove_user(name, service).await,
        UserCommand::Allow {
            given,
            max_locks,
            rate,
        } => {
            let limits = [("max_locks", max_locks), ("rate", rate)];
            warn_if_zone_is_ignored(&given.right, &given.service);
            change_right(given, "allow", &limits).await?;
            warn_if_unknown_user(given).await;
            Ok(())
        }
        UserCommand::Disallow(given) => {
            warn_if_zone_is_ignored(&given.right, &given.service);
            change_right(given, "disallow", &[]).await
        }
    }
}

/// Some rights apply to all zones.
pub(crate) fn is_right_in_zone(right: &str) -> bool {
    !Verb::named(right).is_some_and(Verb::is_cluster_wide)
}

/// An operator who names a zone may expect it to restrict the permission. This is no error, because
/// released versions accept it.
fn warn_if_zone_is_ignored(right: &str, service: &ServiceArgs) {
    if let Some(zone) = service.given_zone()
        && zone != "*"
        && !is_right_in_zone(right)
    {
        eprintln!(
            "tenure: warning: the permission {} applies to all zones, not only to {}. For one zone, give 'read *', 'lock *' or 'force *' instead",
            terminal_safe_text(right),
            terminal_safe_text(zone)
        );
    }
}

/// The zone of these rights. Empty if they need none.
async fn zone_of_rights(rights: &[String], service: &ServiceArgs) -> String {
    match rights.iter().any(|right| is_right_in_zone(right)) {
        true => service.settled_zone().await,
        false => String::new(),
    }
}

/// The fields for a right and its zone.
fn right_form_fields<'a>(right: &'a str, zone: &'a str) -> Vec<(&'static str, &'a str)> {
    let zone = is_right_in_zone(right).then_some(("zone", zone));
    [("right", right)].into_iter().chain(zone).collect()
}

async fn change_right(
    of: &RightArgs,
    verb: &str,
    limits: &[(&str, &Option<String>)],
) -> Result<(), Exit> {
    let route = Route::user(&of.name).verb(verb);
    let zone = zone_of_rights(std::slice::from_ref(&of.right), &of.service).await;
    let mut form = right_form_fields(&of.right, &zone);
    for (name, limit) in limits {
        form.extend(limit.as_deref().map(|limit| (*name, limit)));
    }
    let changed = send_config_change("POST", route, form, None, &of.service).await;
    let changed = changed.map_err(|mut exit| {
        let is_missing = verb == "disallow" && exit.is(codes::CONFIG_UNFIT);
        if is_missing && !["", "default"].contains(&zone.as_str()) {
            let zone = terminal_safe_text(&zone);
            exit.message +=
                &format!("; it was sought in the zone {zone}: name another with --zone");
        }
        exit
    })?;
    let change = format_config_change(&changed);
    let name = terminal_safe_text(&of.name);
    let right = terminal_safe_text(&of.right);
    print::print_line(format!("{change}   {verb}ed for {name}: {right}"))
}

/// Gives a new user further permissions. The request that adds a user carries only one.
async fn allow_extra_rights(
    name: &str,
    rights: impl Iterator<Item = &str>,
    zone: &str,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let route = Route::user(name).verb("allow");
    for right in rights {
        if let Err(mut exit) = send_config_change(
            "POST",
            route.clone(),
            right_form_fields(right, zone),
            None,
            service,
        )
        .await
        {
            exit.message = format!(
                "user {name} was added, but without '{}' and the permissions after it; add them with `tenure user allow`: {exit}",
                terminal_safe_text(right)
            );
            return Err(exit);
        }
    }
    Ok(())
}

/// Warns of a permission for a user without an API key or trust rule, whose name may be mistyped. Patterns and
/// the users of outside certificates need no key.
async fn warn_if_unknown_user(of: &RightArgs) {
    let name = of.name.split('+').next().unwrap_or_default();
    if name.ends_with('*') || name.starts_with("cert:") {
        return;
    }
    let has_key = |user: &UserBody| {
        user.user == name && !(user.api_keys.is_empty() && user.trust_rules.is_empty())
    };
    if let Ok(UsersBody { users, .. }) = http::get(&of.service, "/v1/users").await
        && !users.iter().any(has_key)
    {
        eprintln!(
            "tenure: warning: there is no user {name}. Add it with `tenure user add {}`, or undo a typing error with `tenure user rm {}`",
            shell_quote::quote(name),
            shell_quote::quote(&of.name)
        );
    }
}

async fn issue_and_print_api_key(
    route: impl Into<Route>,
    mut form: Vec<(&str, &str)>,
    key: &NewApiKeyArgs,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let ttl = key.ttl.map(|ttl| format!("{}ms", ttl.as_millis()));
    form.extend(ttl.as_deref().map(|ttl| ("ttl", ttl)));
    form.extend(key.cert.is_some().then_some(("certificate", "true")));
    let added = send_config_change("POST", route, form, None, service);
    let added = match &key.cert {
        Some(file) => save_certificate(file, added).await?,
        None => added.await?,
    };
    let issued: NewKeyBody = read_body(&added.json)?;
    if issued.old {
        eprintln!(
            "tenure: some servers still sign with the old token key, so this API key stops working when that key is dropped. \
             Create another one when `tenure doctor` asks for new API keys"
        );
    }
    match key.cert {
        Some(_) => print_config_change(&added),
        None => print::print_line(issued.api_key.unwrap_or_default()),
    }
}

/// Writes the certificate of an answer to a new file that only its owner can read. The file exists
/// before the request is sent, so that a wrong path replaces no API key.
async fn save_certificate(
    path: &Path,
    added: impl Future<Output = Result<Document<MarkBody>, Exit>>,
) -> Result<Document<MarkBody>, Exit> {
    let system = Exit::with_subject(Code::System, path.display());
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(path);
    let mut file = file.map_err(&system)?;
    let saved = added.await.and_then(|added| {
        let NewKeyBody { certificate, .. } = read_body(&added.json)?;
        let written = file.write_all(certificate.unwrap_or_default().as_bytes());
        written.and_then(|()| file.sync_all()).map_err(&system)?;
        Ok(added)
    });
    saved.inspect_err(|_| drop(fs::remove_file(path)))
}
