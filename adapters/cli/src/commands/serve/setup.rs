//! `tenure setup`: configures the server of the Debian package, and starts it for the first time.

use crate::args::{parse_duration, parse_http_address};
use crate::output::exit::{Code, Exit};
use crate::output::print::print_line;
use crate::output::text::join_with;
use clap::Args;
use package::{CONFIG, DATA};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::value_parsers::{Address, decode_text};
use tenure_core::node::Secrets;
use tenure_server::backup::Backup;
use tenure_server::settings::{bind_for_loopback_name, is_own_address, parse_server_address};
use tenure_server::{ClusterSource, Restore, Settings, StartError, TokenKeyLocation, token_key};

mod package;
mod trial;

/// The service can't read the operator's files, so it gets copies.
const INVITATION_COPY: &str = "/var/lib/tenure/join.token";
const BACKUP_COPY: &str = "/var/lib/tenure/setup.backup";

/// The arguments of `setup`.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it as root. It moves the trial server's data to /var/lib/tenure/set-aside, and refuses if locks are held there.
On a server that is already set up, it only installs the file of --config, for the next start.
On a new system that has kept a server's data, it installs the configuration and starts that server.")]
pub(crate) struct SetupArgs {
    /// Address at which other machines reach this one. The default port is 7600.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_server_address, conflicts_with = "config")]
    listen: Option<Address>,
    /// Configuration to install as /etc/tenure/tenure.toml. Default: the installed file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Token key to install. A key that the server has is replaced only with --join.
    #[arg(long, value_name = "FILE")]
    token_key: Option<PathBuf>,
    /// Create a new cluster.
    #[arg(long, group = "first_start")]
    bootstrap: bool,
    /// Join a cluster: HTTP addresses of its members.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', value_parser = parse_http_address, group = "first_start", requires = "invite")]
    join: Vec<Address>,
    /// Invitation that `tenure member invite` printed, or @FILE with it.
    #[arg(long, value_name = "SECRET", requires = "join", conflicts_with_all = ["bootstrap", "restore"])]
    invite: Option<String>,
    /// Create a new cluster from a backup. Stop the old cluster first.
    #[arg(long, value_name = "FILE", group = "first_start", requires_all = ["freeze", "token_key"])]
    restore: Option<PathBuf>,
    /// With --restore: grant nothing for this time. Give the longest ttl in use.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "restore", conflicts_with_all = ["bootstrap", "join"])]
    freeze: Option<Duration>,
}

pub(crate) async fn run(args: &SetupArgs) -> Result<(), Exit> {
    package::require_root_and_package()?;
    let installed = read_text(Path::new(CONFIG))?;
    let has_trial_config = installed == trial::CONFIG_TEXT;
    // A machine with a new system has the package's configuration, but may have kept its data.
    let is_trial = has_trial_config && !trial::has_data_of_another_server()?;
    let is_set_up = !is_trial && package::has_data();
    if is_set_up {
        args.refuse_first_start(has_trial_config)?;
    }
    let text = args.config_text(&installed)?;
    let settings = parse_config(&text)?;
    let key = args.token_key.clone().map(TokenKeyLocation::Shared);
    let key = key
        .map(|file| token_key::load(&file).map_err(Exit::config))
        .transpose()?;
    let key_file = settings.token_key.path();
    // The cluster checks the key of a server that joins, so a failed join leaves none worth keeping.
    let replaces_key = key.is_some() && args.invite.is_some();
    let has_key = key_file.exists() && !(is_trial && key_file.starts_with(DATA)) && !replaces_key;
    if has_key || is_set_up {
        compare_token_keys(&settings, key.as_ref())?;
    }
    if is_set_up {
        match tenure_server::check_data_fits_member_list(&settings) {
            Ok(()) | Err(StartError::DataInUse(_)) => {}
            Err(error) => return Err(Exit::config(error)),
        }
        if !has_trial_config {
            return update_config(&text, &installed);
        }
        package::systemctl("stop")?;
        // After a failure, the same command must find the same state again.
        return start_with(&text, &settings, "").or_else(|exit| {
            package::install_config(&installed)?;
            package::systemctl("disable").and(Err(exit))
        });
    }
    let options = args.serve_options(settings.clone(), has_key || key.is_some())?;
    let invitation = args.invite.as_deref().map(read_invitation).transpose()?;
    let backup = args.restore.as_ref().map(fs::File::open).transpose()?;

    match is_trial {
        true => trial::stop_and_set_aside().await?,
        false => package::systemctl("stop")?,
    }
    if let Some(key) = key.filter(|_| !has_key) {
        package::install_secret(key_file, token_key::to_file_text(&key).as_bytes())?;
    }
    if let Some(invitation) = invitation {
        package::install_secret(Path::new(INVITATION_COPY), invitation.as_bytes())?;
    }
    if let Some(backup) = &backup {
        package::install_secret(Path::new(BACKUP_COPY), backup)?;
    }
    let started = start_with(&text, &settings, &options);
    if backup.is_some() {
        fs::remove_file(BACKUP_COPY)?;
    }
    started
}

/// Installs the configuration `text`, and starts the service with `options`.
fn start_with(text: &str, settings: &Settings, options: &str) -> Result<(), Exit> {
    package::install_config(text)?;
    package::start_once_with(options)?;
    print_line(format!("The server runs at {}.", settings.member.http))
}

