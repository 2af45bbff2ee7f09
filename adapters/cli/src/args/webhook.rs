//! The options of a server's webhook.

use super::parsers::{parse_duration, path_parser};
use crate::output::exit::{Code, Exit};
use clap::Args;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tenure_server::settings::Webhook;

/// The flags that correspond to the table `[notify]`.
#[derive(Debug, Args)]
pub(crate) struct NotifyArgs {
    /// Post the readiness and the zones of this server to this URL, such as that of a load balancer.
    #[arg(long, value_name = "URL", conflicts_with = "config")]
    notify: Option<String>,
    /// File with the bearer token for --notify.
    #[arg(long, value_name = "FILE", requires = "notify", conflicts_with = "config", value_parser = path_parser())]
    notify_token_file: Option<PathBuf>,
    /// File with the authorities that may sign the certificate at --notify. Default: those of the system.
    #[arg(long, value_name = "FILE", requires = "notify", conflicts_with = "config", value_parser = path_parser())]
    notify_ca_file: Option<PathBuf>,
    /// How often --notify repeats an unchanged state [default: 10s]
    #[arg(long, value_name = "TIME", requires = "notify", conflicts_with = "config", value_parser = parse_duration)]
    notify_every: Option<Duration>,
}

impl NotifyArgs {
    /// The webhook, if the flags name one. The parser does not check the URL, because its errors
    /// would repeat a secret in it.
    pub(crate) fn webhook(&self) -> Result<Option<Webhook>, Exit> {
        let token = self.notify_token_file.clone();
        let ca = self.notify_ca_file.clone();
        let url = self.notify.as_deref();
        let webhook = url.map(|url| Webhook::new(url, token, ca, self.notify_every));
        let webhook = webhook.transpose();
        webhook.map_err(Exit::with_subject(Code::Usage, "--notify"))
    }

    /// Gives the same flags to another server.
    pub(crate) fn forward_flags(&self, command: &mut Command) {
        let every = self
            .notify_every
            .map(|interval| format!("{}ms", interval.as_millis()));
        for (flag, value) in [
            ("--notify", self.notify.as_ref().map(AsRef::as_ref)),
            ("--notify-every", every.as_ref().map(AsRef::as_ref)),
            ("--notify-token-file", self.notify_token_file.as_deref()),
            ("--notify-ca-file", self.notify_ca_file.as_deref()),
        ] {
            if let Some(value) = value {
                command.arg(flag).arg(value);
            }
        }
    }
}
