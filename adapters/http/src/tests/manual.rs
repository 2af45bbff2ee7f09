//! Runs the manual's examples with curl: those of each page in order, with one server.

use super::test_server::{TestResponse, World, test};
use http::Method;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use tenure_rt::spawn;

/// Examples for statements of the manual that have none there.
const MORE: &str = include_str!("more.txt");

/// The examples that the generated page of routes shows.
pub(super) const ROUTE_EXAMPLES: &str = "adapters/http/src/tests/route_examples.txt";

pub(super) fn path_of_page(path: &str) -> String {
    format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))
}

/// A page is not built in, since an edit of it would then rebuild all tests.
pub(super) fn read_page(path: &str) -> String {
    std::fs::read_to_string(path_of_page(path)).expect("the page exists")
}

/// A curl command, with the options that the manual uses.
#[derive(Debug, Default)]
struct Curl {
    method: Option<String>,
    address: String,
    headers: Vec<String>,
    body: String,
}

/// Splits a line into words like a shell, with `'…'` as quotes.
fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    for letter in line.chars() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            ' ' if !is_quoted => words.push(String::new()),
            _ => words.last_mut().expect("there is one").push(letter),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn encoded(value: &str) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~".contains(byte);
    let bytes = value.bytes().map(|byte| match is_plain(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    });
    bytes.collect()
}

impl FromStr for Curl {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut curl = Self::default();
        let mut words = words(line).into_iter();
        let (mut is_get, mut fields) = (false, Vec::new());
        while let Some(word) = words.next() {
            let mut next = || words.next().ok_or(format!("nothing after {word}"));
            match word.as_str() {
                "curl" | "-s" => {}
                "-X" => curl.method = Some(next()?),
                "-H" => curl.headers.push(next()?),
                "-G" => is_get = true,
                "--data-urlencode" => {
                    let field = next()?;
                    let (name, value) = field.split_once('=').ok_or("no field")?;
                    fields.push(format!("{name}={}", encoded(value)));
                }
                "-d" if is_get => fields.push(next()?),
                "-d" => {
                    curl.body = next()?;
                    let kind = "Content-Type: application/x-www-form-urlencoded";
                    curl.headers.push(kind.to_owned());
                }
                _ => {
                    let path = word.strip_prefix("http://127.0.0.1:7600");
                    let path = path.ok_or(format!("{word}: not what this test knows"))?;
                    path.clone_into(&mut curl.address);
                }
            }
        }
        if is_get {
            curl.address = format!("{}?{}", curl.address, fields.join("&"));
        }
        Ok(curl)
    }
}

async fn run(world: &World, line: &str) -> TestResponse {
    let curl: Curl = line
        .parse()
        .unwrap_or_else(|error| panic!("{line}: {error}"));
    let default = if curl.body.is_empty() { "GET" } else { "POST" };
    let method = curl.method.as_deref().unwrap_or(default);
    let method = Method::from_str(method).expect("it is a method");
    let headers: Vec<&str> = curl.headers.iter().map(String::as_str).collect();
    let (address, body) = (&curl.address, &curl.body);
    world.request_leader(&method, address, &headers, body).await
}

