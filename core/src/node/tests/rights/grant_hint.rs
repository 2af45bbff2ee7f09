//! The right that a refusal names allows the request, and texts of users stay out of it.

use super::*;
use crate::node::output::{DeniedTarget, Forbidden};
use alloc::format;
use alloc::string::ToString;

/// The locks in the command of a refusal, as a server reads them from an admin.
fn advised_right(target: DeniedTarget) -> Right {
    let forbidden = Forbidden {
        user: "ci".into(),
        verb: Verb::Lock,
        target,
        zone: "default".into(),
        likely_zones: Vec::new(),
    };
    let text = forbidden.to_string();
    let (_, locks) = text.rsplit_once("allow 'ci' 'lock ").unwrap();
    right(
        Verb::Lock,
        locks.strip_suffix("' --zone 'default'").unwrap().trim(),
        Some(0),
    )
}

#[test]
fn the_advised_right_is_valid_and_covers_all_that_the_request_takes() {
    let long = "é".repeat(200);
    let same = |lock: &str| (lock.to_string(), lock.to_string());
    let worker = "{_queue=\"mails\", _take=\"oldest\"}";
    for (requested, taken) in [
        same(" spaces "),
        same("LOCKS"),
        same("a*"),
        same("line\nend"),
        same(&long),
        same(&format!("*{long}")),
        same(&format!("{{a=\"{long}\"}}")),
        same(&format!("{{_queue=\"q\", a=\"{long}\", b=1u8}}")),
        same(&format!("{{_team=\"db\", a=\"{long}\"}}")),
        (worker.into(), "{_queue=\"mails\", to=\"ann\"}".into()),
    ] {
        let [requested, taken] = [requested, taken].map(|lock| Key::from_text(&lock).unwrap());
        let mut world = World::new(1);
        world.run(MS * 50);
        add_user(
            &mut world,
            "ci",
            advised_right(DeniedTarget::Lock(requested.clone())),
        );
        let rights = world.nodes[&1].view().machine.shared_config().rights();
        let reach = rights.permitted_locks("ci", Verb::Lock, Some(ZoneId::new(0)));
        for lock in [requested, taken] {
            let is_private = lock.is_private_for("ci", rights, &reach);
            assert!(reach.contains(lock.as_bytes()) && !is_private, "{lock}");
        }
    }
    for target in [DeniedTarget::AnyLock, DeniedTarget::OtherLock] {
        assert_eq!(advised_right(target), right(Verb::Lock, "*", Some(0)));
    }
}

#[test]
fn a_name_that_no_zone_can_have_is_in_no_refusal() {
    let request = ClientRequest::Elsewhere {
        zone: "x\nusers changed".into(),
        body: Box::new(acquire("deploy/prod", 0)),
    };
    let reply = request_as(&mut world(), "lock", request);
    assert_eq!(reply, Reply::Failed(Failure::NoSuchZone));
}
