//! The arguments that describe a claim, its mode, and the proof of a grant.

use super::parsers::{
    parse_duration, parse_lock_mode, parse_lock_name, parse_lock_value, parse_lock_with_mode,
    parse_number, parse_owner, parse_permits, parse_token, parse_ttl, read_private_key,
};
use super::{Ttl, pairs_parser, selector_parser, tags_parser};
use crate::args::holder_name;
use crate::output::blockers::ClaimedLocks;
use clap::builder::RangedU64ValueParser;
use clap::{ArgGroup, Args};
use std::time::Duration;
use tenure_client::{Fence, Key, Mode, Part, Pick, Selector, Tags};
use tenure_core::base::limits::{CLAIM_KEYS_MAX, PERMITS_MAX};
use tenure_core::base::token::{PrivateKey, TokenText};
use tenure_core::base::value_parsers::{normalize_keyword, trim_pasted_value};
use tenure_core::protocol::command::parse_limit_names;

/// The heading in the help for options that few users need.
pub(crate) const ADVANCED: &str = "Advanced";

/// The arguments of `lock` and `acquire`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("of_names").args(["shared", "mode", "permits", "overlap"]).multiple(true).requires("locks"))]
#[command(group = ArgGroup::new("locks").args(["names", "labels"]).multiple(true))]
#[command(group = ArgGroup::new("pool").args(["labels", "or"]).multiple(true))]
pub(crate) struct ClaimArgs {
    /// Name of the lock, such as deploy/prod. A name can also consist of pairs: '{env="prod", shard=5u8}'. With several names, all locks
    /// are taken together or not at all.
    #[arg(value_name = "NAME", required_unless_present_any = ["limits", "labels"], value_parser = parse_lock_name)]
    pub(crate) names: Vec<Key>,
    /// Take any free lock of a pool, such as kind=android. Use it instead of a name when any matching device will do. See `tenure label`.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "labels",
          conflicts_with_all = ["names", "limits", "or", "and", "overlap", "permits", "value"])]
    pub(crate) labels: Option<Selector>,
    /// Take N of the locks of --labels or --or together, when a job needs several devices.
    #[arg(long, value_name = "N", default_value_t = 1, hide_default_value = true, requires = "pool",
          value_parser = RangedU64ValueParser::<u8>::new().range(1..=CLAIM_KEYS_MAX as u64))]
    pub(crate) count: u8,
    /// Which lock of --labels or --or to take if several are free: first (by name), random or round-robin. Use it to spread jobs over the
    /// devices.
    #[arg(long, value_name = "STRATEGY", default_value = "first", value_parser = parse_pick, requires = "pool")]
    pub(crate) pick: Pick,
    /// Obey the limits for these pairs, such as repo=web. Use it to cap how many similar jobs run at once: the job takes a permit of each
    /// limit that applies. See `tenure limit`.
    #[arg(long, value_name = "PAIRS", value_parser = pairs_parser(), overrides_with = "limits", conflicts_with = "or")]
    pub(crate) limits: Option<Key>,
    /// Take N permits of each limit, for a job that should count as several.
    #[arg(long, value_name = "N", default_value_t = 1, hide_default_value = true, requires = "limits",
          value_parser = clap::value_parser!(u32).range(1..=i64::from(PERMITS_MAX)), help_heading = ADVANCED)]
    pub(crate) limit_permits: u32,
    /// Fail unless these limits apply, so that a misspelled pair cannot bypass them.
    #[arg(long, value_name = "NAMES", value_parser = parse_limit_names, requires = "limits", hide_short_help = true, help_heading = ADVANCED)]
    pub(crate) require_limit: Vec<String>,
    /// Expire if not renewed for this long. `tenure lock` renews by itself, so choose how long others may wait after a crash; for `tenure
    /// acquire`, choose how long you need the lock. At most 30d, or `none` to never expire.
    #[arg(long, short = 't', value_name = "TIME", default_value = "30s", value_parser = parse_ttl)]
    pub(crate) ttl: Ttl,
    #[command(flatten)]
    pub(crate) share: ModeArgs,
    /// Name or reason shown to others. Use it to tell waiting users what holds the lock. It is shortened to 128 bytes. Default: user, host,
    /// process and program.
    #[arg(long, visible_alias = "reason", value_name = "TEXT", value_parser = holder_name::parse)]
    pub(crate) holder: Option<String>,
    /// Store a text on the lock for other clients to read, such as the address of a leader. With several locks, it is stored on the first
    /// in sort order.
    #[arg(long, value_name = "TEXT", value_parser = parse_lock_value)]
    pub(crate) value: Option<String>,
    /// Accept this lock as an alternative. Use it for a few interchangeable resources. May be repeated, in any order: --pick chooses
    /// among the free locks.
    #[arg(long, value_name = "NAME", value_parser = parse_lock_name, help_heading = ADVANCED)]
    pub(crate) or: Vec<Key>,
    /// Also take this lock, when it needs a different mode, such as shared:queue/in or 2/5:pool. May be repeated.
    #[arg(long, value_name = "MODE:NAME", value_parser = parse_lock_with_mode, help_heading = ADVANCED)]
    pub(crate) and: Vec<Part>,
    /// Lock each pair of the name separately. Use it when jobs that share any pair must not run together; all of them need --overlap.
    #[arg(long, help_heading = ADVANCED)]
    pub(crate) overlap: bool,
    /// End the lock after this time, such as 7d. Use it instead of --ttl for a deadline that no renewal can extend.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "ttl", help_heading = ADVANCED)]
    pub(crate) expires: Option<Duration>,
    /// Take the lock even if it has these taints, such as broken=disk. Use it for a repair job, or for a hotfix during a freeze.
    #[arg(long, value_name = "PAIRS", value_parser = tags_parser(), overrides_with = "tolerates", help_heading = ADVANCED)]
    pub(crate) tolerates: Option<Tags>,
    /// Keep the lock closed for this long if it expires or is taken by force. Use it when the protected system cannot check fencing tokens.
    /// At most 60s.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = parse_duration, help_heading = ADVANCED)]
    pub(crate) lock_delay: Duration,
    /// Let an urgent job move up in the wait queue. Each level, from 0 to 9, counts as arriving one minute earlier.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=9),
          help_heading = ADVANCED)]
    pub(crate) priority: u8,
    /// Make the lock token valid only with this Ed25519 private key (`openssl genpkey -algorithm ed25519`). Use it when others may see the
    /// token.
    #[arg(long, value_name = "FILE", value_parser = read_private_key, help_heading = ADVANCED)]
    pub(crate) key: Option<PrivateKey>,
}

