//! Trust rules, `TENURE_ID_TOKEN` and `tenure login`.

use crate::runner::{assert_fails, free_ports, tenure};
use issuer::{Issuer, RULE};
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;
use tenure_tests::balancer::Balancer;
use tenure_tests::http::Http;
use tenure_tests::members::{PATIENCE, wait_until};
use tenure_tests::process::Process;

mod apply;
mod browser;
mod issuer;
mod renewal;

/// A server that requires API keys, and the home of its clients.
struct Site {
    server: Process,
    home: tempfile::TempDir,
    port: u16,
    issuer: Issuer,
}

fn run(command: &mut Command) -> Output {
    command.output().expect("it runs")
}

#[track_caller]
fn succeed(command: &mut Command) -> String {
    let output = run(command);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn wait_for(process: &Process, text: &str) -> String {
    process.wait_for_line(PATIENCE, text, |it| {
        it.contains(text).then(|| it.to_owned())
    })
}

impl Site {
    /// The user `ci` may lock all, and the file `token` signs in as `ci+web` for this time.
    fn new(ttl: &str) -> Self {
        let home = tempfile::tempdir().expect("there is room");
        let port = free_ports();
        let issuer = Issuer::new();
        let config = issuer.configure(&home.path().join("data"), port);
        let server = Process::start(tenure(&["serve", "--bootstrap", "--config"]).arg(config));
        let site = Self {
            server,
            home,
            port,
            issuer,
        };
        site.server.wait_until_listening();
        let trust = format!("user trust ci {RULE} --ttl {ttl} --root data");
        wait_until("it has its level", || {
            run(&mut site.command(&trust)).status.success()
        });
        assert!(!site.operate("user allow ci lock~*").contains("warning"));
        site.write("token", &site.issuer.token("web"));
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path("unfinished"), text).expect("there is room");
        fs::rename(self.path("unfinished"), self.path(name)).expect("it exists");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("it exists")
    }

    /// A `~` stands for a space within an argument.
    fn command(&self, line: &str) -> Command {
        let mut command = tenure(&[]);
        command.args(line.split(' ').map(|it| it.replace('~', " ")));
        command.env("TENURE_ENDPOINTS", format!("127.0.0.1:{}", self.port + 1));
        command
            .env("XDG_CONFIG_HOME", self.home.path())
            .current_dir(&self.home);
        command
    }

    #[track_caller]
    fn operate(&self, line: &str) -> String {
        succeed(self.command(line).env("TENURE_ROOT", "data"))
    }

    fn job(&self, line: &str) -> Command {
        let mut command = self.command(line);
        command.env("TENURE_ID_TOKEN", "@token");
        command
    }

    fn with_key(&self, key: &str, line: &str) -> Command {
        let mut command = self.command(line);
        command.env("TENURE_API_KEY", key);
        command
    }

    /// Writes the file `ca.crt`.
    fn save_authority(&self) {
        let address = ([127, 0, 0, 1], self.port).into();
        let mut http = Http::connect(address, PATIENCE).expect("it listens");
        let answer = http.request("GET", "/ca.crt", &[], PATIENCE);
        self.write("ca.crt", &answer.expect("it answers").body);
    }

    fn rule_id(&self) -> String {
        let table = self.operate("user ls");
        let row = table.lines().find(|it| it.contains(issuer::URL));
        row.and_then(|it| it.split_whitespace().nth(1))
            .expect(&table)
            .into()
    }
}

