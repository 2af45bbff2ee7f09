use super::{ClusterSource, DEV_PORT, Join, JoinCredential, Settings, TokenKeyLocation};
use std::path::Path;
use tenure_core::base::ids::NodeId;
use tenure_core::config::Config;

const THREE: &str = r#"cluster = "shop"
id = 2
data = "data"
token_key = "token.key"
[members]
1 = { peer = "127.0.0.1:7602", client = "127.0.0.1:7601", http = "127.0.0.1:7600" }
2 = { peer = "127.0.0.1:7612", client = "127.0.0.1:7611", http = "127.0.0.1:7610" }
3 = { peer = "127.0.0.1:7622", client = "127.0.0.1:7621", http = "127.0.0.1:7620" }
"#;

fn listed(settings: &Settings) -> &Config {
    settings
        .origin
        .listed_members()
        .expect("the members are listed")
}

fn error(text: &str) -> String {
    let parsed = Settings::parse(text, Path::new("/etc/t.toml"));
    let message = parsed.expect_err("it is wrong").to_string();
    assert!(!message.contains('\n'), "one line: {message}");
    message
}

#[test]
fn eight_lines_make_a_member_of_three() {
    assert_eq!(THREE.lines().count(), 8);
    let settings = Settings::parse(THREE, Path::new("/etc/t.toml")).expect("it is right");
    assert_eq!(listed(&settings).members().len(), 3);
    assert_eq!(settings.member.client, "127.0.0.1:7611");
    assert_eq!(settings.data, Path::new("/etc/data"));
    let key = TokenKeyLocation::Shared("/etc/token.key".into());
    assert_eq!(settings.token_key, key);
}

