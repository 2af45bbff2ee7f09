//! `limit`: adds, overrides, lists and removes limits. Also the limits in the output of `explain`.

use crate::args::{
    ClaimArgs, ServiceArgs, ServiceOutputArgs, group_parser, parse_duration, parse_short_name,
};
use crate::commands::paged_list::{ListArgs, ListRow};
use crate::connect::all_zones::{ALL_ZONES, print_list};
use crate::connect::native_client::{NOTICE_DELAY, connect_client};
use crate::output::blockers::name_holder_in_row;
use crate::output::duration::format_exact_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::blocker_to_json;
use crate::output::print::{OutputFormat, print_line};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::time::Duration;
use tenure_client::{Client, Error, Group, Key, LimitQuery, LimitView, Paging, codes};
use tenure_core::base::hash::hash64;
use tenure_core::base::limits::PERMITS_MAX;
use tenure_core::base::value_parsers::{self, trim_pasted_value};
use tenure_core::protocol::key::check_limit_or_queue_name;
use tenure_rt::clock;
use tenure_server::bodies::LimitBody;

/// A word alone is the name of a pair, but a user probably means a value.
const NO_VALUE: &str = "an override needs a pair with its value, such as repo=web; \
                        for all claims that have a pair of this name, add --name";

/// The subcommands of `limit`.
#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    /// Add a limit, or change its maximum.
    #[command(after_help = "\
Example:
  tenure limit add per-repo --group repo --max 3   # 3 at once for each repo
  tenure lock --limits repo=web -- ./build.sh      # counts in that limit
  tenure limit add calls --group customer --max 100 --per 1m")]
    Add {
        /// Name of the limit, such as per-repo.
        #[arg(value_name = "LIMIT", value_parser = parse_short_name)]
        limit: String,
        /// Pairs that a claim must have, such as user,kind=build. A name without a value counts each value separately.
        #[arg(long, value_name = "NAMES", value_parser = group_parser(), overrides_with = "group")]
        group: Group,
        /// Limit the rate instead of the concurrency, as for calls to an API: each grant counts for this long, such as 1m, even after its
        /// release. At most 24h.
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        per: Option<Duration>,
        #[command(flatten)]
        setting: LimitSettingArgs,
    },
    /// Set a different maximum for specific values.
    #[command(after_help = "Example:  tenure limit override per-repo repo=web --max 10")]
    Override {
        /// Name of the limit.
        #[arg(value_name = "LIMIT", value_parser = parse_short_name)]
        limit: String,
        /// Pairs of the claims to which the override applies instead of the limit. A rate limit still applies if its override is stricter.
        #[arg(value_name = "PAIRS", value_parser = group_parser())]
        pairs: Group,
        /// Name of the override. Default: made of its values.
        #[arg(long, value_name = "NAME", value_parser = parse_short_name)]
        name: Option<String>,
        #[command(flatten)]
        setting: LimitSettingArgs,
    },
    /// List limits and overrides. USED and WAITING are sums over all values, while MAX bounds each value.
    #[command(alias = "list")]
    Ls {
        /// Only this limit and its overrides.
        #[arg(value_name = "LIMIT", value_parser = parse_limit_name)]
        limit: Option<String>,
        #[command(flatten)]
        list: ListArgs,
        #[command(flatten)]
        view: ServiceOutputArgs,
    },
    /// Remove an override, or a limit with its overrides.
    Rm {
        /// Name of the limit, or LIMIT/OVERRIDE, as `tenure limit ls` prints it.
        #[arg(value_name = "LIMIT", value_parser = parse_limit_name)]
        limit: String,
        #[command(flatten)]
        service: ServiceArgs,
    },
}

