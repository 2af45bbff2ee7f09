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
fn a_file_about_another_cluster_is_skipped_as_a_whole() {
    let files = Machine::new(&login("endpoints = ['127.0.0.1:7001']"), "");
    for (variable, is_used) in [
        (("API_KEY", SAME_CLUSTER), true),
        (("API_KEY", OTHER_CLUSTER), false),
        (("ENDPOINTS", "127.0.0.1:7001"), true),
        (("URLS", "http://127.0.0.1:7000"), true),
        (("ENDPOINTS", "elsewhere"), true),
        (("ENDPOINTS", "elsewhere,127.0.0.1:7011"), false),
    ] {
        let settings = files.read(&[variable]);
        assert_eq!(settings.zone().is_some(), is_used, "{variable:?}");
        assert!(is_used || settings.api_key() != Some(KEY), "{variable:?}");
    }
}

#[test]
fn a_key_with_another_authority_keeps_the_zone_at_the_same_address_and_else_gets_a_warning() {
    let files = Machine::new("", &login("endpoints = ['a', 'b']"));
    let key = ("API_KEY", OTHER_CLUSTER);
    let rotated = files.read(&[key, ("URLS", "https://b:7600")]);
    assert_eq!(rotated.zone(), Some("mine"));
    assert_eq!(rotated.warnings(), [""; 0]);
    for variables in [&[key][..], &[key, ("ENDPOINTS", "c")]] {
        let settings = files.read(variables);
        assert_eq!(settings.zone(), None);
        assert!(settings.warnings()[0].contains("its zone mine does not apply"));
    }
    for variable in [("ZONE", "default"), ("ENDPOINTS", "127.0.0.1:9000")] {
        assert_eq!(files.read(&[key, variable]).warnings(), [""; 0]);
    }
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