#[test]
fn a_job_signs_in_for_each_command_until_its_rule_is_removed() {
    let site = Site::new("1h");
    let token = site.read("token");
    let mut whoami = site.job("whoami");
    whoami
        .env("TENURE_ROOT", "data")
        .env("TENURE_ID_TOKEN", format!(" {token}\r\n"));
    assert!(succeed(&mut whoami).contains("ci+web"));
    let key = site.operate("user add ann");
    assert!(succeed(whoami.env("TENURE_API_KEY", &key)).contains("\nann "));
    let refusal = run(&mut site.with_key(&key, "user extend-key 00000000"));
    assert_fails(&refusal, 77, &["admin"]);
    assert!(!format!("{refusal:?}").contains("read *"), "{refusal:?}");

    // This is the owner that the dashboard gives to a booking.
    succeed(&mut site.job("acquire a --ttl 1h --owner ci+web"));
    let mut renew = site.job("renew a --owner ci+web");
    succeed(&mut renew);
    assert!(
        !run(renew.env("TENURE_ID_TOKEN", site.issuer.token("shop")))
            .status
            .success()
    );

    site.operate(&format!("user trust ops {RULE}"));
    assert_fails(
        &run(&mut site.job("ls")),
        2,
        &["ci or ops", "TENURE_LOGIN_USER"],
    );
    assert!(succeed(site.job("whoami").env("TENURE_LOGIN_USER", "ops")).contains("ops+web"));
    site.operate(&format!("user untrust {}", site.rule_id().to_uppercase()));
    for (value, code) in [
        (token.clone(), 77),
        (format!("@{token}"), 78),
        (format!("Bearer {token}"), 78),
    ] {
        let output = run(site.job("login --user ci").env("TENURE_ID_TOKEN", value));
        assert_fails(&output, code, &[]);
        assert!(!format!("{output:?}{}", site.server.output()).contains(&token[..60]));
    }
}

#[test]
fn a_token_goes_only_to_a_trusted_certificate() {
    let site = Site::new("1h");
    let other = rcgen::generate_simple_self_signed(["other".to_owned()]).expect("it is valid");
    site.write("other.crt", &other.cert.pem());
    site.save_authority();
    let mut login = site.job(&format!(
        "login https://127.0.0.1:{} --key-file key",
        site.port
    ));
    assert_fails(
        &run(login.env("SSL_CERT_FILE", "other.crt")),
        78,
        &["not trusted", "TENURE_CA"],
    );
    succeed(login.env("SSL_CERT_FILE", "ca.crt"));
    assert_fails(
        &run(login.env("TENURE_CA", "other.crt")),
        78,
        &["TENURE_CA"],
    );
    let printed = succeed(
        login
            .env("SSL_CERT_FILE", "other.crt")
            .env("TENURE_CA", "ca.crt"),
    );
    assert!(
        printed.contains("ci+web") && !printed.contains("tnr_"),
        "{printed}"
    );
    assert_eq!(
        site.path("key").metadata().expect("it exists").mode() & 0o777,
        0o600
    );
    assert!(!site.path("tenure").exists());
    succeed(&mut site.with_key("@key", "acquire a"));
}

#[test]
fn a_sign_in_waits_for_handshakes_that_take_over_a_second() {
    let site = Site::new("1h");
    site.save_authority();
    let server = ([127, 0, 0, 1], site.port).into();
    let slow = Balancer::start_with_delay(&[server], Duration::from_millis(1100));
    let address = slow.name().replace("localhost", "127.0.0.1");
    let mut login = site.job(&format!("login https://{address} --key-file key"));
    succeed(login.env("TENURE_CA", "ca.crt"));
    succeed(&mut site.with_key("@key", "acquire a"));
}

#[test]
fn a_saved_login_stands_in_only_for_its_own_token() {
    let mut site = Site::new("1h");
    succeed(&mut site.job(&format!("login 127.0.0.1:{}", site.port)));
    // To a client, a token of a retired key is like an expired one.
    site.server.kill();
    Issuer::new().configure(&site.path("data"), site.port);
    site.server = Process::start(&mut site.command("serve --config data.toml"));
    assert!(succeed(&mut site.job("whoami --patience 30s")).contains("ci+web"));
    assert_fails(
        &run(site.job("ls").env("TENURE_LOGIN_USER", "ops")),
        77,
        &["as ops"],
    );
    site.write("token", &site.issuer.token("shop"));
    assert_fails(&run(&mut site.job("ls")), 77, &["cannot sign in"]);
}

#[test]
fn a_rotation_waits_for_sign_ins_and_for_each_old_key_in_use() {
    let site = Site::new("3h");
    let old = site.operate("user add ann --admin");
    let rotate = || {
        format!(
            "{:?}",
            run(&mut site.command("token-key --rotate new.key --root data"))
        )
    };
    assert!(rotate().contains("not finished"));
    for key in [&old, &site.operate("user key ann")] {
        succeed(&mut site.with_key(key, "ls"));
    }
    assert!(rotate().contains("a client of ann last used an old API key"));
    site.operate(&format!("user rm-key {}", old.trim()));
    assert!(rotate().contains("the last one expires in "));
    let drop = run(&mut site.command("token-key --drop new.key --root data"));
    assert_fails(&drop, 1, &["the last one expires in "]);
    site.operate("user rm ci");
    assert!(rotate().contains("is finished"));
}