/// The options that `limit add` and `limit override` share.
#[derive(Debug, Args)]
pub(crate) struct LimitSettingArgs {
    /// Maximum number of permits for each combination of values. Use 0 to refuse all claims, or `none` to only count them.
    #[arg(long, value_name = "N|none", value_parser = parse_maximum)]
    max: LimitMaximum,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The maximum of a limit. `None` counts without a bound.
#[derive(Clone, Copy, Debug)]
struct LimitMaximum(Option<u32>);

fn parse_maximum(text: &str) -> Result<LimitMaximum, String> {
    match value_parsers::parse_integer(text) {
        Some(max @ ..=PERMITS_MAX) => Ok(LimitMaximum(Some(max))),
        None if value_parsers::is_unbounded_keyword(text) => Ok(LimitMaximum(None)),
        _ => Err(format!("expected 0 to {PERMITS_MAX}, or none")),
    }
}

/// Parses `LIMIT` or `LIMIT/OVERRIDE`.
fn parse_limit_name(text: &str) -> Result<String, String> {
    let names = trim_pasted_value(text).splitn(2, '/').map(parse_short_name);
    Ok(names.collect::<Result<Vec<_>, _>>()?.join("/"))
}

pub(crate) async fn run(command: &LimitCommand) -> Result<(), Exit> {
    match command {
        LimitCommand::Add {
            limit,
            group,
            per,
            setting,
        } => set_limit(limit, group, *per, setting).await,
        LimitCommand::Override {
            limit,
            pairs,
            name,
            setting,
        } => {
            if name.is_none() && pairs.pairs().iter().all(|(_, value)| value.is_none()) {
                return Err(Exit::usage(NO_VALUE));
            }
            let name = name.clone().unwrap_or_else(|| derive_override_name(pairs));
            set_limit(&format!("{limit}/{name}"), pairs, None, setting).await
        }
        LimitCommand::Ls {
            limit: None,
            list,
            view,
        } if view.service.zone() == ALL_ZONES => {
            let fields = list.to_fields();
            let cells = |limit: &LimitBody| Some(limit_row(limit));
            print_list::<_, 5, 6>(view, "limits", &fields, usize::MAX, LimitView::HEAD, cells).await
        }
        LimitCommand::Ls { limit, list, view } => {
            let client = connect_client(&view.service)?;
            let read = async |paging| client.list_limits(limit_query(limit.clone(), paging)).await;
            list.print_pages(view.output, read).await
        }
        LimitCommand::Rm { limit, service: at } => {
            match connect_client(at)?.remove_limit(limit).await? {
                0 => print_line(format!("Removed {limit}.")),
                count => print_line(format!("Removed {limit}, and its overrides: {count}.")),
            }
        }
    }
}

const fn limit_query(name: Option<String>, paging: Paging) -> LimitQuery {
    let pairs = None;
    LimitQuery {
        name,
        pairs,
        paging,
    }
}

/// The name of an override: its values, if they are texts that fit a name. Otherwise their letters
/// and a hash, so that other values get another name.
fn derive_override_name(group: &Group) -> String {
    let texts = group.pairs().into_iter().map(|(name, value)| match value {
        Some(tenure_client::Value::String(text)) => Some(text),
        Some(_) => None,
        None => Some(name),
    });
    let plain = texts.collect::<Option<Vec<_>>>().map(|all| all.join("-"));
    plain
        .filter(|name| check_limit_or_queue_name(name).is_ok())
        .unwrap_or_else(|| {
            let pairs = group.to_string();
            let words = pairs.split(|letter: char| !letter.is_ascii_alphanumeric());
            let words = join_with(words.filter(|word| !word.is_empty()), "-");
            let name = format!("{words:.48}-{:08x}", hash64(pairs.as_bytes()) >> 32);
            name.trim_start_matches('-').to_owned()
        })
}

async fn set_limit(
    name: &str,
    group: &Group,
    period: Option<Duration>,
    setting: &LimitSettingArgs,
) -> Result<(), Exit> {
    let client = connect_client(&setting.view.service)?;
    let max = setting.max.0;
    let result = match period {
        None => client.set_limit(name, group.clone(), max).await,
        Some(period) => {
            client
                .set_rate_limit(name, group.clone(), max, period)
                .await
        }
    };
    let is_new = match result {
        Err(error) if error.is(codes::LIMIT_CONFLICT) && name.contains('/') => {
            return Err(override_conflict_error(&client, name, error).await);
        }
        is_new => is_new?,
    };
    let row = fetch_limit(&client, name).await?;
    let row = row.ok_or_else(|| Exit::refused(format!("another client has removed {name}")))?;
    if let Some((limit, _)) = name.split_once('/')
        && let Ok(Some(limit)) = fetch_limit(&client, limit).await
        && let Some(lint) = row.group.doubt_as_override_of(&limit.group)
    {
        let undo = format!("to remove it, run `tenure limit rm {name}`");
        eprintln!("tenure: warning: {}; {undo}", terminal_safe_text(lint));
    }
    if setting.view.output == OutputFormat::Json {
        let mut json = row.to_json();
        json["created"] = is_new.into();
        return print_line(json);
    }
    let verb = if is_new { "Added" } else { "Changed" };
    let span = row
        .period_ms
        .map(|ms| format!("in any {}", format_exact_duration(ms)));
    let span = span.as_deref().unwrap_or("at once");
    let bound = row.max.map(|max| format!("at most {max} {span}"));
    let bound = bound.as_deref().unwrap_or("no maximum");
    let group = terminal_safe_text(row.group.to_string());
    let uncounted = row.uncounted.unwrap_or(0);
    print_line(format!("{verb} {name}: {bound} for each {{{group}}}."))?;
    match uncounted {
        0 => Ok(()),
        1 => print_line("1 running job began before this limit and is not counted."),
        _ => print_line(format!(
            "{uncounted} running jobs began before this limit and are not counted."
        )),
    }
}

/// Warns if no limit applies to the pairs of a granted claim. A slow answer is not waited for.
pub(crate) async fn warn_if_no_limit_applies(client: &Client, claim: &ClaimArgs) {
    let Some(pairs) = &claim.limits else { return };
    let query = LimitQuery {
        pairs: Some(pairs.clone()),
        ..LimitQuery::default()
    };
    if let Some(Ok(limits)) = clock::timeout(NOTICE_DELAY, client.list_limits(query)).await
        && limits.value.rows.is_empty()
    {
        let pairs = terminal_safe_text(pairs.to_string());
        eprintln!(
            "tenure: warning: no limit applies to {pairs}: compare the pairs with `tenure limit ls`"
        );
    }
}

/// The limit or override with this name.
async fn fetch_limit(client: &Client, name: &str) -> Result<Option<LimitView>, Error> {
    let query = limit_query(Some(name.to_owned()), Paging::default());
    let rows = client.list_limits(query).await?.value.rows;
    Ok(rows.into_iter().find(|row| row.name == name))
}

/// The error for an override that conflicts with its limit or with another override.
async fn override_conflict_error(client: &Client, name: &str, error: Error) -> Exit {
    let mut exit = Exit::from(error);
    exit.message = match fetch_limit(client, name).await {
        Ok(Some(other)) => format!(
            "the override {name} exists for other pairs, {{{}}}: choose another name with --name",
            terminal_safe_text(other.group.to_string())
        ),
        Ok(None) | Err(_) => format!(
            "{}; this override is named {name}, and --name changes that",
            exit.message
        ),
    };
    exit
}

fn limit_row(limit: &LimitBody) -> [String; 5] {
    let mut max = limit.max.map_or("none".to_owned(), |max| max.to_string());
    if let Some(period_ms) = limit.per_ms {
        max += &format!("/{}", format_exact_duration(period_ms));
    }
    [
        terminal_safe_text(&*limit.name),
        max,
        limit.used.to_string(),
        limit.waiting.to_string(),
        terminal_safe_text(&limit.group),
    ]
}

impl ListRow<5> for LimitView {
    const HEAD: [&'static str; 5] = ["LIMIT", "MAX", "USED", "WAITING", "GROUP"];

    fn cells(&self) -> [String; 5] {
        limit_row(&LimitBody::of(self))
    }

    fn to_json(&self) -> Value {
        json!({
            "limit": self.name,
            "group": self.group.to_string(),
            "max": self.max,
            "per_ms": self.period_ms,
            "used": self.used,
            "waiting": self.waiting,
            "uncounted": self.uncounted,
        })
    }

    fn page_cursor(&self) -> Key {
        self.cursor()
    }
}

/// The limits that apply to a claim, each before its overrides.
pub(crate) struct ApplicableLimits(Vec<LimitView>);

impl ApplicableLimits {
    pub(crate) async fn fetch(client: &Client, pairs: &Key) -> Result<Self, Exit> {
        Ok(Self(client.explain_limits(pairs.clone()).await?))
    }

