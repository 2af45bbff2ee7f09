//! Keeps two runs at once from leaving a mixture of their labels and limits, which no version guards.

use super::cluster::Cluster;
use super::connection::Connection;
use super::execute::{Executed, execute};
use super::file::StateFile;
use super::plan::{Step, plan};
use super::target_state::{PruneArgs, Target};
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_rt::clock;

const COMPARISONS_MAX: usize = 9;
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Sets the labels and limits of the file again, if another client has changed them during the `last` plan.
/// What others have only added stays, as if it had come after this run.
pub(super) async fn set_again(
    file: &StateFile,
    prune: &PruneArgs,
    mut last: Executed,
    connection: &mut Connection,
) -> Result<(), Exit> {
    let mut has_paused = false;
    for _ in 0..COMPARISONS_MAX {
        let cluster = Cluster::read(connection).await?;
        // A run that has changed the configuration after this one is the later one, and wins.
        if cluster.change() != last.change {
            return Ok(());
        }
        let target = Target::decide(file, &cluster, prune)?;
        let mut steps = plan(cluster.state(), target.state());
        steps.retain(|step| !step.item.is_in_config() && sets_a_value(step));
        if steps.is_empty() {
            return Ok(());
        }
        if has_paused {
            eprintln!(
                "tenure: another client has changed labels or limits meanwhile; setting them again"
            );
            last = execute(&steps, &cluster, connection).await?;
        } else {
            // A random pause lets one of two runs end before the other goes on.
            let share = getrandom::u32().map_err(Exit::system)?;
            clock::sleep((last.duration * 4).min(PAUSE_MAX) * share / u32::MAX).await;
        }
        has_paused = !has_paused;
    }
    // Devices may report their state by labels all the time. That must not fail a run.
    eprintln!(
        "tenure: warning: another client keeps changing labels or limits, so some may differ from the file"
    );
    Ok(())
}

fn sets_a_value(step: &Step<'_>) -> bool {
    step.new
        .is_some_and(|fields| fields.keys().any(|name| step.changes(name)))
}
