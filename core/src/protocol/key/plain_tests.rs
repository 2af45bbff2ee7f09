//! The plain form of pairs, and of selectors.

use super::{Key, NameLint, is_exact_pair_syntax};
use crate::protocol::limit_group_pattern::Group;
use crate::protocol::selector::Selector;
use crate::protocol::session_name;
use alloc::format;
use alloc::string::ToString;
use bytes::Bytes;
use proptest::prelude::*;

#[test]
fn plain_pairs_mean_their_exact_form() {
    for (plain, exact) in [
        ("image=cat.png", r#"{image="cat.png"}"#),
        ("id=5, ok=true,", r#"{id="5", ok="true"}"#),
        (
            "größe=é,url=https://a/b#c",
            r#"{"größe"="é", url="https://a/b#c"}"#,
        ),
        ("a='x, y',b=''", r#"{a="x, y", b=""}"#),
        ("a=3f45,b=0xzz,c=5u8", r#"{a="3f45", b="0xzz", c=5u8}"#),
        (r#"{"a":"5u8","b":-1.5e3}"#, r#"{a="5u8", b="-1.5e3"}"#),
        (r#"a="x\u200b""#, "{a=\"x\u{200b}\"}"),
        (r#"{"a\n" : "\ud83d\ude00\/"}"#, r#"{"a\u{a}"="😀/"}"#),
    ] {
        assert_eq!(Key::from_pair_list(plain).unwrap().to_string(), exact);
        assert!(
            is_exact_pair_syntax(exact) && !is_exact_pair_syntax(plain),
            "{plain}"
        );
    }
    for plain in [
        "repo user,kind=ci",
        "repo=any,user=ANY,kind=ci",
        r#"{"repo": null, "user": null, "kind": "ci"}"#,
    ] {
        assert_eq!(
            Group::from_text(plain).unwrap().to_string(),
            r#"kind="ci", repo, user"#
        );
    }
}

#[test]
fn json_may_give_a_value_its_type() {
    for (json, exact) in [
        (r#"{"a": {"type": "u8", "value": 5}}"#, "{a=5u8}"),
        (r#"{"a": {"value": "-5", "type": "I64",}}"#, "{a=-5i64}"),
        (r#"{"a": {"type": "bytes", "value": "00ff"}}"#, "{a=0x00ff}"),
        (r#"{"a": {"Type": 12, "Data": 1.5}}"#, "{a=1.5f64}"),
        (
            r#"{ "KeyValues": {"a": {"DataType": 12, "Value": "}"}}, }"#,
            r#"{a="}"}"#,
        ),
        (
            r#"{"KeyValues": {"type": "u8", "value": 5}}"#,
            "{KeyValues=5u8}",
        ),
    ] {
        assert_eq!(Key::from_pair_list(json).unwrap().to_string(), exact);
        assert!(!is_exact_pair_syntax(json), "{json}");
    }
    let group = Group::from_text(r#"{"a": {"Type": 1024}, "b": {"Type": 1024, "Data": null}}"#);
    assert_eq!(group.unwrap().to_string(), "a, b");
}

#[test]
fn a_likely_mistake_never_becomes_text() {
    for wrong in [
        "a=",
        "a=,b=1",
        "a=300u8",
        "a=-1u8",
        "a=0xabc",
        "a=b;c=d",
        "a=my job",
        "a=*",
        "a=$REPO",
        "a=“web”",
        "a=b\u{200b}",
        "a=b\u{202c}",
        "a=b\u{fe0f}",
        "a=any",
        "{a=Any}",
        r#"a="C:\temp""#,
        "a='b",
        "a=\"b",
        "a=b,,",
        r#"{"a":null}"#,
        r#"{"a":b}"#,
        r#"{"a":{"type":"u8","value":300}}"#,
        r#"{"a":{"type":"u8","value":5,"value":6}}"#,
        r#"{"a":{"type":"string","value":5}}"#,
        r#"{"a":{"Type":1024}}"#,
        r#"{"KeyValues":{"type":"u8","value":300}}"#,
        r#"{"KeyValues":{"a":{"Type":1,"Data":5}},"b":"c"}"#,
        r#"{"a":"\ud83d"}"#,
    ] {
        assert!(Key::from_pair_list(wrong).is_err(), "{wrong}");
    }
    assert!(Group::from_text("title=my job").is_err());
    for wrong in [
        "size>=-5",
        "size>9GB",
        "v<v1.9",
        "a=ANY",
        "a!=any,b=c",
        "a=b c=d",
        "a===b",
        ",",
        "a=b,,c=d",
    ] {
        assert!(Selector::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_plain_selector_is_rewritten_for_the_log() {
    for (plain, exact) in [
        ("a=b,c!=5", r#"a="b" and c!="5""#),
        (
            "(a == b OR c>d) And e=any,",
            r#"(a = "b" or c>"d") and e=any"#,
        ),
        (
            "a:u8..u64, _pairs<3, b>=5u8",
            "a:u8..u64 and _pairs<3 and b>=5u8",
        ),
        ("größe=1,a:U8", r#""größe"="1" and a:u8"#),
        ("\n{_path=a}", r#"_path="a""#),
        (r#""a\u200b">"9\u200b""#, "\"a\u{200b}\">\"9\u{200b}\""),
        (r#"{"a:b": "any", "c": 1}"#, r#""a:b"="any" and c="1""#),
    ] {
        assert_eq!(Selector::parse(plain).unwrap().to_string(), exact);
        assert!(Selector::parse_exact(plain).is_err(), "{plain}");
    }
    let error = Selector::parse("a=b,c=d e").unwrap_err().to_string();
    assert_eq!(error, "at byte 8: expected and, or, or the end");
}

#[test]
fn many_selectors_are_joined_without_deep_nesting() {
    let one = Selector::parse("a=b or c=d").unwrap();
    let and = |all: Selector, _| Selector::parse(&all.both_as_text(&one)).unwrap();
    let all = (1..20).fold(one.clone(), and);
    assert_eq!(
        all.to_string(),
        alloc::vec![format!("({one})"); 20].join(" and ")
    );
}

#[test]
fn names_and_identifiers_of_earlier_versions_keep_their_meaning() {
    for (path, lint) in [
        ("env=prod", Some(NameLint::PlainPairs)),
        ("a/*", Some(NameLint::Wildcard)),
        ("a/*.txt", Some(NameLint::Wildcard)),
        ("a\u{202a}", Some(NameLint::Invisible)),
        ("a\u{200d}", Some(NameLint::Invisible)),
        ("👩\u{200d}💻", None),
        (r"a\u200b", Some(NameLint::Escape)),
        (r"C:\u1234", None),
        ("logs/day=7", None),
    ] {
        let key = Key::from_text(path).unwrap();
        assert_eq!((key.path().as_deref(), key.doubt()), (Some(path), lint));
        assert!(!lint.is_some_and(NameLint::is_slip));
    }
    for text in [
        "app=web",
        "{app=web}",
        r#"app="web""#,
        r#"{"app":"web"}"#,
        r#"{app="web",}"#,
    ] {
        assert_eq!(session_name::canonicalize(&Bytes::from(text)), text);
        assert_eq!(
            session_name::parse_identifier_pairs(text.as_bytes()),
            Some(Key::from_text(r#"{app="web"}"#))
        );
    }
}

proptest! {
    #[test]
    fn whatever_is_read_is_written_in_the_exact_form(text in r#"([ab5é]{1,2}(==|=|!=|<|:| )?["']?[ab5é]{0,2}(u8)?["']?(,| AND |\)| )?){1,3}"#) {
        if let Ok(selector) = Selector::parse(&text) {
            prop_assert_eq!(Selector::parse_exact(&selector.to_string()), Ok(selector));
        }
        if let Ok(key) = Key::from_pair_list(&text) {
            prop_assert!(is_exact_pair_syntax(&key.to_string()));
            let in_braces = format!("{{{text}}}");
            prop_assert!(Selector::parse(&in_braces).unwrap().matches(key.as_bytes()));
        }
    }
}
