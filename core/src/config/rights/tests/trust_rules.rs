//! Which trust rules can be added, and what becomes of them.

use super::*;
use crate::base::limits::TRUST_RULE_BYTES_MAX;
use alloc::boxed::Box;

fn trust(rule: TrustRule) -> Change {
    Change::Trust(Box::new(rule))
}

fn with_claims(issuer: &str, claims: &str) -> TrustRule {
    TrustRule {
        issuer: issuer.into(),
        claims: claims
            .split_whitespace()
            .map(|it| ClaimCondition::parse(it).unwrap())
            .collect(),
        ..TrustRule::sample("ci", 1)
    }
}

#[test]
fn a_rule_that_would_admit_strangers_is_refused() {
    let github = "https://token.actions.githubusercontent.com";
    for (issuer, wide, narrow) in [
        (
            github,
            "ref=main environment=prod actor=ann job_workflow_ref=a/b",
            "repository_owner_id=42",
        ),
        (
            "https://GitLab.com/",
            "ref=main environment=prod user_login=ann",
            "namespace_id=42",
        ),
        ("https://accounts.google.com", "locale=en", "hd=example.com"),
        (
            "https://git.example",
            "/ref=main project_visibility=private name=Ann",
            "groups=qa",
        ),
        ("https://git.example", "", "sub=7"),
    ] {
        let refusal = with_claims(issuer, wide).check().unwrap_err();
        assert!(refusal.contains("would admit"), "{issuer}: {refusal}");
        assert_eq!(
            with_claims(issuer, &[wide, narrow].join(" ")).check(),
            Ok(())
        );
    }
}

#[test]
fn each_invalid_part_of_a_rule_is_refused() {
    let faults: [fn(&mut TrustRule); 10] = [
        |it| it.user = "root".into(),
        |it| it.user = "cert:a".into(),
        |it| it.issuer = "http://login.example".into(),
        |it| it.audience.clear(),
        |it| it.audience = "a".repeat(TRUST_RULE_BYTES_MAX),
        |it| it.name_claim = "name".into(),
        |it| it.key_ttl_ms = YEAR_MS,
        |it| it.key_ttl_ms = 12,
        |it| it.redirect_uris = ["http://locks.example/ui".into()].into(),
        |it| it.claims = [ClaimCondition::parse("sub=repo:acme/*").unwrap()].into(),
    ];
    for fault in faults {
        let mut rule = TrustRule::sample("ci", 1);
        fault(&mut rule);
        assert_eq!(refused(&genesis(), &trust(rule)), ChangeConflict::Malformed);
    }
}

#[test]
fn a_user_has_one_issuer_and_one_name_claim() {
    let shared = changed(&genesis(), &trust(TrustRule::sample("ci", 1)));
    let others: [fn(&mut TrustRule); 2] = [
        |it| it.issuer.push('s'),
        |it| it.name_claim = "email".into(),
    ];
    for change in others {
        let mut rule = TrustRule::sample("ci", 2);
        change(&mut rule);
        assert_eq!(refused(&shared, &trust(rule)), ChangeConflict::OtherIssuer);
    }
}

#[test]
fn only_the_port_of_a_loopback_redirect_may_vary() {
    let rule = TrustRule {
        redirect_uris: ["https://locks.example/ui", "http://127.0.0.1/callback"]
            .map(String::from)
            .into(),
        ..TrustRule::sample("qa", 1)
    };
    assert!(
        rule.allows_redirect("https://locks.example/ui")
            && rule.allows_redirect("http://127.0.0.1:8250/callback")
    );
    for foreign in [
        "https://locks.example:8443/ui",
        "https://locks.example/ui/x",
        "http://127.0.0.1.example/callback",
        "http://127.0.0.1:1@a.example/callback",
        "http://127.0.0.1:1/other",
        "",
    ] {
        assert!(!rule.allows_redirect(foreign), "{foreign}");
    }
}

#[test]
fn a_shorter_ttl_keeps_the_id_and_the_life_of_earlier_keys() {
    let first = TrustRule::sample("ci", 1);
    let mut shared = changed(&genesis(), &trust(first.clone()));
    for key_ttl_ms in [2000, 1000] {
        let rule = TrustRule {
            id: TrustRuleId::default(),
            key_ttl_ms,
            ..first.clone()
        };
        shared = changed(&shared, &trust(shared.rights.as_successor(rule)));
    }
    assert_eq!(
        shared.rights.find_trust_rule(first.id).unwrap().key_ttl_ms,
        1000
    );
    assert_eq!(
        shared.rights.longest_signed_key_life(),
        Duration::from_secs(10)
    );
}

#[test]
fn the_most_rules_are_stored_and_leave_with_their_user() {
    let large = |id| {
        trust(TrustRule {
            audience: "a".repeat(TRUST_RULE_BYTES_MAX - 50),
            ..TrustRule::sample("ci", id)
        })
    };
    let full = (0..)
        .take(TRUST_RULES_MAX)
        .fold(genesis(), |shared, id| changed(&shared, &large(id)));
    assert_eq!(SharedConfig::parse(&full.encode()).as_ref(), Ok(&full));
    assert!(full.level_to_copy().is_some());
    assert_eq!(refused(&full, &large(200)), ChangeConflict::TrustRules);
    assert_eq!(
        changed(&full, &Change::RemoveUser("ci".into()))
            .rights
            .trust_rules(),
        []
    );
}
