//! A run in a file: the seed, the drawn plan with its lists, and the violated property. The format
//! is TOML, like the configuration of servers, and can be edited by hand.

use crate::run::runner::{RunResult, run_plan};
use crate::run::trace::Verbosity;
use crate::scenario::{Plan, Scenario};
use serde::{Deserialize, Serialize};

/// A run with all its options.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RunCase {
    /// The property that the run violates, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub law: Option<String>,
    /// The seed for all that the plan does not fix.
    #[serde(with = "hex")]
    pub seed: u64,
    /// The options, faults and client decisions.
    pub plan: Plan,
}

impl RunCase {
    /// The run that `seed` draws for this scenario.
    pub fn draw(scenario: Scenario, seed: u64) -> Self {
        let plan = Plan::draw(scenario, seed);
        Self {
            law: None,
            seed,
            plan,
        }
    }

    /// Runs the case.
    pub fn run(&self, print: Verbosity) -> RunResult {
        run_plan(self.plan.clone(), self.seed, print)
    }

    /// The text of a file for `--replay`.
    pub fn to_toml(&self, commit: &str) -> String {
        let body = toml::to_string(self);
        let body = body.unwrap_or_else(|error| panic!("a plan is TOML: {error}"));
        let faults = self.plan.faults.len();
        let wishes = self.decision_count();
        format!(
            "# cargo sim --replay FILE   # at commit {commit}\n# {} servers, {} clients, {faults} faults, {wishes} wishes\n{body}",
            self.plan.servers, self.plan.load.clients
        )
    }

    /// Reads the text of such a file.
    pub fn from_toml(text: &str) -> Result<Self, String> {
        let case: Self = toml::from_str(text).map_err(|error| error.to_string())?;
        case.plan.validate()?;
        Ok(case)
    }

    /// The number of decisions of all clients.
    pub fn decision_count(&self) -> usize {
        self.plan.wishes.iter().map(|wishes| wishes.0.len()).sum()
    }
}

mod hex {
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(seed: &u64, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&format!("{seed:#x}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        let text = String::deserialize(from)?;
        let digits = text.strip_prefix("0x").unwrap_or(&text);
        u64::from_str_radix(digits, 16).map_err(|_| de::Error::custom(format!("{text} is no seed")))
    }
}
