//! The results of hunts, in a file of tab-separated columns.

use std::fs;
use std::path::Path;

/// The first line of the file. It is not read as a result, because `patch` is no number.
const HEAD: &str = "mutant\tpatch\tkilled by\tseed\tCPU s\tscenario\tgroup\n";

/// The result of one mutant's hunt.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Verdict {
    /// The name of the mutant and its file.
    pub name: String,
    /// The hash of what the patch did when it was hunted.
    pub patch_hash: u64,
    /// The property that the mutant violated; none if it survived.
    pub killed_by: Option<String>,
    /// The seed that found the mutant.
    pub seed: String,
    /// CPU seconds of the hunt.
    pub cpu_s: String,
    /// The scenario in which that seed found the mutant.
    pub scenario: String,
    /// The group of deliberate bugs to which it belongs.
    pub group: String,
}

impl Verdict {
    /// The mutant's line in the file.
    pub fn to_line(&self) -> String {
        let killed_by = self.killed_by.as_deref().unwrap_or("LIVES");
        let patch = format!("{:016x}", self.patch_hash);
        [
            &self.name,
            &patch,
            killed_by,
            &self.seed,
            &self.cpu_s,
            &self.scenario,
            &self.group,
        ]
        .join("\t")
    }

    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split('\t').map(str::to_owned);
        let name = fields.next()?;
        let patch = fields.next()?;
        let killed_by = fields.next()?;
        let mut field = || fields.next().unwrap_or_default();
        Some(Self {
            name,
            patch_hash: u64::from_str_radix(&patch, 16).ok()?,
            killed_by: (killed_by != "LIVES").then_some(killed_by),
            seed: field(),
            cpu_s: field(),
            scenario: field(),
            group: field(),
        })
    }

    /// The number at the start of its name.
    fn number(&self) -> u64 {
        let digits = self.name.split('-').next().unwrap_or_default();
        digits.parse().unwrap_or(u64::MAX)
    }
}

/// Reads the results from a file; none if there is no file.
pub fn read_results(path: &Path) -> Vec<Verdict> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().filter_map(Verdict::parse).collect()
}

/// Writes the results to a file, ordered by the numbers of the mutants.
pub fn write_results(path: &Path, verdicts: &mut [Verdict]) -> Result<(), String> {
    verdicts.sort_by_key(Verdict::number);
    let lines = verdicts.iter().map(|verdict| verdict.to_line() + "\n");
    // The file is replaced as a whole, because a run may be ended at any time.
    let unfinished = path.with_extension("new");
    let text = std::iter::once(HEAD.to_owned()).chain(lines);
    let written = fs::write(&unfinished, text.collect::<String>());
    let named = written.and_then(|()| fs::rename(&unfinished, path));
    named.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
