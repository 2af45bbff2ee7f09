//! Users' text stays text in all output.

use crate::commands::Service;
use serde_json::Value;

const ODD: &str = "a\u{202e}b\u{200b}c\u{1b}d\ne";
/// The escapes in any text, and those in the name of a lock.
const ESCAPED: [&str; 2] = [r"a\u202eb\u200bc", r#""a\u{202e}b\u{200b}c""#];

#[test]
fn invisible_characters_are_escaped_for_people_and_exact_in_json() {
    let service = Service::start();
    let run = |line: &str| {
        let line = line
            .replace("ODD", ODD)
            .replace("NAME", "a\u{202e}b\u{200b}c");
        let output = service.run(&Vec::from_iter(line.split(' ')));
        String::from_utf8([output.stdout, output.stderr].concat()).expect("it is text")
    };
    let json = |line: &str| -> Value { serde_json::from_str(&run(line)).expect(line) };
    let grant = json("acquire a --holder ODD --value ODD -o json");
    assert_eq!(grant["holder"], ODD);
    assert_eq!(json("show a -o json")["holders"][0]["holder"], ODD);
    assert!(run("history a -o json").contains(r#""holder":"a\u202eb\u200bc\u001bd\ne""#));
    let fence = &grant["fence"];
    for line in [
        "acquire NAME",
        "acquire \"NAME\"",
        "acquire a",
        "acquire a --ttl ODD",
        "lock a --try -- true",
        "explain a --wait 1s",
        "show a",
        "show \"NAME\"",
        "ls",
        "top",
        "history a",
        "verify \"NAME\" --fence 1",
        "limit add l --group k=\"NAME\" --max 1",
        "limit ls",
        "zone default ODD",
        &format!("verify a --fence {fence}"),
        &format!("revoke a --fence {fence} --reason ODD"),
    ] {
        let printed = run(line);
        assert!(
            ESCAPED.iter().any(|it| printed.contains(it)),
            "{line}: {printed}"
        );
        let is_raw =
            printed.contains(['\u{202e}', '\u{200b}', '\u{1b}']) || printed.contains("d\ne");
        assert!(!is_raw, "{line}: {printed}");
    }
    let forced = json(&format!(
        "force-unlock a --fence {fence} --reason r -o json"
    ));
    assert_eq!(forced["holder"], ODD);
}
