//! Keeps a command with `--root` away from other clusters on this machine. With TLS, a server proves that
//! it has the token key. Without TLS, any server would carry out the command.

use crate::connect::probe::{self, Greeting};
use crate::connect::{credentials, notes};
use crate::output::exit::Exit;
use tenure_client::Options;
use tenure_core::base::value_parsers::Address;
use tenure_rt::tls::{AuthenticatedUser, is_no_tls_error};
use tenure_server::settings::dev_cluster_id;

/// Asks the servers on loopback for their cluster, up to the first one that is of the right one.
pub(crate) fn check_local_endpoints() -> Result<(), Exit> {
    let endpoints = credentials::endpoints(&[]);
    let addresses = endpoints
        .iter()
        .flat_map(|endpoint| Address::parse(endpoint));
    let local = Vec::from_iter(addresses.filter(Address::is_loopback));
    if !credentials::is_root_operator() || local.is_empty() {
        return Ok(());
    }
    tenure_rt::block_on(async {
        for address in local {
            if confirms_cluster(&address).await? {
                break;
            }
        }
        Ok(())
    })?
}

/// False if the server does not tell its cluster. The command itself reports an outage.
async fn confirms_cluster(endpoint: &Address) -> Result<bool, Exit> {
    let message = |what: &str| {
        format!(
            "{endpoint} is {what}, not a server of the cluster of --root: check --endpoints and TENURE_ENDPOINTS, or leave out --root and TENURE_ROOT"
        )
    };
    for address in [Some(endpoint.clone()), Options::native_beside(endpoint)]
        .into_iter()
        .flatten()
    {
        let stream = match credentials::dialer()
            .dial(&address.to_string(), probe::TIMEOUT)
            .await
        {
            Ok(stream) if stream.peer_identity().user() == AuthenticatedUser::Local => stream,
            Err(error) if is_no_tls_error(&error) => {
                return Err(Exit::config(message("a server without TLS")));
            }
            dialed => return Ok(dialed.is_ok()),
        };
        match (
            probe::read_greeting(stream).await,
            credentials::root_dir_cluster_id(),
        ) {
            (Greeting::Http, _) => continue,
            (Greeting::Hello(found), Some(own)) if found == own || found.succeeds(own) => {
                return Ok(true);
            }
            (Greeting::Hello(found), Some(_)) if found == dev_cluster_id() => {
                return Err(Exit::config(message("a development server")));
            }
            // After restores, the same service may have an ID that the data directory does not know.
            (Greeting::Hello(found), Some(_)) => {
                notes::warn_once(&message(&format!("in cluster {found}")))
            }
            _ => {}
        }
        break;
    }
    Ok(false)
}
