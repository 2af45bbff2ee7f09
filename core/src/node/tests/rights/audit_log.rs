//! Which requests are written to the audit log.

use super::*;
use crate::config::Unauthenticated;

#[test]
fn the_audit_log_hears_of_refusals_and_of_what_the_token_key_and_admins_do() {
    let mut world = world();
    let mut audit_events = |principal, request: ClientRequest| {
        world.notes.clear();
        world.principal = principal;
        let tag = world.submit(1, RetryIdentity::None, request);
        world.run(MS * 20);
        assert!(world.reply(tag).is_some());
        let notes = world.notes.iter().map(|(_, note)| note);
        let audit_events = notes.filter_map(|note| match note {
            OperatorEvent::Audited(audited) => Some(audited.finding.clone()),
            _ => None,
        });
        audit_events.collect::<Vec<_>>()
    };
    let allowed = |user: &str, verb, lock: Option<&str>| {
        Vec::from([AuditReason::Allowed {
            user: user.into(),
            verb,
            lock: lock.map(path),
            zone: "default".into(),
        }])
    };
    let inspect = |lock| ClientRequest::Read(Query::Inspect { key: path(lock) });
    let force = || {
        ClientRequest::Force(Force {
            key: path("deploy/prod"),
            fence: Fence::new(1),
            after_ms: None,
            cause: cause(),
        })
    };
    let allow = || configure_request(ChangeId::new(1), Change::RemoveUser("read".into()));
    // Everyday requests are not logged.
    assert_eq!(audit_events(key_of("lock"), acquire("deploy/prod", 0)), []);
    assert_eq!(audit_events(key_of("force"), force()), []);
    assert_eq!(audit_events(Principal::Root, inspect("deploy/prod")), []);
    assert_eq!(
        audit_events(Principal::Anonymous, inspect("deploy/prod")),
        []
    );
    let forced = audit_events(Principal::Root, force());
    assert_eq!(forced, allowed("root", Verb::Force, Some("deploy/prod")));
    assert_eq!(
        audit_events(key_of("admin"), allow()),
        allowed("admin", Verb::Admin, None)
    );
    let backup = audit_events(key_of("admin"), ClientRequest::Read(Query::Snapshot));
    assert_eq!(backup, allowed("admin", Verb::Backup, None));
    // Each refusal is reported. The log itself limits the number of lines.
    for _ in 0..3 {
        let refused = audit_events(key_of("read"), force());
        let [AuditReason::Refused(forbidden)] = &refused[..] else {
            panic!("{refused:?}");
        };
        assert_eq!((&*forbidden.user, forbidden.verb), ("read", Verb::Force));
    }
    let unknown = [AuditReason::Unknown(Unauthenticated::UnknownKey, None)];
    assert_eq!(
        audit_events(key_of("unknown"), inspect("deploy/prod")),
        unknown
    );
}
