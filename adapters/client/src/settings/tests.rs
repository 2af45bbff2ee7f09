//! Which source wins, and which cluster gets a key.

use super::*;
use std::collections::BTreeMap;
use tempfile::TempDir;

const KEY: &str = "tnr_5ec7e7_11111111111111111111111111111111";
const SAME_CLUSTER: &str = "tnr_2_11111111111111111111111111111111";
const OTHER_CLUSTER: &str = "tnr_3_22222222222222222222222222222222";

/// A login and a machine's file.
struct Machine(TempDir);

impl Machine {
    fn new(login: &str, machine: &str) -> Self {
        let folder = TempDir::new().expect("there is room");
        std::fs::create_dir(folder.path().join("tenure")).expect("there is room");
        let files = Self(folder);
        files.write("tenure/client.toml", login);
        files.write("machine.toml", machine);
        files
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.0.path().join(name), content).expect("there is room");
    }

    fn sources(&self, variables: &[(&str, &str)]) -> Sources {
        let mut all = BTreeMap::from([
            ("XDG_CONFIG_HOME".to_owned(), self.0.path().into()),
            (
                "TENURE_CLIENT_FILE".to_owned(),
                self.0.path().join("machine.toml").into(),
            ),
        ]);
        all.extend(
            variables
                .iter()
                .map(|(name, value)| (format!("TENURE_{name}"), OsString::from(value))),
        );
        Sources::with_variables(move |name| all.get(name).cloned())
    }

    fn read(&self, variables: &[(&str, &str)]) -> ClientSettings {
        self.sources(variables)
            .read()
            .expect("the settings are valid")
    }

    fn error(&self, variables: &[(&str, &str)]) -> String {
        let error = self
            .sources(variables)
            .read()
            .expect_err("a setting is invalid");
        error.to_string()
    }
}

fn login(addresses: &str) -> String {
    format!("{addresses}\napi_key = '{KEY}'\nzone = 'mine'")
}

#[test]
fn each_setting_comes_from_the_first_source_that_has_it() {
    let files = Machine::new(
        &login("endpoints = 'login'"),
        "\u{feff}endpoints = ['machine']\r\nzone = 'all'\r\ndiscovery = false\r\n",
    );
    let settings = files.read(&[("ENDPOINTS", "")]);
    assert_eq!(settings.endpoints(), ["login:7601"]);
    assert_eq!(settings.api_key(), Some(KEY));
    assert_eq!(settings.zone(), Some("mine"));
    assert_eq!(settings.discovery(), Some(false));

    let variables = [("URLS", "http://a:80, b:7600"), ("DISCOVERY", "On")];
    let settings = files.read(&variables);
    assert_eq!(settings.endpoints(), ["a:80", "b:7600"]);
    assert_eq!(settings.discovery(), Some(true));

    let settings = files
        .sources(&[("URLS", "a:b")])
        .endpoints(&["c".into()])
        .read();
    assert_eq!(settings.expect("they are valid").endpoints(), ["c:7601"]);

    let balancer = Machine::new("endpoints = 'login:5000'", "").read(&[("URLS", "https://login")]);
    assert_eq!(balancer.endpoints(), ["login:5000"]);
    assert_eq!(balancer.urls(), ["login:443"]);

    let settings = Machine::new("", "").read(&[]);
    assert_eq!(settings.addresses_origin(), None);
    assert_eq!(settings.endpoints(), DEFAULT_ENDPOINTS);
}

#[test]
fn a_loopback_address_outside_of_a_file_gets_its_zone_and_not_its_key() {
    let files = Machine::new(&login("endpoints = ['127.0.0.1:7001']"), "");
    for (name, addresses, has_key, is_optional) in [
        ("ENDPOINTS", "127.0.0.1:7001", true, false),
        ("URLS", "http://127.0.0.1:7000", true, false),
        ("ENDPOINTS", "elsewhere", true, false),
        ("ENDPOINTS", "elsewhere\t127.0.0.1:7011", false, false),
        ("ENDPOINTS", "localhost:7001", false, true),
    ] {
        let settings = files.read(&[(name, addresses), ("ZONE", " ")]);
        assert_eq!(settings.zone(), Some("mine"), "{addresses}");
        assert_eq!(settings.api_key().is_some(), has_key, "{addresses}");
        assert_eq!(settings.is_zone_optional(), is_optional, "{addresses}");
    }
    let chosen = files.read(&[("ENDPOINTS", "localhost:7001"), ("ZONE", "mine")]);
    assert!(!chosen.is_zone_optional());
}

