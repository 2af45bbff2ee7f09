//! Checks that docs/reference/configuration.md lists exactly the keys of the configuration file.

use crate::source;
use std::collections::BTreeSet;

/// The names and types of the fields of a struct, if `code` declares it.
fn fields<'a>(code: &'a str, name: &str) -> Option<Vec<(&'a str, &'a str)>> {
    let (_, rest) = code.split_once(&format!("struct {name} {{\n"))?;
    let lines = rest.lines().take_while(|line| *line != "}");
    let fields = lines.filter_map(|line| {
        source::code(line)
            .trim()
            .trim_start_matches("pub ")
            .split_once(": ")
    });
    Some(fields.collect())
}

/// The keys that a struct reads, with those of its tables. `N` stands for the key of a map.
fn keys(code: &str, name: &str) -> Option<Vec<String>> {
    let mut found = Vec::new();
    for (field, kind) in fields(code, name)? {
        let innermost = kind.trim_end_matches(['>', ',']).rsplit(['<', ' ', ':']);
        let table = innermost.take(1).find_map(|name| keys(code, name));
        let entry = if kind.contains("Map<") { ".N" } else { "" };
        match table {
            Some(table) => found.extend(table.iter().map(|key| format!("{field}{entry}.{key}"))),
            None => found.push(field.to_owned()),
        }
    }
    Some(found)
}

/// The words in the first column of each table whose heading is `key`.
fn documented(page: &str) -> BTreeSet<String> {
    let tables = page.split("\n| key |").skip(1);
    let rows = tables.flat_map(|table| table.lines().skip(2).take_while(|row| !row.is_empty()));
    let cells = rows.filter_map(|row| row.split('|').nth(1));
    let quoted = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    quoted.map(str::to_owned).collect()
}

#[test]
fn the_reference_lists_the_keys_of_the_configuration_file() {
    let mut files = source::files("adapters/server/src");
    files.extend(source::files("adapters/http/src/state/sign_in"));
    let code: String = files.into_iter().map(|file| file.text).collect();
    let read = keys(&code, "SettingsFile").expect("the server declares the file's struct");
    let page = source::read("docs/reference/configuration.md");
    assert_eq!(documented(&page), BTreeSet::from_iter(read));
}
