//! Each condition that admits someone is violated alone, for each shape of rule and key.
//!
//! The conditions on the signature of an ID token and on a certificate have inputs in `fuzz/corpus`.

use super::*;
use crate::base::limits::SIGNED_KEY_MS_MAX;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use hmac::{Hmac, KeyInit as _};

const NOW: TimeOfDay = TimeOfDay::from_millis(1_800_000_000_000);

/// Claims by name. A value with commas is a list.
#[derive(Clone, Debug)]
struct Token(BTreeMap<&'static str, &'static str>);

impl Token {
    /// The same token with other claims. An empty value removes one.
    fn with(&self, claims: &'static str) -> Self {
        let mut changed = self.0.clone();
        changed.extend(
            claims
                .split_whitespace()
                .map(|claim| claim.split_once('=').unwrap()),
        );
        changed.retain(|_, value| !value.is_empty());
        Self(changed)
    }
}

impl TokenClaims for Token {
    fn string(&self, claim: &str) -> Option<&str> {
        let value = self.0.get(claim.trim_start_matches('/'))?;
        (!value.contains(',')).then_some(value)
    }

    fn values(&self, claim: &str) -> Vec<String> {
        let value = self.0.get(claim.trim_start_matches('/'));
        value
            .into_iter()
            .flat_map(|list| list.split(','))
            .map(String::from)
            .collect()
    }
}

fn signer_with(token_key: u8) -> KeySigner {
    KeySigner::new(vec![Hmac::new_from_slice(&[token_key; 32]).unwrap()])
}

fn trust_rule(claims: &str, name_claim: &str, is_for_people: bool) -> TrustRule {
    let redirect = is_for_people.then(|| "https://locks.example/ui".into());
    TrustRule {
        claims: claims
            .split(' ')
            .map(|claim| ClaimCondition::parse(claim).unwrap())
            .collect(),
        name_claim: name_claim.into(),
        redirect_uris: redirect.into_iter().collect(),
        ..TrustRule::sample("qa", 1)
    }
}

#[test]
fn a_token_must_meet_each_condition_of_each_shape_of_trust_rule() {
    let valid = Token(BTreeMap::new())
        .with("iss=https://login.example aud=locks sub=7 groups=all,qa site=perth email=ann@example.com email_verified=true");
    let always = [
        "iss=",
        "iss=https://login.example/",
        "aud=",
        "aud=shop",
        "aud=LOCKS",
    ];
    let of_group = ["groups=", "groups=all,qa-2"];
    let of_site = ["site=", "site=pert"];
    let of_subject = ["sub=", "sub=7,8"];
    let of_address = ["email=", "email_verified=", "email_verified=false"];
    let of_people = ["azp=shop", "aud=locks,shop", "aud=locks,shop azp=shop"];
    let shapes: [(&str, &str, &[&[&str]]); 7] = [
        ("groups=qa", "sub", &[&of_group, &of_subject]),
        (
            "groups=qa site=perth",
            "/sub",
            &[&of_group, &of_site, &of_subject],
        ),
        ("groups=qa groups=all", "sub", &[&of_group, &of_subject]),
        ("groups=qa", "email", &[&of_group, &of_address]),
        ("groups=qa", "/email", &[&of_group, &of_address]),
        ("email=ann@example.com", "sub", &[&of_address, &of_subject]),
        (
            "site=perth /email=ann@example.com",
            "sub",
            &[&of_site, &of_address, &of_subject],
        ),
    ];
    let all = [
        &always[..],
        &of_group,
        &of_site,
        &of_subject,
        &of_address,
        &of_people,
    ]
    .concat();
    for (claims, name_claim, conditions) in shapes {
        for is_for_people in [false, true] {
            let rule = trust_rule(claims, name_claim, is_for_people);
            assert!(rule.name_for(&valid).is_ok(), "{rule:?}");
            assert!(
                rule.name_for(&valid.with("aud=locks,shop azp=locks"))
                    .is_ok(),
                "{rule:?}"
            );
            for change in &all {
                let is_violation = always.contains(change)
                    || conditions.concat().contains(change)
                    || is_for_people && of_people.contains(change);
                let name = rule.name_for(&valid.with(change));
                assert_eq!(name.is_err(), is_violation, "{change} for {rule:?}");
            }
        }
    }
}

#[test]
fn each_shared_claim_alone_makes_no_rule() {
    let shared = "iss aud azp nonce email_verified ref ref_path ref_type ref_protected environment event_name pipeline_source workflow \
        base_ref head_ref environment_protected deployment_tier runner_environment project_visibility repository_visibility \
        user_access_level name given_name family_name nickname";
    assert_eq!(trust_rule("groups=qa", "sub", false).check(), Ok(()));
    for claim in shared
        .split_whitespace()
        .flat_map(|claim| [claim.into(), format!("/{claim}")])
    {
        for is_for_people in [false, true] {
            let matches_only_it = trust_rule(&format!("{claim}=x"), "sub", is_for_people);
            assert!(matches_only_it.check().is_err(), "{claim}");
            assert!(
                trust_rule("groups=qa", &claim, is_for_people)
                    .check()
                    .is_err(),
                "{claim}"
            );
        }
    }
}