#[test]
fn an_operator_takes_only_the_zone_of_a_file_about_its_cluster() {
    let files = Machine::new(&login("endpoints = 'a'"), "");
    let read = |key| {
        let authority = authority_in_api_key(key).expect("it is a key").to_string();
        let sources = files.sources(&[]).endpoints(&["b".into()]);
        let settings = sources.for_operator(vec![authority]).read();
        settings.expect("they are valid")
    };
    assert_eq!(read(SAME_CLUSTER).zone(), Some("mine"));
    assert_eq!(read(SAME_CLUSTER).api_key(), None);
    assert_eq!(read(OTHER_CLUSTER).zone(), None);
    assert!(read(OTHER_CLUSTER).warnings()[0].contains("its zone mine does not apply"));
}

/// A folder in place of the file is unreadable also for root.
#[test]
fn an_unreadable_file_is_an_error_unless_the_addresses_and_the_zone_are_known() {
    for name in ["tenure/client.toml", "machine.toml"] {
        let files = Machine::new("", "");
        let path = files.0.path().join(name);
        std::fs::remove_file(&path).expect("it is there");
        std::fs::create_dir(&path).expect("there is room");
        let addresses = ("ENDPOINTS", "a");
        let zone = ("ZONE", "z");
        assert!(files.error(&[addresses]).contains(name));
        assert!(files.error(&[zone]).contains(name));
        assert_eq!(files.read(&[addresses, zone]).warnings(), [""; 0]);
    }
}

#[test]
fn a_setting_inside_a_table_is_an_error_and_anything_unknown_gets_a_warning() {
    for text in [
        "[default]\nzone = 'a'",
        "default.zone = 'a'",
        "[[a.b]]\nurls = 'a'",
    ] {
        let error = Machine::new("", text).error(&[]);
        assert!(error.contains("is inside a table"), "{error}");
    }
    for text in ["[default]\ncolour = 'a'", "patience = 30", "zone = ''"] {
        let settings = Machine::new(text, "zone = 'all'\ndiscovery = 0").read(&[]);
        assert_eq!(settings.warnings().len(), 1, "{text}");
        assert_eq!(settings.zone(), Some("all"));
        assert_eq!(settings.discovery(), Some(false));
    }
}

#[test]
fn a_key_with_another_authority_keeps_the_zone_at_the_same_address_and_else_gets_a_warning() {
    let files = Machine::new("", &login("endpoints = ['a', 'b']"));
    let key = ("API_KEY", OTHER_CLUSTER);
    let rotated = files.read(&[key, ("URLS", "https://b:7600")]);
    assert_eq!(rotated.zone(), Some("mine"));
    assert_eq!(rotated.warnings(), [""; 0]);
    for addresses in ["", "c", "127.0.0.1:9000"] {
        let settings = files.read(&[key, ("ENDPOINTS", addresses)]);
        assert_eq!(settings.zone(), None);
        assert!(!settings.endpoints().contains(&"a:7601".to_owned()));
        assert!(settings.warnings()[0].contains("its zone mine does not apply"));
    }
    assert_eq!(files.read(&[key, ("ZONE", "default")]).warnings(), [""; 0]);
    let with_zone = files.sources(&[key]).has_zone(true).read();
    assert_eq!(with_zone.expect("they are valid").warnings(), [""; 0]);
}

#[test]
fn the_key_of_a_file_goes_without_tls_only_to_its_own_plain_addresses() {
    let plain = Machine::new(&login("endpoints = 'localhost'"), "");
    assert!(!plain.read(&[]).requires_tls());
    assert!(
        !plain
            .read(&[("ENDPOINTS", "localhost:7600")])
            .requires_tls()
    );
    assert!(
        plain
            .read(&[("ENDPOINTS", "alias-of-loopback")])
            .requires_tls()
    );
    assert!(Machine::new(&login(""), "").read(&[]).requires_tls());

    let secure = Machine::new(&login("urls = ['https://localhost:7600']"), "");
    assert!(secure.read(&[]).requires_tls());
    let at = ("ENDPOINTS", "127.0.0.1:9000");
    assert!(secure.read(&[at, ("API_KEY", SAME_CLUSTER)]).requires_tls());
    assert!(
        !secure
            .read(&[at, ("API_KEY", OTHER_CLUSTER)])
            .requires_tls()
    );
}

