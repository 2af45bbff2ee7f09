//! A server refuses a request for the level of its cluster only if it knows that level.

use super::*;

fn remove_limit(world: &mut World, node: u64) -> Option<Reply> {
    let name = "builds".into();
    let tag = world.ask(node, Client::None, Ask::RemoveLimit { name });
    world.run(MS * 100);
    world.reply(tag).cloned()
}

#[test]
fn a_server_that_has_not_applied_the_log_asks_for_a_retry_and_not_for_an_upgrade() {
    let mut world = World::new(3);
    let later = Some(Reply::Failed(Failure::NoQuorum));
    assert_eq!(remove_limit(&mut world, 3), later, "in a new cluster");
    let reply = remove_limit(&mut world, 3);
    assert!(matches!(reply, Some(Reply::Decided { .. })), "{reply:?}");
    world.start(3);
    assert_eq!(remove_limit(&mut world, 3), later, "after a restart");
}
