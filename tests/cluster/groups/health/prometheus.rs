//! Evaluates the alert rules with `promtool`, on real scrapes that are repeated for minutes or hours.

use super::super::{Groups, text};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use tenure_rt::clock;
use tenure_tests::binary::read_page;

const RULE_START: &str = "      - alert: ";
/// Metrics that grow with the time, if they are above these values.
const AGES: [(&str, f64); 3] = [
    ("tenure_member_silence_seconds", 1.0),
    ("tenure_group_lag_seconds", 1.0),
    ("tenure_contended_static_hold_seconds", 0.0),
];
/// A scrape of a slower machine tells too little about the server's clock.
const SCRAPE_SECONDS_MAX: f64 = 0.2;

/// The series of one job at one moment. Times of day count from that moment, since `promtool` begins at 0.
#[derive(Clone, Debug, Default)]
pub(super) struct Scrapes(BTreeMap<String, f64>);

impl Scrapes {
    pub(super) fn take(
        groups: &Groups,
        servers: impl IntoIterator<Item = usize>,
        bearer: Option<&str>,
    ) -> Self {
        let headers = Vec::from_iter(bearer.map(|it| ("Authorization", it)));
        let mut scrapes = Self::default();
        for server in servers {
            let began = clock::since_1970().as_secs_f64();
            let answer = groups.try_send(server, "GET /metrics", &headers);
            let ended = clock::since_1970().as_secs_f64();
            let body = answer.filter(|it| it.status == 200).map(|it| it.body);
            let up = format!("up {}", u8::from(body.is_some()));
            for line in body.iter().flat_map(|it| it.lines()).chain([&*up]) {
                if let Some((series, value)) =
                    line.rsplit_once(' ').filter(|_| !line.starts_with('#'))
                {
                    let value: f64 = value.parse().expect("it is a number");
                    scrapes.insert(server, series, from_start(series, value, began, ended));
                }
            }
        }
        scrapes
    }

    fn insert(&mut self, server: usize, series: &str, value: f64) {
        let target = format!("{{job=\"tenure\",instance=\"{server}\"");
        let series = match series.split_once('{') {
            Some((name, labels)) => format!("{name}{target},{labels}"),
            None => format!("{series}{target}}}"),
        };
        self.0.insert(series, value);
    }

    /// Leaves out what depends on the other work of the test's machine.
    pub(super) fn without_speed(mut self) -> Self {
        let is_of_speed = |name: &str| name.contains("_sync_") || name.contains("_round_");
        self.0.retain(|series, _| !is_of_speed(series));
        self
    }
}

/// The value of a series, if the scrape had been at the time 0.
fn from_start(series: &str, value: f64, began: f64, ended: f64) -> f64 {
    if series == "tenure_time_seconds" && ended - began > SCRAPE_SECONDS_MAX {
        value - value.clamp(began, ended)
    } else if series == "tenure_time_seconds" || series.ends_with("_end_seconds") && value > 0.0 {
        value - began
    } else {
        value
    }
}

/// A time during which the servers report the same.
pub(super) struct Phase {
    minutes: u64,
    scrapes: Scrapes,
}

impl Phase {
    pub(super) const fn minutes(minutes: u64, scrapes: Scrapes) -> Self {
        Self { minutes, scrapes }
    }

    pub(super) const fn hours(hours: u64, scrapes: Scrapes) -> Self {
        Self::minutes(60 * hours, scrapes)
    }

    /// A sample for each minute, in the notation of `promtool`. `start` is the first minute.
    fn samples(&self, series: &str, start: u64) -> String {
        let Some(value) = self.scrapes.0.get(series).copied() else {
            return vec!["stale"; self.minutes as usize].join(" ");
        };
        let is_growing = |(name, min): (&str, f64)| series.starts_with(name) && value > min;
        let further = self.minutes - 1;
        if series.starts_with("tenure_time_seconds") {
            format!("{:.3}+60x{further}", value + 60.0 * start as f64)
        } else if AGES.into_iter().any(is_growing) {
            format!("{value:.3}+60x{further}")
        } else {
            format!("{value:.3}+0x{further}")
        }
    }
}

/// Rules of `alerts.yml`.
pub(super) struct Rules(String);

impl Rules {
    pub(super) fn all() -> Self {
        Self(read_page("prometheus/alerts.yml"))
    }

    pub(super) fn only(name: &str) -> Self {
        let all = Self::all().0;
        let mut parts = all.split(RULE_START);
        let head = parts.next().expect("it has one");
        let rule = parts.find(|rule| rule.lines().next() == Some(name));
        Self(format!("{head}{RULE_START}{}", rule.expect("it is a rule")))
    }

    pub(super) fn names(&self) -> BTreeSet<&str> {
        let lines = self.0.lines();
        lines.filter_map(|it| it.strip_prefix(RULE_START)).collect()
    }

    /// The alerts that fire at any time of these phases.
    pub(super) fn fired_during(&self, phases: &[Phase]) -> Vec<String> {
        let minutes: u64 = phases.iter().map(|it| it.minutes).sum();
        let query = format!(
            "count by (alertname) (count_over_time(ALERTS{{alertstate=\"firing\"}}[{minutes}m]))"
        );
        let test = json!({
            "rule_files": ["rules.yml"],
            "evaluation_interval": if minutes > 600 { "5m" } else { "1m" },
            "tests": [{
                "interval": "1m",
                "input_series": self.input_series(phases),
                "promql_expr_test": [{ "expr": query, "eval_time": format!("{}m", minutes - 1), "exp_samples": [] }],
            }],
        });
        let folder = tempfile::tempdir().expect("there is room");
        std::fs::write(folder.path().join("rules.yml"), &self.0).expect("there is room");
        std::fs::write(folder.path().join("test.yml"), test.to_string()).expect("there is room");
        let mut promtool = Command::new("promtool");
        promtool
            .args(["test", "rules", "test.yml"])
            .current_dir(&folder);
        let output = promtool.output().expect("it runs");
        // It expects no alert, and prints those that it has found instead.
        let report = text(&output.stdout) + &text(&output.stderr);
        let names = report.split("alertname=\"").skip(1);
        let fired = Vec::from_iter(names.filter_map(|it| Some(it.split_once('"')?.0.to_owned())));
        assert_eq!(output.status.success(), fired.is_empty(), "{report}");
        fired
    }

    fn input_series(&self, phases: &[Phase]) -> Vec<Value> {
        let is_read = |series: &&String| {
            self.0
                .contains(series.split('{').next().unwrap_or_default())
        };
        let all = phases.iter().flat_map(|it| it.scrapes.0.keys());
        let input = |series: &String| {
            let mut start = 0;
            let mut values = Vec::new();
            for phase in phases {
                values.push(phase.samples(series, start));
                start += phase.minutes;
            }
            json!({ "series": series, "values": values.join(" ") })
        };
        let read = BTreeSet::from_iter(all.filter(is_read));
        read.into_iter().map(input).collect()
    }
}