#[test]
fn each_bound_of_a_trust_rule_counts_alone() {
    let faults: [fn(&mut TrustRule); 11] = [
        |rule| rule.issuer = "https://".into(),
        |rule| rule.issuer = "https://a@login.example".into(),
        |rule| rule.issuer.push_str("?tenant=1"),
        |rule| rule.audience.push('\n'),
        |rule| rule.name_claim.clear(),
        |rule| rule.claims.extend(ClaimCondition::parse("site=")),
        |rule| rule.claims.extend(ClaimCondition::parse("=perth")),
        |rule| {
            rule.redirect_uris
                .extend(["https://locks.example/*".into()])
        },
        |rule| rule.key_ttl_ms = 999,
        |rule| rule.key_ttl_ms = SIGNED_KEY_MS_MAX + 1,
        |rule| rule.longest_key_ttl_ms = SIGNED_KEY_MS_MAX + 1,
    ];
    for is_for_people in [false, true] {
        let mut valid = trust_rule("groups=qa", "sub", is_for_people);
        valid.key_ttl_ms = 1000;
        valid.longest_key_ttl_ms = SIGNED_KEY_MS_MAX;
        assert_eq!(valid.check(), Ok(()));
        for fault in faults {
            let mut rule = valid.clone();
            fault(&mut rule);
            assert!(rule.check().is_err(), "{rule:?}");
        }
    }
}

#[test]
fn a_trust_rule_keeps_its_id_and_keys_only_if_it_admits_the_same_tokens() {
    let old = trust_rule("groups=qa", "sub", false);
    let shared = changed(&genesis(), &Change::Trust(Box::new(old.clone())));
    let changes: [fn(&mut TrustRule); 6] = [
        |rule| rule.user.push('s'),
        |rule| rule.issuer.push('s'),
        |rule| rule.audience.push('s'),
        |rule| rule.name_claim = "email".into(),
        |rule| rule.claims.extend(ClaimCondition::parse("site=perth")),
        |rule| {
            rule.redirect_uris
                .extend(["https://locks.example/ui".into()])
        },
    ];
    let successor_id = |rule| {
        let id = TrustRuleId([2; 4]);
        shared.rights().as_successor(TrustRule { id, ..rule }).id
    };
    assert_eq!(successor_id(old.clone()), old.id);
    for change in changes {
        let mut new = old.clone();
        change(&mut new);
        assert_ne!(successor_id(new.clone()), old.id, "{new:?}");
        assert!(try_change(&shared, &Change::Trust(Box::new(new))).is_err());
    }
}

#[test]
fn a_signed_key_needs_its_token_key_its_rule_and_its_time() {
    for is_for_people in [false, true] {
        let rule = trust_rule("groups=qa", "sub", is_for_people);
        let sibling = TrustRule::sample("qa", 2);
        let with_sibling = changed(&genesis(), &Change::Trust(Box::new(sibling)));
        let with_both = changed(&with_sibling, &Change::Trust(Box::new(rule.clone())));
        let key = signer_with(7).issue(&Rights::default(), &rule, "ann", NOW, None, "20cd");
        let Principal::Signed(proof) = Identity::of_api_key(key).principal else {
            panic!("it is signed");
        };
        let is_admitted = |token_key, shared: &SharedConfig, age_ms| {
            let signer = signer_with(token_key);
            let now = NOW.plus(Duration::from_millis(age_ms));
            signer.authenticate(&proof, shared.rights(), now).is_ok()
        };
        assert!(is_admitted(7, &with_both, rule.key_ttl_ms - 1));
        assert!(!is_admitted(8, &with_both, 0));
        assert!(!is_admitted(7, &with_sibling, 0));
        assert!(!is_admitted(7, &with_both, rule.key_ttl_ms));
        let without_signer =
            with_both
                .rights()
                .authenticate(Principal::Signed(proof), ClusterTime::ZERO, NOW);
        assert!(without_signer.is_err());
    }
}