#[test]
fn the_file_of_a_key_counts_from_the_folder_and_is_needed_only_without_another_key() {
    let files = Machine::new("", "endpoints = 'a'\napi_key = '@job.key'");
    assert!(files.error(&[]).contains("job.key"));
    assert_eq!(files.read(&[("API_KEY", KEY)]).endpoints(), ["a:7601"]);
    files.write("job.key", format!("{KEY}\n"));
    let settings = files.read(&[]);
    assert_eq!(settings.api_key(), Some(KEY));
    assert_eq!(
        settings.api_key_file(),
        Some(&*files.0.path().join("job.key"))
    );

    let options = Options::new(["a"])
        .or_settings(&settings)
        .api_key(SAME_CLUSTER);
    assert_eq!(options.api_key_file, None, "the program's key wins");
}

#[test]
fn an_error_names_its_place_and_shows_no_secret() {
    for (text, expected) in [
        (
            format!("zone = 'a'\napi_key = {KEY}"),
            "machine.toml, line 2: ",
        ),
        (format!("api_key = ['{KEY}']"), "`api_key`: write a string"),
        ("api_key = 'tnr_5ec7e7'".into(), "`api_key`: not an API key"),
        ("endpoints = [7601]".into(), "`endpoints`: write a list"),
        ("urls = 'a:b'".into(), "`urls`: an address is invalid"),
        (format!("endpoints = '{KEY}'"), "an address is an API key"),
        ("discovery = 'maybe'".into(), "write true or false"),
    ] {
        let error = Machine::new("", &text).error(&[]);
        assert!(
            error.contains(expected) && !error.contains("5ec7e7"),
            "{error}"
        );
    }
    let files = Machine::new("", "endpoint = 'a'");
    assert!(files.read(&[]).warnings()[0].contains("`endpoint` is ignored"));
    assert!(
        files
            .error(&[("CLIENT_FILE", "/no/such/file")])
            .contains("/no/such/file")
    );
    assert_eq!(
        files.read(&[("CLIENT_FILE", "/dev/null")]).warnings(),
        [""; 0]
    );
    files.write("machine.toml", b"\xff\xfez\0");
    assert!(files.error(&[]).contains("UTF-16"));
}

#[test]
fn a_login_that_is_ignored_for_lack_of_home_gets_a_warning() {
    let machine = Machine::new("", "");
    let read = || {
        let file = |name: &str| (name == "TENURE_CLIENT_FILE").then(|| "/dev/null".into());
        let home = machine.0.path().to_owned();
        let mut sources = Sources::with_variables(file);
        sources.account_home = Box::new(move || Some(home.clone()));
        sources.read().expect("the settings are valid").warnings
    };
    assert!(read().is_empty());
    std::fs::create_dir_all(machine.0.path().join(".config/tenure")).expect("there is room");
    machine.write(".config/tenure/client.toml", "zone = 'prod'");
    assert!(read()[0].contains("HOME is not set"));
}

#[test]
fn no_password_of_a_proxy_is_shown() {
    let files = Machine::new("", "proxy = 'http://ann:sesame@gate:3128'");
    let options = Options::new(["a"]).or_settings(&files.read(&[("API_KEY", KEY)]));
    let shown = format!(
        "{options:?} {}",
        files.error(&[("PROXY", "socks://ann:sesame@gate")])
    );
    assert!(
        shown.contains("gate:3128") && !shown.contains("sesame"),
        "{shown}"
    );
}

#[test]
fn the_urls_that_a_login_has_added_allow_no_other_authority() {
    let files = Machine::new(&login("endpoints = 'a:7601'\nurls = 'https://a:7600'"), "");
    assert_eq!(files.read(&[]).routes.addresses, ["a:7601"]);
}