    pub(crate) fn to_json(&self) -> Value {
        let each = self.0.iter().map(|limit| {
            let mut json = limit.to_json();
            json["replaced_by"] = self.override_names(limit).collect();
            json["room"] = free_permits(limit).filter(|_| !limit.is_replaced).into();
            json["holders"] = limit.holders.iter().map(blocker_to_json).collect();
            json
        });
        each.collect()
    }

    pub(crate) async fn print(&self, client: &Client) -> Result<(), Exit> {
        if self.0.is_empty() {
            return print_line("No limit applies to these pairs.");
        }
        let mut rows = Vec::new();
        for limit in &self.0 {
            let [name, max, used, waiting, group] = limit.cells();
            let mut names = Vec::new();
            for by in &limit.holders {
                names.push(name_holder_in_row(client, &by.holder, by.fence).await);
            }
            let (free, last) = match limit.is_replaced {
                true => {
                    let by = join_with(self.override_names(limit).map(terminal_safe_text), ", ");
                    (None, format!("(replaced by {by})"))
                }
                false => (free_permits(limit), join_with(names, ", ")),
            };
            let free = free.map_or_else(|| "-".to_owned(), |free| free.to_string());
            rows.push([name, max, used, free, waiting, group, last]);
        }
        let head = [
            "LIMIT", "MAX", "USED", "ROOM", "WAITING", "GROUP", "HOLDERS",
        ];
        TablePrinter::new(head).print_page(rows)
    }

