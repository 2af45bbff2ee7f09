//! An operator who follows a message or the manual loses no data, and gets no second holder.

use crate::source;

const DELETING: [&str; 8] = [
    "clear", "delete", "discard", "empty", "erase", "purge", "remove", "wipe",
];
const DETERMINERS: [&str; 9] = [
    "all", "each", "its", "old", "server's", "that", "the", "their", "this",
];
const DATA: [&str; 7] = [
    "data",
    "directories",
    "directory",
    "disk",
    "folder",
    "volume",
    "volumes",
];
/// A directory without a log gives no backup, and can only be copied.
const SAVING: [&str; 2] = ["snapshot save", "keep a copy"];

fn deletes_before_saving(message: &str) -> bool {
    let message = message.to_lowercase();
    let words = message.split(|it: char| !it.is_alphabetic() && it != '\'');
    let words = Vec::from_iter(words.filter(|it| !it.is_empty()));
    (0..words.len())
        .filter(|at| DELETING.contains(&words[*at]))
        .any(|at| {
            let before = words[..at].join(" ");
            let after = &words[at + 1..];
            // Without a determiner, "empty" is an adjective.
            let object = after.iter().position(|it| !DETERMINERS.contains(it));
            object.is_some_and(|it| it > 0 && DATA.contains(&after[it]))
                && !before.ends_with("do not")
                && !SAVING.iter().any(|it| before.contains(it))
        })
}

#[test]
fn advice_to_delete_is_recognized() {
    for (message, expected) in [
        ("stop them, empty \\\n all their data directories", true),
        ("Delete its data, after `tenure snapshot save`", true),
        ("run `tenure snapshot save`, and delete its data", false),
        ("Do not empty its data directory", false),
        ("start it with an empty data directory", false),
    ] {
        assert_eq!(deletes_before_saving(message), expected, "{message}");
    }
}

/// The texts of the program, the package and the alerts.
fn messages() -> Vec<String> {
    let mut messages = Vec::new();
    let files = ["core/src", "adapters"].into_iter().flat_map(source::files);
    for file in files.filter(|it| !source::is_test(&it.path)) {
        let code = file
            .text
            .lines()
            .filter(|it| !it.trim_start().starts_with("//"));
        messages.extend(
            Vec::from_iter(code)
                .join("\n")
                .split('"')
                .map(str::to_owned),
        );
    }
    for path in [
        "adapters/packaging/debian/postinst",
        "docs/reference/messages.md",
        "docs/prometheus/alerts.yml",
    ] {
        messages.extend(source::read(path).lines().map(str::to_owned));
    }
    messages
}

#[test]
fn no_message_advises_deleting_data_before_it_names_the_way_to_save_it() {
    let mut messages = messages();
    messages.retain(|message| deletes_before_saving(message));
    assert!(messages.is_empty(), "{messages:#?}");
}

/// A restore loses all changes since the backup, and a majority needs none.
#[test]
fn no_message_advises_a_restore_for_one_lost_disk() {
    let mut messages = messages();
    messages.retain(|message| {
        let is_about_a_disk =
            ["is empty", "is lost", "lost disk"].map(|words| message.contains(words));
        is_about_a_disk.contains(&true)
            && message.contains("--restore")
            && !message.contains("majority")
    });
    assert!(messages.is_empty(), "{messages:#?}");
}

#[test]
fn every_restore_in_the_manual_has_a_freeze() {
    for page in source::pages() {
        for line in page.text.replace("\\\n", "").lines() {
            let restores = line.contains("serve --restore") || line.contains("--restore=");
            let is_safe = !restores || line.contains("--freeze") || page.path == "CHANGELOG.md";
            assert!(is_safe, "{}: {line}", page.path);
        }
    }
}
