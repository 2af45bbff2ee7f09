//! The dashboard's files, as a browser gets them. `tests/ui` checks how they work.

use super::test_server::{World, test};
use http::Method;
use std::fs;
use std::path::Path;

/// The addresses of all files in a folder of the dashboard, and in its subfolders.
fn files(folder: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let found = fs::read_dir(path).expect("the folder is there");
    let found = found.map(|entry| entry.expect("it can be read"));
    let within = |entry: fs::DirEntry| {
        let name = format!("{folder}/{}", entry.file_name().to_string_lossy());
        match entry.path().is_dir() {
            true => files(&name),
            false => vec![format!("/{name}")],
        }
    };
    found.flat_map(within).collect()
}

#[test]
fn every_file_of_the_dashboard_is_served() {
    test(async {
        let world = World::real().await;
        let files = files("ui");
        assert!(files.len() > 15, "{files:?}");
        for file in files {
            let got = world.get(file.trim_end_matches("/index.html")).await;
            assert_eq!(got.status, 200, "{file} is not in the list of ui.rs");
            let kind = match file.rsplit('.').next() {
                Some("js") => "text/javascript; charset=utf-8",
                Some("css") => "text/css; charset=utf-8",
                Some("svg") => "image/svg+xml",
                Some("html") => "text/html; charset=utf-8",
                _ => "text/plain; charset=utf-8",
            };
            assert_eq!(got.header("content-type"), kind, "{file}");
        }
        let unknown = world.get("/ui/../Cargo.toml").await;
        unknown.assert_problem(404, "not-found", None);
    });
}

#[test]
fn a_browser_runs_nothing_but_the_dashboard_and_asks_for_it_once() {
    test(async {
        let world = World::real().await;
        let page = world.get("/ui").await;
        let policy = page.header("content-security-policy");
        for part in [
            "default-src 'none';",
            "script-src 'self';",
            "style-src 'self';",
        ] {
            assert!(policy.contains(part), "{policy}");
        }
        let known = format!("If-None-Match: {}", page.header("etag"));
        let again = world.request(Method::GET, "/ui", &[&known], "").await;
        assert_eq!(again.status, 304);
        assert_eq!(again.text, "");
        let other = world
            .request(Method::GET, "/ui/app.js", &[&known], "")
            .await;
        assert_eq!(other.status, 200);
    });
}

#[test]
fn licences_go_where_the_programs_go() {
    test(async {
        let world = World::real().await;
        for (file, holder) in [
            ("/docs/LICENSE.txt", "Mrinmoy Majumdar"),
            ("/docs/rapidoc-min.js.LICENSE.txt", "Google LLC"),
            ("/ui/vendor/LICENSES.txt", "Jason Miller"),
        ] {
            let got = world.get(file).await;
            assert_eq!(got.status, 200, "{file}");
            assert!(got.text.contains(holder), "{file}");
        }
    });
}

#[test]
fn a_browser_at_the_bare_address_sees_the_dashboard() {
    test(async {
        let world = World::real().await;
        for (address, location) in [("/", "ui"), ("/ui/", "../ui"), ("/ui/index.html", "../ui")] {
            let got = world.get(address).await;
            assert_eq!(got.status, 307);
            assert_eq!(got.header("location"), location);
        }
    });
}