#[test]
fn further_names_are_hosts_without_ports() {
    let with = |names: &str| format!("names = [{names}]\n{THREE}");
    let text = with(r#""locks.example.", "127.0.0.9""#);
    let settings = Settings::parse(&text, Path::new("/etc/t.toml")).expect("it is right");
    assert_eq!(settings.names, ["locks.example", "127.0.0.9"]);
    for wrong in [
        "a:7600",
        "https://a",
        "*.example",
        "a ",
        "",
        "\u{e9}.example",
    ] {
        let message = error(&with(&format!("\"{wrong}\"")));
        assert!(message.contains("`names`: "), "{message}");
    }
}

#[test]
fn a_typo_is_named_with_its_line() {
    let message = error(&THREE.replace("data =", "dat ="));
    assert!(
        message.starts_with("/etc/t.toml:3: unknown field `dat`"),
        "{message}"
    );
    let message = error(&THREE.replace("client = \"127.0.0.1:7611\"", "clinet = \"x\""));
    assert!(
        message.starts_with("/etc/t.toml:7: unknown field `clinet`"),
        "{message}"
    );
    let message = error(&THREE.replace("id = 2", "id = \"two\""));
    assert!(
        message.starts_with("/etc/t.toml:2: invalid type"),
        "{message}"
    );
    let message = error("cluster = shop\n");
    assert!(message.starts_with("/etc/t.toml:1: "), "{message}");
}

#[test]
fn what_makes_no_sense_is_named() {
    let cases = [
        (
            "id = 2",
            "id = 4",
            "this server is member 4, which is missing in",
        ),
        ("1 = {", "one = {", "member `one`: its name must be its id"),
        ("127.0.0.1:7612", "127.0.0.1", "is not an address such as"),
        (
            "127.0.0.1:7612",
            "http://a:7612",
            "is not an address such as",
        ),
        ("127.0.0.1:7612", "a b:7612", "is not an address such as"),
        (
            "127.0.0.1:7612",
            "127.0.0.1:7612 ",
            "a space, a line end or a quote",
        ),
        ("127.0.0.1:7612", "127.0.0.1:0", "port 0"),
        (
            "127.0.0.1:7612",
            "127.0.0.1:7611",
            "`peer` and `client` are both",
        ),
        ("127.0.0.1:7612", "127.0.0.1:7602", "two members have `peer"),
        (
            "127.0.0.1:7612",
            "0.0.0.0:7612",
            "other machines can't connect to it",
        ),
        (
            "token_key = ",
            "bind = \"eth0\"\ntoken_key = ",
            "is not an IP address",
        ),
        ("\"shop\"", "\"\"", "`cluster` is empty"),
        ("\"shop\"", "\"shop \"", "ends with a space"),
        ("token_key = \"token.key\"", "", "need one `token_key` file"),
    ];
    for (from, to, expected) in cases {
        let message = error(&THREE.replace(from, to));
        assert!(message.contains(expected), "{message}");
    }
}

/// Mistakes of editors that replace characters, and of people.
#[test]
fn what_was_meant_is_said() {
    let cases = [
        ("\"shop\"", "\u{201c}shop\u{201d}", "the quotes are curly"),
        ("id = 2", "id\u{a0}= 2", "a special space character"),
        ("id = 2", "id = \"2\"", "a number, without quotes"),
    ];
    for (from, to, expected) in cases {
        let message = error(&THREE.replace(from, to));
        assert!(message.contains(expected), "{message}");
    }
    let (above, members) = THREE.split_once("[members]").expect("it has members");
    let message = error(&format!("[members]{members}{above}"));
    let expected = "`cluster` is under `[members]`: move it above that line";
    assert!(message.contains(expected), "{message}");
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("t.toml");
    let utf16 = THREE.encode_utf16().flat_map(u16::to_le_bytes);
    let bytes: Vec<u8> = [0xff, 0xfe].into_iter().chain(utf16).collect();
    std::fs::write(&file, bytes).expect("there is room");
    let message = Settings::load(&file).expect_err("it is UTF-16").to_string();
    assert!(message.contains("save it as UTF-8"), "{message}");
    std::fs::write(&file, format!("\u{feff}{THREE}")).expect("there is room");
    Settings::load(&file).expect("a mark is no matter");
}

#[test]
fn a_path_that_only_a_shell_understands_is_refused_unless_it_is_there() {
    let folder = tempfile::tempdir().expect("there is room");
    let file = folder.path().join("t.toml");
    let read = |data: &str| {
        let text = THREE.replace("data = \"data\"", &format!("data = {data:?}"));
        let read = Settings::parse(&text, &file);
        read.map_err(|error| error.to_string())
    };
    for data in ["~/tenure", "$HOME/tenure", "${DATA}", "data ", ""] {
        let message = read(data).expect_err(data);
        assert!(message.contains("`data = "), "{message}");
    }
    let made = folder.path().join("~/tenure");
    std::fs::create_dir_all(&made).expect("there is room");
    assert_eq!(read("~/tenure").map(|settings| settings.data), Ok(made));
    std::fs::write(folder.path().join("a"), "").expect("there is room");
    let message = read("a").expect_err("it is a file");
    assert!(message.contains("is a file"), "{message}");
    let secret = "0f".repeat(32);
    let text = THREE.replace("\"token.key\"", &format!("\"{secret}\""));
    let message = error(&text);
    assert!(
        !message.contains(&secret) && message.contains("`token_key`: this is a secret"),
        "{message}"
    );
}

/// The name `invalid` never exists (RFC 6761).
#[test]
fn names_are_not_looked_up_before_they_are_used() {
    let text = THREE.replace("127.0.0.1:76", "gone.invalid:76");
    let settings = Settings::parse(&text, Path::new("t.toml")).expect("it is right");
    assert_eq!(settings.member.peer, "gone.invalid:7612");
}

#[test]
fn the_same_name_is_the_same_cluster() {
    let cluster = |text: &str| {
        let settings = Settings::parse(text, Path::new("t.toml")).expect("it is right");
        listed(&settings).cluster()
    };
    assert_eq!(cluster(THREE), cluster(&THREE.replace("id = 2", "id = 1")));
    assert_ne!(cluster(THREE), cluster(&THREE.replace("shop", "shops")));
}

#[test]
fn trying_out_needs_no_file() {
    let settings = Settings::for_dev_server(Path::new("tenure-dev"), DEV_PORT);
    assert_eq!(settings.member.http, "127.0.0.1:7600");
    assert_eq!(
        settings.token_key,
        TokenKeyLocation::Own("tenure-dev/token.key".into())
    );
    let key = Path::new("k");
    let third = Settings::for_dev_member(Path::new("d"), 7600, 3, 3, Some(key));
    assert_eq!(third.member.peer, "127.0.0.1:7622");
    assert_eq!(listed(&third).quorum(), 2);
}

const NEWCOMER: &str = r#"data = "data"
token_key = "token.key"
[listen]
peer = "127.0.0.1:7632"
client = "127.0.0.1:7631"
http = "127.0.0.1:7630"
[join]
addresses = ["127.0.0.1:7600"]
token_file = "join.token"
"#;

#[test]
fn a_joining_server_names_its_addresses_and_the_members_to_ask() {
    let parse = |text: &str| Settings::parse(text, Path::new("/etc/t.toml")).expect("it is right");
    let settings = parse(NEWCOMER);
    let join = Join {
        addresses: vec!["127.0.0.1:7600".to_owned()],
        proof: Some(JoinCredential::TokenFile("/etc/join.token".into())),
    };
    assert_eq!(settings.origin, ClusterSource::Join(join));
    assert_eq!(settings.member.client, "127.0.0.1:7631");
    let added = parse(&NEWCOMER.replace("token_file = \"join.token\"", "id = 4"));
    let ClusterSource::Join(join) = added.origin else {
        panic!("it joins");
    };
    assert_eq!(join.proof, Some(JoinCredential::Id(NodeId::new(4))));
    let (founder, _) = NEWCOMER.split_once("[join]").expect("it joins");
    let mut founder = parse(&founder.replace("token_key = \"token.key\"", ""));
    assert_eq!(founder.origin, ClusterSource::FromDataDir);
    assert_eq!(founder.set_bootstrap(), Ok(()));
    assert_eq!(founder.origin, ClusterSource::Bootstrap(None));
    assert_eq!(
        founder.token_key,
        TokenKeyLocation::Own("/etc/data/token.key".into())
    );
    assert!(parse(NEWCOMER).set_bootstrap().is_err());
    assert!(parse(THREE).set_bootstrap().is_err());
}

#[test]
fn a_joining_server_is_told_which_settings_are_missing_or_too_many() {
    let cases = [
        (
            "token_key = \"token.key\"",
            "",
            "needs the cluster's `token_key`",
        ),
        (
            "token_file",
            "id = 4\ntoken_file",
            "use either `token_file`",
        ),
        ("\"127.0.0.1:7600\"", "", "`addresses` is empty"),
        ("token_key", "id = 4\ntoken_key", "are only for `[members]`"),
        ("[listen]", "[members]\n[listen]", "creates a cluster"),
    ];
    for (from, to, expected) in cases {
        let message = error(&NEWCOMER.replace(from, to));
        assert!(message.contains(expected), "{message}");
    }
    assert!(error("data = \"d\"\n").contains("`[listen]` is missing"));
    assert!(error(&THREE.replace("id = 2\n", "")).contains("`id` is missing"));
}

#[test]
fn listen_takes_one_address_as_the_flag_does() {
    let file = |listen| format!("data = \"d\"\nlisten = {listen}\n");
    let settings = Settings::parse(&file("\"10.0.0.1:7600\""), Path::new("t.toml"));
    let member = settings.expect("it is valid").member;
    assert_eq!(
        [member.http, member.client, member.peer],
        ["10.0.0.1:7600", "10.0.0.1:7601", "10.0.0.1:7602"]
    );
    for (listen, advice) in [
        ("7600", "HOST:PORT"),
        ("\"a\"", "HOST:PORT"),
        ("\"a:65535\"", "too high"),
    ] {
        assert!(error(&file(listen)).contains(advice), "{listen}");
    }
}

fn with_hosts(hosts: &str) -> String {
    format!("cluster = 'shop'\ndata = 'data'\ntoken_key = 'data/token.key'\nhosts = [{hosts}]\n")
}

/// No machine has an address in 203.0.113.0/24 (RFC 5737).
#[test]
fn a_server_finds_itself_in_its_list() {
    let parse = |text: &str| Settings::parse(text, Path::new("t.toml"));
    let mut host = parse(&with_hosts("'203.0.113.1', ' LocalHost '")).expect("it is listed");
    assert_eq!((&*host.member.peer, host.bind), ("localhost:7602", None));
    assert!(matches!(host.token_key, TokenKeyLocation::Own(_)));
    assert_eq!(host.set_bootstrap(), Ok(()));
    assert_eq!(listed(&host).me(), NodeId::new(2));
    assert!(matches!(host.token_key, TokenKeyLocation::Shared(_)));

    let members = THREE
        .replace("id = 2", "")
        .replacen("127.0.0", "203.0.113", 6);
    assert_eq!(
        parse(&members).expect("it is listed").member.node,
        NodeId::new(3)
    );

    let absent = parse(&with_hosts("'203.0.113.1'")).expect_err("it is not listed");
    assert!(absent.may_be_temporary(), "{absent}");
}

#[test]
fn a_wrong_list_of_hosts_is_named() {
    for (hosts, cause) in [
        ("", "`hosts` is empty"),
        ("'a, b'", "write HOST or HOST:PORT"),
        ("'https://a'", "it is a URL"),
        ("'a', 'A:7600'", "two members have"),
        ("'127.0.0.1', '127.0.0.1:7610'", "several listed servers"),
    ] {
        assert!(error(&with_hosts(hosts)).contains(cause), "{hosts}");
    }
    assert!(error(&(with_hosts("'a'") + "listen = 'a:1'")).contains("can't be used with"));
}