/// Whether `text` matches `pattern`, in which each `…` stands for any text.
fn matches_pattern(text: &str, pattern: &str) -> bool {
    let mut parts = pattern.split('…');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = text.strip_prefix(first) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts {
        let Some(at) = rest.find(part) else {
            return false;
        };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

#[test]
fn the_examples_of_the_manual_do_what_they_say() {
    assert!(
        run_all(&read_page("docs/reference/http.md")) >= 6,
        "the manual has examples"
    );
}

#[test]
fn the_examples_of_the_routes_do_what_they_say() {
    assert!(run_all(&read_page(ROUTE_EXAMPLES)) >= 100, "examples");
}

#[test]
fn what_the_manual_tells_without_an_example_is_so() {
    assert!(run_all(MORE) >= 50, "there are more examples");
}

#[test]
fn the_examples_of_fencing_do_what_they_say() {
    assert_eq!(run_all(&read_page("docs/use/fencing.md")), 6, "examples");
}

#[test]
fn the_examples_of_the_concepts_do_what_they_say() {
    assert_eq!(
        run_all(include_str!("concept_examples.txt")),
        20,
        "examples"
    );
}

/// Runs the examples of a page, and returns their number.
fn run_all(page: &str) -> usize {
    let mut ran = 0;
    test(async {
        let world = World::real().await;
        let mut variables = BTreeMap::from([("$JWT".to_owned(), super::sign_in::valid_token())]);
        let mut lines = page.lines();
        while let Some(line) = lines.next() {
            let Some(command) = line.strip_prefix("$ curl ") else {
                continue;
            };
            // A shell replaces variables in double quotes.
            let mut command = command.replace("\"Lock-Token: $TOKEN\"", "'Lock-Token: $TOKEN'");
            for (name, value) in &variables {
                if command.contains(name) && name != "$TOKEN" {
                    command = command.replace('"', "'");
                }
                command = command.replace(name, value);
            }
            let got = run(&world, &command).await;
            let answer = got.json();
            for name in [
                "token", "ticket", "secret", "session", "api_key", "location", "item", "id",
            ] {
                if let Some(fresh) = answer[name].as_str() {
                    variables.insert(format!("${}", name.to_uppercase()), fresh.to_owned());
                }
            }
            if answer["token"].is_string() {
                variables.insert("$FENCE".to_owned(), answer["fence"].to_string());
            }
            let expected = lines.next().expect("an answer follows");
            let text = got.text.trim_end();
            assert!(
                matches_pattern(text, expected),
                "{line}\n{expected}\nbut it is\n{text}"
            );
            ran += 1;
        }
    });
    ran
}

/// Replaces numbers in an answer, which differ in each run.
fn mask_numbers(line: &str) -> String {
    let is_of_number = |letter: char| letter.is_ascii_hexdigit() || letter == '.';
    let words = line.split(|letter| !is_of_number(letter));
    let long = words.filter(|word| word.len() > 12);
    long.fold(line.to_owned(), |line, word| line.replacen(word, "…", 1))
}

#[test]
fn the_walk_of_the_readme_goes_as_it_says() {
    let readme = read_page("README.md");
    let mut blocks = readme.split("```");
    let walk = blocks.find_map(|block| block.strip_prefix("console\n"));
    let steps = walk.expect("there is one").split("$ curl ").skip(1);
    let steps: Vec<Vec<&str>> = steps.map(|step| step.lines().collect()).collect();
    let [take, wait, inspect, give] = steps.as_slice() else {
        panic!("alice takes, bob waits, a client looks, alice gives back: {steps:?}");
    };
    test(async {
        let world = Arc::new(World::real().await);
        let taken = run(&world, take[0]).await;
        let waiting = wait[0].strip_suffix(" &").expect("the shell goes on");
        let bob = spawn({
            let (world, waiting) = (Arc::clone(&world), waiting.to_owned());
            async move { run(&world, &waiting).await }
        });
        world.wait_for_queue("/v1/locks/deploy/prod", 1).await;
        let seen = run(&world, inspect[0]).await;
        let (before, _) = give[0].split_once("Lock-Token: ").expect("it has a token");
        let token = taken.json()["token"].clone();
        let token = token.as_str().expect("alice has one");
        let released = run(&world, &format!("{before}Lock-Token: {token}'")).await;
        let actual = [taken, seen, released, bob.await.expect("bob is answered")];
        let expected = [take[1], inspect[1], give[1], give[2]];
        for (actual, expected) in actual.iter().zip(expected) {
            let text = actual.text.trim_end();
            assert!(
                matches_pattern(text, &mask_numbers(expected)),
                "{expected}\nbut it is\n{text}"
            );
        }
    });
}
