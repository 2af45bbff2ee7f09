//! Parsers for the arguments of limits and work queues. Text values need double quotes, which
//! shells remove unless they stand in single ones. So an error shows what to type.

use super::words;
use std::fmt::Display;
use tenure_client::{Group, Key, Selector, Tags};
use tenure_core::machine::key::check_name;
use tenure_core::values::bare;

/// Parses `repo="web", user="ann"`.
pub(crate) fn pairs(text: &str) -> Result<Key, String> {
    with_hint(text, Key::from_pair_list, r#"repo="web", user="ann""#)
}

/// Parses `user, kind="build"`.
pub(crate) fn group(text: &str) -> Result<Group, String> {
    with_hint(text, Group::from_text, r#"user, kind="build""#)
}

/// Parses `kind="web" and name!="cart"`.
pub(crate) fn selector(text: &str) -> Result<Selector, String> {
    with_hint(text, Selector::parse, r#"kind="web" and name!="cart""#)
}

/// Parses `broken="disk"`.
pub(crate) fn taints(text: &str) -> Result<Tags, String> {
    with_hint(text, words::tags, r#"broken="disk""#)
}

/// Parses the name of a limit, an override or a work queue.
pub(crate) fn short_name(text: &str) -> Result<String, String> {
    let name = bare(text);
    check_name(name)?;
    Ok(name.to_owned())
}

fn with_hint<T, E: Display>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, E>,
    example: &str,
) -> Result<T, String> {
    parse(text).map_err(|error| {
        let (quoted, typed) = (with_quotes(text, None), with_quotes(text, Some("u32")));
        match parse(&quoted).is_ok() {
            true if typed != quoted && parse(&typed).is_ok() => format!(
                "a number needs a type, and text double quotes: write '{typed}' or '{quoted}'"
            ),
            true => format!("text needs double quotes, inside single ones: write '{quoted}'"),
            false => format!("{error}; an example, with all its quotes: '{example}'"),
        }
    })
}

/// Puts each word after a comparison sign in double quotes, unless it is a value already. A whole
/// number gets `number_type` instead, if there is one.
fn with_quotes(text: &str, number_type: Option<&str>) -> String {
    let (mut quoted, mut rest) = (String::new(), text);
    while let Some(sign) = rest.find(['=', '<', '>']) {
        let value = rest[sign..].trim_start_matches(['=', '<', '>', ' ']);
        quoted += &rest[..rest.len() - value.len()];
        let end = match value.strip_prefix('"') {
            Some(inside) => inside.find('"').map(|end| end + 2),
            None => value.find([',', '}', ')', ' ']),
        };
        let word;
        (word, rest) = value.split_at(end.unwrap_or(value.len()));
        match (Selector::parse(&format!("a={word}")), number_type) {
            (_, Some(kind)) if word.parse::<u64>().is_ok() => quoted += &format!("{word}{kind}"),
            (Ok(_), _) if word != "any" => quoted += word,
            _ => quoted += &format!("\"{}\"", word.trim_matches('\'')),
        }
    }
    quoted + rest
}

#[cfg(test)]
mod tests {
    use super::{group, pairs, selector, taints};

    #[test]
    fn an_error_shows_the_quotes_that_a_shell_has_removed() {
        let errors = [
            (pairs("repo=web").err(), r#"'repo="web"'"#),
            (pairs("a = 'é',b=5u8").err(), r#"'a = "é",b=5u8'"#),
            (pairs(r#"{a="x=y", n=5}"#).err(), r#"'{a="x=y", n="5"}'"#),
            (pairs("repo=web,").err(), r#"'repo="web", user="ann"'"#),
            (pairs("deploy/prod").err(), r#"'repo="web", user="ann"'"#),
            (group("user, kind=ci").err(), r#"'user, kind="ci"'"#),
            (selector("(a!=b or c>=d)").err(), r#"'(a!="b" or c>="d")'"#),
            (taints("broken=disk").err(), r#"'broken="disk"'"#),
        ];
        for (error, hint) in errors {
            assert!(
                error.as_ref().is_some_and(|it| it.ends_with(hint)),
                "{error:?}"
            );
        }
        assert_eq!(pairs(" {b=\"1\" ,a=1u8}\r\n"), pairs(r#"a=1u8, b="1""#));
    }
}
