//! Waiting workers are woken, and searches end, whatever happens to the groups of channels.

use super::*;
use crate::machine::level::Notice;

#[test]
fn a_worker_that_waited_before_the_rise_of_the_level_gets_the_next_permit() {
    let mut world = World::at(Level::IN_TIME, Limits::default());
    world.limit("per-tenant", "tenant", 1);
    let holder = world.get(&job(r#"tenant="a""#, 0));
    world.run(&push_to(r#"tenant="a""#, 0));
    let (worker, _) = world.queued(Client::None, wait(""));
    let level = Level::SENDER_TIME.get();
    world.entry(
        EntryKind::Batch,
        &[codec::encode_notice(Notice::Rise { level })],
    );
    assert_eq!(offers(&world.run(&give_back(&holder))), [worker]);
}
