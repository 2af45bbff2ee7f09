//! Makes some reports of founders late. That of a copy may also race the abort, and come again in a later
//! move.

use super::host::Host;
use super::move_progress::{MovePhase, MoveProgress};
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use tenure_core::base::ids::ChangeId;
use tenure_core::config::MoveStep;
use tenure_core::wire::groups::{GroupMessage, GroupRequest};

/// Acts before `host` sends a request to the server `to`.
pub(super) async fn delay_or_repeat(host: &Host, to: usize, request: &GroupRequest) {
    let sim = &host.sim;
    let GroupMessage::Founder(Some((id, step))) = &request.message else {
        return;
    };
    if !sim.world().has_faults() {
        return;
    }
    if sim.chance(100_000) {
        sim.spawn(repeat_later(host.clone(), to, request.clone()));
    }
    if matches!(step, MoveStep::Copied(..) | MoveStep::CopiedOffer(..)) {
        if sim.chance(500_000) {
            sim.spawn(repeat_in_later_pause(
                host.clone(),
                to,
                *id,
                request.clone(),
            ));
        }
        if sim.chance(150_000) {
            wait_until_abort_is_near(sim, *id).await;
        }
    }
}

async fn repeat_later(host: Host, to: usize, request: GroupRequest) {
    host.sim.sleep(host.sim.draw(10 * MS, 3_000 * MS)).await;
    drop(host.deliver(to, request).await);
}

async fn repeat_in_later_pause(host: Host, to: usize, id: ChangeId, request: GroupRequest) {
    let sim = &host.sim;
    let source = sim.world().servers[to].cluster();
    let is_later_pause = |it: &MoveProgress| {
        it.id > id && it.phase == MovePhase::Paused && Some(it.source) == source
    };
    if sim.wait_for_move(is_later_pause).await.is_some() {
        sim.world().marks.hit(Mark::MoveReportRepeated);
        drop(host.deliver(to, request).await);
    }
}

async fn wait_until_abort_is_near(sim: &Simulation, id: ChangeId) {
    let last = sim.world().last_move.clone();
    if let Some(paused) = last.filter(|it| it.position() == (id, MovePhase::Paused)) {
        let abort = paused.since + paused.plan.max_pause_ms * MS;
        let time = abort.saturating_sub(sim.now() + sim.draw(MS, 15 * MS));
        sim.sleep(time).await;
    }
}