fn parse_pick(text: &str) -> Result<Pick, &'static str> {
    match &*normalize_keyword(trim_pasted_value(text)) {
        "first" => Ok(Pick::First),
        "random" => Ok(Pick::Random),
        "round-robin" => Ok(Pick::RoundRobin),
        _ => Err("expected first, random or round-robin"),
    }
}

impl ClaimArgs {
    pub(crate) fn claimed_locks(&self) -> ClaimedLocks {
        match self.labels {
            Some(_) => ClaimedLocks::Pool,
            None => ClaimedLocks::Named(self.named_locks().into_iter().cloned().collect()),
        }
    }

    /// All locks that the claim names. One for a pool names none.
    pub(crate) fn named_locks(&self) -> Vec<&Key> {
        let additional = self.and.iter().map(|part| &part.key);
        Vec::from_iter(self.names.iter().chain(&self.or).chain(additional))
    }
}

/// The option that skips a run if a newer one has begun.
#[derive(Debug, Args)]
pub(crate) struct NewestArgs {
    /// Exit with 73 if a run with the same NAME and a higher N arrives before the lock is granted. Use it to skip outdated deployments:
    /// deploy/web=$CI_PIPELINE_ID.
    #[arg(long, value_name = "NAME=N", value_parser = parse_newest_run)]
    pub(crate) newest: Option<NewestRun>,
}

/// One of the numbered runs that share a gate.
#[derive(Clone, Debug)]
pub(crate) struct NewestRun {
    pub(crate) gate: Key,
    pub(crate) number: Fence,
}

fn parse_newest_run(text: &str) -> Result<NewestRun, String> {
    let expected = "expected a name and the number of this run, from 1, such as deploy/web=17";
    let (name, number) = text.rsplit_once('=').ok_or(expected)?;
    let number = parse_number(number).ok().filter(|number| *number > 0);
    Ok(NewestRun {
        gate: parse_lock_name(name)?,
        number: Fence::new(number.ok_or(expected)?),
    })
}

/// The mode of a lock, given by one of these options.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct ModeArgs {
    /// Share the lock with others that use --shared. Use it for jobs that only read.
    #[arg(long)]
    shared: bool,
    /// Lock mode: exclusive, shared, nl, cr, cw, pr, pw or ex. The last six are for hierarchies of locks, as in a file system.
    #[arg(long, value_name = "MODE", value_parser = parse_lock_mode, help_heading = ADVANCED)]
    mode: Option<Mode>,
    /// Take N of CAPACITY permits, to use the lock as a semaphore: with 1/5, up to five jobs run at once.
    #[arg(long, value_name = "N/CAPACITY", value_parser = parse_permits, help_heading = ADVANCED)]
    permits: Option<Mode>,
}

impl ModeArgs {
    /// The requested mode, if one was given.
    pub(crate) fn mode(&self) -> Option<Mode> {
        let shared = self.shared.then_some(Mode::Shared);
        shared.or(self.mode).or(self.permits)
    }
}

/// A grant and its proof.
#[derive(Debug, Args)]
pub(crate) struct GrantProofArgs {
    /// Name of the lock. If several were taken together, any of them.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    pub(crate) name: Key,
    /// Token that `tenure acquire` printed.
    #[arg(long, env = super::env_var_unless_empty("TENURE_TOKEN"), hide_env_values = true, value_parser = parse_token,
          required_unless_present = "owner")]
    pub(crate) token: Option<TokenText>,
    /// Owner that you gave to `tenure acquire`. Use it instead of --token. If you give both, the owner counts.
    #[arg(long, value_name = "NAME", value_parser = parse_owner, conflicts_with = "key")]
    pub(crate) owner: Option<String>,
    /// File with the private key that was given to `tenure acquire`.
    #[arg(long, value_name = "FILE", value_parser = read_private_key)]
    pub(crate) key: Option<PrivateKey>,
}
