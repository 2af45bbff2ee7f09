//! `write`: writes a value, labels or taints on a lock.

use crate::args::{DryRunArgs, ServiceArgs, parse_lock_name, parse_number, tags_parser};
use crate::commands::claim::explain::print_dry_run;
use crate::commands::tainted_prefixes;
use crate::connect::native_client::connect_client;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::{format_lock_name, format_prefix};
use crate::output::print::{OutputFormat, print_line};
use clap::Args;
use tenure_client::{Client, ClientRequest, Key, LockView, Tags, Version};
use tenure_server::console::shell_quote;

/// The arguments of `write`.
#[derive(Debug, Args)]
#[group(id = "what", args = ["value", "labels", "taints"], required = true, multiple = true)]
pub(crate) struct WriteArgs {
    /// Name of the lock; it need not be held. With --taints, 'deploy/*' stands for all paths that begin with deploy/.
    #[arg(value_name = "NAME", value_parser = parse_target)]
    name: WriteTarget,
    /// Text for other clients; '' removes it.
    #[arg(long, value_name = "TEXT")]
    value: Option<String>,
    /// Labels for searches (`tenure ls --labels`), such as kind=gpu; '' removes them.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "labels")]
    labels: Option<Tags>,
    /// Taints that a claim must tolerate, such as broken=disk; '' removes them.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "taints")]
    taints: Option<Tags>,
    /// Write only if the lock's data has this version, from `tenure show -o json`. 0 means that it has no data.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    if_version: Option<u64>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

/// The name that is written on.
#[derive(Clone, Debug)]
pub(crate) struct WriteTarget {
    pub(crate) lock: Key,
    /// What stands before a final `*` outside of quotes.
    pub(crate) prefix: Option<String>,
    /// Whether that has another `*` outside of quotes, as in a pattern of the shell.
    has_inner_star: bool,
}

fn parse_target(text: &str) -> Result<WriteTarget, String> {
    let prefix = text.strip_suffix('*');
    if let Some(quoted) = prefix.filter(|_| text.starts_with('"')) {
        let path = parse_lock_name(quoted)?.path().unwrap_or_default();
        return Ok(WriteTarget {
            lock: Key::from_path(&format!("{path}*")).map_err(|error| error.to_string())?,
            prefix: Some(path),
            has_inner_star: false,
        });
    }
    Ok(WriteTarget {
        lock: parse_lock_name(text)?,
        prefix: prefix.map(str::to_owned),
        has_inner_star: prefix.is_some_and(|it| it.contains('*')),
    })
}

async fn taint_prefix(write: &WriteArgs, prefix: &str, taints: &Tags) -> Result<(), Exit> {
    let pattern = format_prefix(prefix);
    if write.value.is_some() || write.labels.is_some() || write.if_version.is_some() {
        let quoted = write.name.lock.in_quotes();
        return Err(Exit::usage(format!(
            "{pattern} is a prefix, which has only taints; for the one lock of this name, write '{quoted}'"
        )));
    }
    if write.name.has_inner_star {
        let message =
            "a prefix has one `*`, at its end; put a beginning with another one in double quotes";
        return Err(Exit::usage(message));
    }
    let client = connect_client(&write.service)?;
    if write.trial.explain {
        let request = ClientRequest::TaintPrefix {
            prefix: Key::for_path_prefix(prefix).map_err(Exit::usage)?,
            taints: taints.clone(),
        };
        return print_dry_run(&client, request, OutputFormat::Table).await;
    }
    let before = tainted_prefixes::find_overlapping(&client, prefix, false).await?;
    client.taint_prefix(prefix, taints.clone()).await?;
    if taints.is_empty() {
        warn_of_tainted_namesake(&client, &write.name.lock).await;
    }
    print_line(describe_prefix_change(prefix, taints, &before).join("\n"))
}

/// Warns if the one lock whose name ends with `*` has taints, which a write on the prefix leaves.
async fn warn_of_tainted_namesake(client: &Client, lock: &Key) {
    let seen = client.inspect(lock.clone()).await.ok();
    let card = seen.and_then(|seen| seen.value.card);
    if let Some(card) = card.filter(|it| !it.taints.is_empty()) {
        let name = lock.in_quotes();
        eprintln!(
            "tenure: warning: the one lock named {name} stays tainted with {}; to remove that: tenure write {} --taints ''",
            terminal_safe_text(card.taints.to_string()),
            shell_quote::quote(&name)
        );
    }
}

/// What a write of the taints of a prefix has changed, and which overlapping prefixes stay tainted.
fn describe_prefix_change(prefix: &str, taints: &Tags, before: &[LockView]) -> Vec<String> {
    let shown = |tags: &Tags| terminal_safe_text(tags.to_string());
    let pattern = format_prefix(prefix);
    let mut lines = Vec::new();
    let mut had_taints = false;
    for view in before {
        let old = view.card.as_ref().map(|it| &it.taints);
        let Some(old) = old.filter(|it| !it.is_empty()) else {
            continue;
        };
        if view.key.path_prefix().as_deref() == Some(prefix) {
            had_taints = true;
            if !taints.is_empty() && !taints.tolerate(old.as_bytes()) {
                lines.push(format!("This replaces its taints {}.", shown(old)));
            }
            continue;
        }
        let other = format_lock_name(&view.key);
        lines.push(format!("{other} stays tainted with {}.", shown(old)));
        if let Some(name) = name_with_two_values(taints, old) {
            let name = terminal_safe_text(name);
            lines.push(format!(
                "No claim can tolerate both values of {name}: to let a hotfix pass, give one taint another name."
            ));
        }
    }
    let result = match (taints.is_empty(), had_taints) {
        (true, true) => format!("Removed the taints of {pattern}."),
        (true, false) => format!("{pattern} had no taints."),
        (false, _) => format!(
            "Tainted {pattern}: only claims that tolerate {} are granted. Present holders stay.",
            shown(taints)
        ),
    };
    lines.insert(0, result);
    lines
}

fn name_with_two_values(one: &Tags, other: &Tags) -> Option<String> {
    let others = other.pairs();
    let mut pairs = one.pairs().into_iter();
    let found = pairs.find(|pair| others.iter().any(|it| it.0 == pair.0 && it.1 != pair.1));
    found.map(|pair| pair.0)
}

pub(crate) async fn write_metadata(write: &WriteArgs) -> Result<(), Exit> {
    if let (Some(prefix), Some(taints)) = (&write.name.prefix, &write.taints) {
        return taint_prefix(write, prefix, taints).await;
    }
    let client = connect_client(&write.service)?;
    let request = tenure_client::Write {
        expect: write.if_version.map(Version::new),
        value: write.value.clone().map(Into::into),
        labels: write.labels.clone(),
        taints: write.taints.clone(),
        ..tenure_client::Write::on(write.name.lock.clone())
    };
    if write.trial.explain {
        let (write, proof) = (Box::new(request), None);
        return print_dry_run(
            &client,
            ClientRequest::Write { write, proof },
            OutputFormat::Table,
        )
        .await;
    }
    match client.write(request).await?.get() {
        0 => print_line("Removed: nothing is written on the lock."),
        version => print_line(format!("Written: version {version}.")),
    }
}