/// Never starts the service, which may be stopped for good, as before a restore.
fn update_config(text: &str, installed: &str) -> Result<(), Exit> {
    if package::systemctl("is-active").is_err() {
        eprintln!(
            "tenure: warning: the service does not run. Unless it is stopped on purpose, run `systemctl enable --now tenure`"
        );
    }
    if text == installed {
        return print_line("no changes");
    }
    package::install_config(text)?;
    print_line(format!(
        "Updated {CONFIG}. The server reads it at its next start."
    ))
}

impl SetupArgs {
    /// For a server that has data.
    fn refuse_first_start(&self, has_trial_config: bool) -> Result<(), Exit> {
        let creates_data = self.bootstrap || self.invite.is_some() || self.restore.is_some();
        if has_trial_config && creates_data {
            return Err(Exit::config(format!(
                "{DATA} has the data of another server than the trial server. To start that server, leave out \
                 --bootstrap, --join and --restore"
            )));
        }
        if !has_trial_config && (creates_data || self.listen.is_some()) {
            return Err(Exit::config(format!(
                "this server is already set up: {CONFIG} is edited, and {DATA} belongs to a cluster. \
                 Leave out --listen, --bootstrap, --join and --restore, which are only for the first start"
            )));
        }
        Ok(())
    }

    fn config_text(&self, installed: &str) -> Result<String, Exit> {
        let is_generated = || {
            parse_config(installed)
                .is_ok_and(|settings| generate_config(&settings.member.http) == installed)
        };
        match &self.listen {
            None => read_text(self.config.as_deref().unwrap_or(Path::new(CONFIG))),
            Some(at) if installed == trial::CONFIG_TEXT || is_generated() => {
                Ok(generate_config(&at.to_string()))
            }
            Some(_) => Err(Exit::config(format!(
                "--listen would overwrite the settings in {CONFIG}: leave it out to use that file"
            ))),
        }
    }

    /// The options of the first start. Fails if the server is sure to refuse them.
    fn serve_options(&self, mut settings: Settings, has_key: bool) -> Result<String, Exit> {
        let options = if let Some((backup, freeze)) = self.restore.as_ref().zip(self.freeze) {
            settings
                .set_restore(Restore::default())
                .map_err(Exit::config)?;
            Backup::read(backup).map_err(Exit::config)?;
            format!("--restore {BACKUP_COPY} --freeze {}ms", freeze.as_millis())
        } else if self.invite.is_some() {
            format!(
                "--join {} --token-file {INVITATION_COPY}",
                join_with(&self.join, ",")
            )
        } else if !self.bootstrap {
            return Err(Exit::config(
                "this server is new, or its disk is lost or not mounted: mount the disk, or add the --join and --invite \
                 that `tenure member replace` or `tenure member invite` prints. Add --bootstrap only if the cluster has never run",
            ));
        } else if matches!(&settings.origin, ClusterSource::Listed(config) if config.members().len() > 1)
        {
            String::new()
        } else {
            settings.set_bootstrap().map_err(Exit::config)?;
            "--bootstrap".to_owned()
        };
        if !has_key && matches!(settings.token_key, TokenKeyLocation::Shared(_)) {
            return Err(Exit::config(
                "all servers need the same token key: add --token-key FILE. For a new cluster, `tenure token-key FILE` creates it",
            ));
        }
        Ok(options)
    }
}

fn read_text(path: &Path) -> Result<String, Exit> {
    let bytes = fs::read(path).map_err(Exit::with_subject(Code::Config, path.display()))?;
    let text = decode_text(&bytes).map_err(Exit::with_subject(Code::Config, path.display()))?;
    Ok(text.to_owned())
}

fn generate_config(listen: &str) -> String {
    let bind = bind_for_loopback_name(listen).map(|ip| format!("bind = \"{ip}\"\n"));
    format!(
        "data = \"{DATA}\"\nlisten = \"{listen}\"\n{}",
        bind.unwrap_or_default()
    )
}

fn parse_config(text: &str) -> Result<Settings, Exit> {
    let settings = Settings::parse(text, Path::new(CONFIG));
    let settings = settings.map_err(Exit::with_subject(
        Code::Config,
        "the new configuration is invalid",
    ))?;
    let address = &settings.member.http;
    let problem = if text == trial::CONFIG_TEXT {
        "add --listen with this machine's network address, or --config FILE".to_owned()
    } else if settings.data != Path::new(DATA) {
        format!("`tenure setup` needs `data = \"{DATA}\"`: mount the disk there")
    } else if settings.bind.is_none() && !is_own_address(address) {
        format!("{address} is not an address of this machine: `ip address` lists them")
    } else {
        return Ok(settings);
    };
    Err(Exit::config(problem))
}

/// A restore needs the operator's copy, so an outdated one must not go unnoticed.
fn compare_token_keys(settings: &Settings, given: Option<&Secrets>) -> Result<(), Exit> {
    let own = token_key::load(&settings.token_key).map_err(Exit::config)?;
    // During a rotation, the copy may lack one of the server's two keys.
    let is_in_use = |given: &Secrets| {
        given.per_key().all(|key| {
            own.per_key()
                .any(|own_key| own_key.token_key() == key.token_key())
        })
    };
    if given.is_none_or(is_in_use) {
        return Ok(());
    }
    Err(Exit::config(format!(
        "--token-key differs from {}, which is never overwritten. After a rotation, give the new key. If the \
         server's file is the wrong one, replace it yourself",
        settings.token_key.path().display()
    )))
}

fn read_invitation(argument: &str) -> Result<String, Exit> {
    match argument.strip_prefix('@') {
        Some(file) => tenure_server::read_invitation(Path::new(file)).map_err(Exit::config),
        None => super::parse_invitation(argument).map(|invitation| invitation.to_string()),
    }
}
