use super::*;

fn parse_tags(text: &str) -> Result<Tags, KeyError> {
    Tags::from_text(text)
}

#[test]
fn a_set_of_pairs_is_read_as_it_is_written() {
    for (written, read) in [
        ("{}", ""),
        ("{}", "{}"),
        (r#"{env="prod", shard=5u8}"#, r#"shard=5u8, env="prod""#),
        (r#"{env="prod", shard=5u8}"#, r#"{shard=5u8,env="prod"}"#),
    ] {
        let tags = parse_tags(read).unwrap();
        assert_eq!(alloc::format!("{tags}"), written);
        assert_eq!(parse_tags(written).unwrap(), tags);
        assert_eq!(
            Tags::parse(Bytes::copy_from_slice(tags.as_bytes())),
            Ok(tags)
        );
    }
    assert!(Tags::NONE.pairs().is_empty());
}

#[test]
fn what_is_no_set_of_pairs_is_refused() {
    assert!(parse_tags("deploy/prod").is_err_and(|why| why != KeyError::Reserved));
    assert_eq!(parse_tags("_a=1u8"), Err(KeyError::Reserved));
    assert!(matches!(
        parse_tags("{a=1u8, a=2u8}"),
        Err(KeyError::Duplicate)
    ));
    for len in [TAGS_BYTES_MAX, 20 * TAGS_BYTES_MAX] {
        let long = "x".repeat(len);
        assert_eq!(
            parse_tags(&alloc::format!("a={long}")),
            Err(KeyError::TagsTooLong)
        );
        let pairs = [("a", Value::String(long))];
        assert_eq!(Tags::of(&pairs), Err(KeyError::TagsTooLong));
    }
    assert!(Tags::parse(Bytes::from_static(b"a")).is_err());
}

/// A taint is tolerated by name, type and value.
#[test]
fn taints_are_tolerated_one_by_one() {
    let tolerates = parse_tags(r#"{broken="disk", night=1u8}"#).unwrap();
    let cases = [
        ("", true),
        ("{night=1u8}", true),
        (r#"{night=1u8, broken="disk"}"#, true),
        ("{night=1u16}", false),
        (r#"{broken="cpu"}"#, false),
        (r#"{night=1u8, broken="disk", owner="bob"}"#, false),
    ];
    for (taints, is_tolerated) in cases {
        let taints = parse_tags(taints).unwrap();
        assert_eq!(
            tolerates.tolerate(taints.as_bytes()),
            is_tolerated,
            "{taints}"
        );
    }
    assert!(!Tags::NONE.tolerate(tolerates.as_bytes()));
}
