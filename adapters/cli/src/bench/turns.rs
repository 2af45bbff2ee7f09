//! Measures two sides in turn, so that other load on the machine affects both alike.

use super::{BenchResult, Measurement};

/// How often each side is measured.
pub(super) const ROUNDS: usize = 5;

/// The results of both sides.
pub(super) struct Comparison {
    pub(super) clients: u32,
    pub(super) sides: [&'static str; 2],
    pub(super) rounds: Vec<[Measurement; 2]>,
    /// Further results.
    pub(super) beside: Vec<(&'static str, u64)>,
}

/// Cycles per second, and the median and the 99th percentile of the acquires in milliseconds.
const FIGURES: [&str; 3] = ["cycles_per_s", "p50_ms", "p99_ms"];

fn figures(counted: &Measurement) -> [f64; 3] {
    let ms = |permille| counted.samples.acquire_ms(permille);
    let rate = f64::from(counted.samples.count()) / counted.took.as_secs_f64();
    [rate, ms(500), ms(990)]
}

fn median(of: impl Iterator<Item = f64>) -> f64 {
    let mut all: Vec<f64> = of.collect();
    all.sort_by(f64::total_cmp);
    all.get(all.len() / 2).copied().unwrap_or(0.0)
}

impl Comparison {
    /// For each figure the medians of both sides, and the median of the ratios (second to first)
    /// within one round.
    fn medians(&self) -> impl Iterator<Item = (&'static str, [f64; 3])> {
        FIGURES.into_iter().enumerate().map(|(at, name)| {
            let of = |side: usize| {
                let rounds = self.rounds.iter();
                rounds.map(move |round| figures(&round[side])[at])
            };
            let ratios = of(0).zip(of(1)).map(|(first, second)| second / first);
            (name, [median(of(0)), median(of(1)), median(ratios)])
        })
    }
}

impl BenchResult for Comparison {
    fn json(&self) -> String {
        let [first, second] = self.sides.map(|side| side.replace(' ', "_"));
        let (clients, rounds) = (self.clients, self.rounds.len());
        let mut text = format!("{{\"clients\":{clients},\"rounds\":{rounds}");
        for (name, [one, other, ratio]) in self.medians() {
            text += &format!(
                ",\"{name}\":{{\"{first}\":{one:.3},\"{second}\":{other:.3},\"ratio\":{ratio:.3}}}"
            );
        }
        for (name, value) in &self.beside {
            text += &format!(",\"{name}\":{value}");
        }
        text + "}\n"
    }

    /// The result as a table: each round, the medians, and further results.
    fn table(&self) -> String {
        let [rate, p50, p99] = FIGURES;
        let mut text = format!("{:<24}{rate:>14}{p50:>14}{p99:>14}\n", "");
        let mut line = |name: &str, [rate, p50, p99]: [f64; 3]| {
            text += &format!("{name:<24}{rate:>14.2}{p50:>14.2}{p99:>14.2}\n");
        };
        for round in &self.rounds {
            for (side, counted) in self.sides.iter().zip(round) {
                line(side, figures(counted));
            }
        }
        let medians: Vec<_> = self.medians().collect();
        let names = [
            format!("{}, median", self.sides[0]),
            format!("{}, median", self.sides[1]),
            "second / first, median".to_owned(),
        ];
        for (at, name) in names.iter().enumerate() {
            line(name, std::array::from_fn(|figure| medians[figure].1[at]));
        }
        for (name, value) in &self.beside {
            text += &format!("{name:<24}{value:>14}\n");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::Comparison;
    use crate::bench::BenchResult as _;
    use crate::bench::Measurement;
    use crate::bench::report::Samples;
    use crate::bench::usage::ResourceUsage;
    use std::time::Duration;

    /// One cycle, which takes this many milliseconds, all of them to get the lock.
    fn counted(ms: u64) -> Measurement {
        let mut samples = Samples::default();
        samples.note(Duration::from_millis(ms), Duration::from_millis(ms));
        Measurement {
            took: Duration::from_millis(ms),
            samples,
            usage: ResourceUsage::default(),
        }
    }

    #[test]
    fn a_ratio_is_the_middle_one_of_those_in_one_round() {
        let rounds = [(10, 20), (20, 20), (40, 10)];
        let turns = Comparison {
            clients: 1,
            sides: ["alone", "beside the crowd"],
            rounds: rounds
                .map(|(one, other)| [counted(one), counted(other)])
                .into(),
            beside: vec![("waiters", 7)],
        };
        let wanted = "\"p50_ms\":{\"alone\":20.000,\"beside_the_crowd\":20.000,\"ratio\":1.000}";
        assert!(turns.json().contains(wanted), "{}", turns.json());
        assert!(
            turns.json().ends_with(",\"waiters\":7}\n"),
            "{}",
            turns.json()
        );
        let table = turns.table();
        let last = table
            .lines()
            .find(|line| line.starts_with("second / first"));
        let words: Vec<&str> = last.unwrap().split_whitespace().skip(4).collect();
        assert_eq!(words, ["1.00", "1.00", "1.00"]);
    }
}
