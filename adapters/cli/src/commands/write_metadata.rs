//! `write`, `label` and `taint`: change the value, labels or taints of a lock.

use crate::args::{
    DryRunArgs, ServiceArgs, parse_lock_name, parse_number, parse_tags, tags_parser,
};
use crate::commands::claim::explain::print_dry_run;
use crate::commands::tainted_prefixes;
use crate::connect::native_client::connect_client;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::{format_lock_name, format_prefix};
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::join_with;
use clap::Args;
use tenure_client::{Client, ClientRequest, Key, LockView, TagEdit, Tags, Value, Version};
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
    /// Replace all labels, such as kind=gpu; '' removes them. To change a single label, use `tenure label`.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "labels")]
    labels: Option<Tags>,
    /// Replace all taints, such as broken=disk; '' removes them. To change a single taint, use `tenure taint`.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "taints")]
    taints: Option<Tags>,
    /// Write only if the lock's data still has this version, to avoid overwriting a concurrent change. `tenure show -o json` prints the
    /// version; 0 means no data.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    if_version: Option<u64>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

/// The arguments of `label` and `taint`.
#[derive(Debug, Args)]
pub(crate) struct EditTagsArgs {
    /// Name of the lock; it need not be held.
    #[arg(value_name = "NAME", value_parser = parse_target)]
    name: WriteTarget,
    /// KEY=VALUE sets a pair, and KEY- removes it. Other pairs stay.
    #[arg(value_name = "CHANGE", required = true, value_parser = parse_change)]
    changes: Vec<TagChange>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

#[derive(Clone, Debug)]
enum TagChange {
    Set(Tags),
    Remove(String),
}

fn parse_change(text: &str) -> Result<TagChange, String> {
    if let Some(name) = text
        .strip_suffix('-')
        .filter(|name| !name.contains(['=', ',']))
    {
        return Ok(TagChange::Remove(name.to_owned()));
    }
    let advice = "Write os=14 to set a pair, and os- to remove it";
    // kubectl removes a taint in this way.
    if text.ends_with('-') {
        return Err(format!(
            "a value that ends with - needs double quotes. {advice}"
        ));
    }
    let tags = parse_tags(text).map_err(|error| format!("{error}. {advice}"))?;
    Ok(TagChange::Set(tags))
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

impl WriteTarget {
    /// The key of the prefix if the name is one, and otherwise that of the lock.
    fn prefix_or_lock(&self) -> Result<Key, Exit> {
        match &self.prefix {
            None => Ok(self.lock.clone()),
            Some(_) if self.has_inner_star => Err(Exit::usage(
                "a prefix has one `*`, at its end; put a beginning with another one in double quotes",
            )),
            Some(prefix) => Key::for_path_prefix(prefix).map_err(Exit::usage),
        }
    }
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
        has_inner_star: prefix.is_some_and(|prefix| prefix.contains('*')),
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
    let key = write.name.prefix_or_lock()?;
    let client = connect_client(&write.service)?;
    if write.trial.explain {
        let request = ClientRequest::TaintPrefix {
            prefix: key,
            taints: taints.clone(),
        };
        return print_dry_run(&client, request, OutputFormat::Table).await;
    }
    let before = tainted_prefixes::find_overlapping(&client, prefix, false).await?;
    client.taint_prefix(prefix, taints.clone()).await?;
    if taints.is_empty() {
        warn_of_tainted_namesake(&client, &write.name.lock).await;
    }
    let own = before.iter().find(|view| view.key == key);
    let old = own.and_then(|view| view.card.as_ref());
    let old = old
        .map(|metadata| metadata.taints.clone())
        .unwrap_or_default();
    print_line(match (taints.is_empty(), old.is_empty()) {
        (true, false) => format!("Removed the taints of {pattern}."),
        (true, true) => format!("{pattern} had no taints."),
        (false, _) => format!(
            "Tainted {pattern}: only claims that tolerate {} are granted. Present holders stay.",
            format_tags(taints)
        ),
    })?;
    report_lost_pairs("taint", &old, Some(taints));
    for view in &before {
        if view.key != key {
            print_other_prefix(view, taints)?;
        } else if !taints.is_empty() && !taints.tolerate(old.as_bytes()) {
            print_line(format!("This replaces its taints {}.", format_tags(&old)))?;
        }
    }
    Ok(())
}

/// Warns if the one lock whose name ends with `*` has taints, which a write on the prefix leaves.
async fn warn_of_tainted_namesake(client: &Client, lock: &Key) {
    let seen = client.inspect(lock.clone()).await.ok();
    let card = seen.and_then(|seen| seen.value.card);
    if let Some(card) = card.filter(|metadata| !metadata.taints.is_empty()) {
        let name = lock.in_quotes();
        let removal = |pair: (String, Value)| shell_quote::quote(pair.0 + "-");
        eprintln!(
            "tenure: warning: the one lock named {name} stays tainted with {}; to remove that: tenure taint {} {}",
            format_tags(&card.taints),
            shell_quote::quote(&name),
            join_with(card.taints.pairs().into_iter().map(removal), " ")
        );
    }
}

/// Prints the taints of a prefix that overlaps one with `taints`.
fn print_other_prefix(view: &LockView, taints: &Tags) -> Result<(), Exit> {
    let Some(card) = view
        .card
        .as_ref()
        .filter(|metadata| !metadata.taints.is_empty())
    else {
        return Ok(());
    };
    let other = format_lock_name(&view.key);
    let shown = format_tags(&card.taints);
    print_line(format!("{other} stays tainted with {shown}."))?;
    let name = name_with_two_values(taints, &card.taints).map(terminal_safe_text);
    print_lines(name.map(|name| format!(
        "No claim can tolerate both values of {name}: to let a hotfix pass, give one taint another name."
    )))
}

fn format_tags(tags: &Tags) -> String {
    terminal_safe_text(tags.to_string())
}

fn to_tags(pairs: &[(String, Value)]) -> Result<Tags, Exit> {
    let pairs = pairs.iter().map(|(name, value)| (&**name, value.clone()));
    Tags::of(&Vec::from_iter(pairs)).map_err(Exit::usage)
}

fn has_name(tags: &Tags, name: &str) -> bool {
    tags.pairs().iter().any(|pair| pair.0 == name)
}

/// Which of the old pairs were replaced, and which were removed.
fn describe_lost_pairs(old: &Tags, new: &Tags) -> impl Iterator<Item = String> {
    let kept = new.pairs();
    let lost = old.pairs().into_iter().filter(|pair| !kept.contains(pair));
    let (replaced, removed): (Vec<_>, Vec<_>) = lost.partition(|pair| has_name(new, &pair.0));
    let lists = [("replaced", replaced), ("removed", removed)];
    lists.into_iter().filter_map(|(verb, pairs)| {
        let tags = to_tags(&pairs).ok().filter(|tags| !tags.is_empty())?;
        Some(format!("{verb} {}", format_tags(&tags)))
    })
}

fn report_lost_pairs(noun: &str, old: &Tags, new: Option<&Tags>) {
    let lost = join_with(describe_lost_pairs(old, new.unwrap_or(old)), " and ");
    if !lost.is_empty() {
        eprintln!(
            "tenure: --{noun}s {lost}; `tenure label` and `tenure taint` change single pairs"
        );
    }
}

fn name_with_two_values(one: &Tags, other: &Tags) -> Option<String> {
    let others = other.pairs();
    let mut pairs = one.pairs().into_iter();
    let found = pairs.find(|pair| {
        others
            .iter()
            .any(|other| other.0 == pair.0 && other.1 != pair.1)
    });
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
        let write = Box::new(request);
        let proof = None;
        return print_dry_run(
            &client,
            ClientRequest::Write { write, proof },
            OutputFormat::Table,
        )
        .await;
    }
    let before = match write.labels.is_some() || write.taints.is_some() {
        true => client.inspect(write.name.lock.clone()).await,
        false => return print_version(client.write(request).await?),
    };
    let before = match before {
        Err(error) if error.is_no_service() => return Err(error.into()),
        seen => seen.ok().and_then(|seen| seen.value.card), // the write reports a refusal
    };
    let version = client.write(request).await?;
    if let Some(old) = before {
        report_lost_pairs("label", &old.labels, write.labels.as_ref());
        report_lost_pairs("taint", &old.taints, write.taints.as_ref());
    }
    print_version(version)
}

fn print_version(version: Version) -> Result<(), Exit> {
    match version.get() {
        0 => print_line("Removed: nothing is written on the lock."),
        version => print_line(format!("Written: version {version}.")),
    }
}

/// Runs `label` or `taint`.
pub(crate) async fn edit_tags(
    args: &EditTagsArgs,
    new_edit: fn(Key, Tags) -> TagEdit,
) -> Result<(), Exit> {
    let mut set = Vec::new();
    let mut removed = Vec::new();
    for change in &args.changes {
        match change {
            TagChange::Set(tags) => set.extend(tags.pairs()),
            TagChange::Remove(name) => removed.push(name),
        }
    }
    let key = args.name.prefix_or_lock()?;
    let edit = new_edit(key.clone(), to_tags(&set)?).removing(&removed);
    let edit = edit.map_err(Exit::usage)?;
    let noun = if edit.is_of_taints() {
        "taint"
    } else {
        "label"
    };
    let client = connect_client(&args.service)?;
    if args.trial.explain {
        return print_dry_run(&client, ClientRequest::edit_tags(edit), OutputFormat::Table).await;
    }
    let edited = client.edit_tags(edit).await?;
    let target = format_lock_name(&key);
    print_line(format!("{target}   {noun}s {}", format_tags(&edited.new)))?;
    print_lines(describe_lost_pairs(&edited.old, &edited.new).map(|line| format!("  {line}")))?;
    for name in removed.iter().filter(|name| !has_name(&edited.old, name)) {
        let name = terminal_safe_text(name);
        eprintln!("tenure: warning: {target} had no {noun} {name}");
    }
    if let Some(prefix) = &args.name.prefix {
        warn_of_tainted_namesake(&client, &args.name.lock).await;
        // The change is made, so a read that fails is no error.
        let prefixes = tainted_prefixes::find_overlapping(&client, prefix, false).await;
        for view in prefixes.iter().flatten().filter(|view| view.key != key) {
            print_other_prefix(view, &edited.new)?;
        }
    }
    Ok(())
}