    /// The names of the overrides that count instead of a limit.
    fn override_names<'a>(&'a self, limit: &'a LimitView) -> impl Iterator<Item = &'a str> {
        let names = self.0.iter().map(|other| other.name.as_str());
        let names = names.filter(|_| limit.is_replaced);
        names.filter(|name| name.split_once('/').is_some_and(|(of, _)| of == limit.name))
    }
}

/// The permits that are left. `None` if the limit has no maximum.
fn free_permits(limit: &LimitView) -> Option<u64> {
    let max = limit.max.map(u64::from);
    max.map(|max| max.saturating_sub(limit.used))
}

#[cfg(test)]
mod tests {
    use super::{Group, check_limit_or_queue_name, derive_override_name};
    use std::collections::BTreeSet;

    #[test]
    fn overrides_with_other_values_get_other_valid_names() {
        let name =
            |text: &str| derive_override_name(&Group::from_text(text).expect("it is a group"));
        assert_eq!(name(r#"user="ann", repo="web""#), "web-ann");
        let long = |end: &str| format!("repo=\"{}{end}\"", "x".repeat(70));
        let odd = [
            r#"a="x/y""#,
            r#"a="x y""#,
            r#"a="""#,
            r#""倉"="庫""#,
            "a=5u8",
        ];
        let odd = odd
            .map(str::to_owned)
            .into_iter()
            .chain(["a", "b"].map(long));
        let names: BTreeSet<String> = odd.map(|text| name(&text)).collect();
        assert_eq!(names.len(), 7, "{names:?}");
        assert!(
            names.iter().all(|it| check_limit_or_queue_name(it).is_ok()),
            "{names:?}"
        );
    }
}