#[test]
fn the_signature_covers_each_part_that_a_client_could_take_from_another_key() {
    let signer = signer_with(7);
    let rules = [1, 2].map(|id| TrustRule::sample("qa", id));
    let shared = rules.iter().fold(genesis(), |shared, rule| {
        changed(&shared, &Change::Trust(Box::new(rule.clone())))
    });
    let later = NOW.plus(Duration::from_secs(1));
    let proof_in = |key: String| match Identity::of_api_key(key).principal {
        Principal::Signed(proof) => proof.to_hex(),
        other => panic!("{other:?}"),
    };
    let own = proof_in(signer.issue(&Rights::default(), &rules[0], "ann", NOW, None, "20cd"));
    let signature_at = own.len() - 32;
    for other in [
        signer.issue(&Rights::default(), &rules[1], "ann", NOW, None, "20cd"),
        signer.issue(&Rights::default(), &rules[0], "bob", NOW, None, "20cd"),
        signer.issue(&Rights::default(), &rules[0], "ann", later, None, "20cd"),
        signer.issue(
            &Rights::default(),
            &rules[0],
            "ann",
            NOW,
            Some("11111111"),
            "20cd",
        ),
        signer.issue(&Rights::default(), &rules[0], "ann", NOW, None, "20ce"),
    ] {
        let other = proof_in(other);
        let is_admitted = |signed: &str| {
            let proof =
                SignedProof::from_hex(&[&other[..signature_at], &signed[signature_at..]].concat());
            signer
                .authenticate(&proof.unwrap(), shared.rights(), NOW)
                .is_ok()
        };
        assert!(is_admitted(&other) && !is_admitted(&own), "{other}");
    }
}

#[test]
fn a_signed_key_with_another_name_is_no_signed_key() {
    let key = signer_with(7).issue(
        &Rights::default(),
        &TrustRule::sample("qa", 1),
        "ann",
        NOW,
        None,
        "20cd",
    );
    assert!(SignedKey::parse(&key).is_some());
    assert_eq!(SignedKey::parse(&key.replace("616e6e_", "626f62_")), None);
}

#[test]
fn acting_for_another_user_needs_each_of_its_conditions() {
    let rule = TrustRule::sample("qa", 1);
    let shared = changed(&genesis(), &Change::Trust(Box::new(rule.clone())));
    let signed = signer_with(7).issue(&Rights::default(), &rule, "ann", NOW, None, "20cd");
    let signed = Identity::of_api_key(signed).principal;
    let is_allowed = |principal, user, name: Option<&str>| {
        let on_behalf_of = name.map(Box::from);
        let identity = Identity {
            principal,
            on_behalf_of,
        };
        identity.check_delegation(user, shared.rights()).is_ok()
    };
    let longest = "a".repeat(PRINCIPAL_BYTES_MAX - "dfs+".len());
    for service in [
        Principal::Key(KeyHash::of("k")),
        Principal::Certificate("dfs"),
    ] {
        assert!(is_allowed(service, "dfs", Some(&longest)) && is_allowed(service, "qa", None));
        assert!(
            !is_allowed(service, "qa", Some("ann")),
            "it could pose as someone who signs in"
        );
        for name in [
            "",
            "a+b",
            "a*",
            " a",
            "a\n",
            "\u{e9}",
            &format!("{longest}a"),
        ] {
            assert!(!is_allowed(service, "dfs", Some(name)), "{name:?}");
        }
    }
    assert!(is_allowed(signed, "qa", Some("ann")));
    assert!(!is_allowed(signed, "qa", Some("bob")) && !is_allowed(signed, "qa", None));
}

#[test]
fn each_shape_of_user_in_a_permission_admits_exactly_its_users() {
    let users = "ci ci-2 c ci+ann ci-2+ann dfs+ci cert:ci cert:ci+ann anonymous";
    // The pattern, its users if the permission has a quota, and the further ones if it has none.
    for (pattern, with_quota, without_quota) in [
        ("ci", "ci", "ci+ann"),
        ("ci+*", "ci ci+ann", ""),
        ("ci*", "ci ci-2", "ci+ann ci-2+ann"),
        ("c*", "ci ci-2 c", "ci+ann ci-2+ann"),
        ("cert:ci", "cert:ci", "cert:ci+ann"),
        ("cert:ci+*", "cert:ci cert:ci+ann", ""),
        ("cert:*", "cert:ci", "cert:ci+ann"),
        (
            "*",
            "ci ci-2 c cert:ci",
            "ci+ann ci-2+ann dfs+ci cert:ci+ann",
        ),
    ] {
        let one = NonZeroU32::new(1);
        for quota in [
            UserQuota::NONE,
            UserQuota {
                locks: one,
                rate: None,
            },
            UserQuota {
                locks: None,
                rate: one,
            },
        ] {
            let mut permission = rule(pattern, Verb::Lock, Locks::All, None);
            permission.right.quota = quota;
            let rights = with_rules(core::slice::from_ref(&permission));
            for user in users.split(' ') {
                let is_in = |list: &str| list.split(' ').any(|listed| listed == user);
                let expected =
                    is_in(with_quota) || quota == UserQuota::NONE && is_in(without_quota);
                let is_permitted = rights
                    .permitted_locks(user, Verb::Lock, None)
                    .contains_all();
                assert_eq!(is_permitted, expected, "{user} by {permission:?}");
                assert_eq!(
                    permission.applies_to(user),
                    expected,
                    "{user} by {permission:?}"
                );
            }
        }
    }
}