#[test]
fn later_commands_of_a_job_outlast_its_token_and_no_other_job_can_use_their_key() {
    let mut site = Site::new("1h");
    // Servers accept a token for a minute after its end, and this one only until their restart.
    site.write("token", &site.issuer.token_with_life("web", 0));
    succeed(&mut site.job("acquire a --ttl 1h --owner job"));
    site.server.kill();
    Issuer::new().configure(&site.path("data"), site.port);
    site.server = Process::start(&mut site.command("serve --config data.toml"));
    succeed(&mut site.job("release a --owner job --patience 30s"));
    let login = format!("login --key-file key http://127.0.0.1:{}/", site.port + 1);
    assert!(succeed(&mut site.job(&login)).contains("ci+web"));
    let files = Vec::from_iter(
        fs::read_dir(site.path("tenure/jobs"))
            .expect("it exists")
            .flatten(),
    );
    let content = fs::read(files[0].path()).expect("it exists");
    assert!(files.len() == 1 && !String::from_utf8_lossy(&content).contains("tnr_"));
    succeed(site.job("ls").env("TENURE_LOGIN_USER", "ci"));
    let other_user = run(site.job("ls").env("TENURE_LOGIN_USER", "ops"));
    let other_address = run(&mut site.job(&format!("ls --endpoints localhost:{}", site.port + 1)));
    site.write("token", &site.issuer.token_with_life("web", 0));
    for refused in [other_user, other_address, run(&mut site.job("ls"))] {
        assert_fails(&refused, 77, &["TENURE_ID_TOKEN expired"]);
    }
}

#[test]
fn a_token_goes_to_loopback_with_tls_or_with_a_warning() {
    let site = Site::new("1h");
    assert!(succeed(&mut site.job("whoami")).contains("without TLS"));
    site.save_authority();
    assert!(!succeed(site.job("whoami").env("TENURE_CA", "ca.crt")).contains("without TLS"));
    let other = rcgen::generate_simple_self_signed(["other".to_owned()]).expect("it is valid");
    site.write("other.crt", &other.cert.pem());
    let output = run(site
        .job("login --key-file key")
        .env("TENURE_CA", "other.crt"));
    assert_fails(&output, 78, &["TENURE_CA"]);
}

#[test]
fn a_new_key_keeps_the_mode_of_its_file() {
    let site = Site::new("1h");
    site.write("key", "");
    fs::set_permissions(site.path("key"), fs::Permissions::from_mode(0o640)).expect("it is ours");
    succeed(&mut site.job("login --key-file key"));
    assert_eq!(
        site.path("key").metadata().expect("it exists").mode() & 0o777,
        0o640
    );
}

#[test]
fn a_sign_out_and_the_removal_of_a_rule_say_what_they_end() {
    let site = Site::new("1h");
    site.operate("acquire taken --ttl 1h");
    for name in ["ann", "bob"] {
        site.write("token", &site.issuer.token(name));
        succeed(&mut site.job(&format!("login --key-file {name}")));
        for lock in [name, "taken"] {
            let booking = format!("acquire {lock} --ttl 1h --owner {name} --when-free");
            succeed(&mut site.with_key(&format!("@{name}"), &booking));
        }
    }
    assert!(
        site.operate("ls --owner ann --zone *")
            .contains("waits for taken, at position 1")
    );
    let said = site.operate("user sign-out ci+ann");
    for text in [
        "cancelled the booking of ci+ann for taken",
        "ci+ann still holds ann",
    ] {
        assert!(said.contains(text) && !said.contains("bob"), "{said}");
    }
    assert_fails(
        &run(&mut site.with_key("@ann", "ls")),
        77,
        &["an admin has ended"],
    );
    let queue = succeed(&mut site.with_key("@bob", "queue -o json"));
    assert!(
        queue.contains("ci+bob") && !queue.contains("ci+ann"),
        "{queue}"
    );
    assert!(
        site.operate("user sign-out ci+Bob")
            .contains("no lock or waiting claim")
    );
    let said = site.operate(&format!("user untrust {}", site.rule_id()));
    assert!(said.contains("cancelled the booking of ci+bob"), "{said}");
}
