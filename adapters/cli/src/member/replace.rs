//! `member replace ID` without addresses: removes a server that is down, and invites its successor.

use crate::access;
use crate::args::Edit;
use crate::cluster::ClusterState;
use crate::config::{ask, text};
use crate::exit::Exit;
use crate::print::{self, joined, list};
use crate::web;
use serde_json::Value;
use tenure_core::values::{Address, Invitation};

/// Prints the command that starts the successor of server `id`.
pub(super) async fn by_invitation(id: u64, edit: &Edit) -> Result<(), Exit> {
    let service = &edit.service;
    let listed = web::get(service, "/v1/members").await?;
    let members = list(&listed["members"]);
    let old = members.iter().find(|member| member["id"] == id).ok_or_else(|| {
        Exit::refused(format!(
            "there is no server {id}. If it is already removed, `tenure member invite` admits a new one"
        ))
    })?;
    let servers = ClusterState::ask(&web::addresses(service).await?).await?;
    if servers.is_up(id) {
        return Err(Exit::refused(format!(
            "server {id} is running. Stop it first; or add the new server with `tenure member invite`, and then run `tenure member remove {id}`"
        )));
    }
    // The invitation comes first, since it needs the greater permission.
    let role = old["next"]["become"].as_str().unwrap_or(text(&old["role"]));
    let invited = ask(
        "POST",
        "/v1/members:invite",
        vec![("role", role)],
        edit.expect,
        service,
    )
    .await?;
    let (secret, path) = (text(&invited["secret"]), format!("/v1/members/{id}"));
    if let Err(refusal) = ask("DELETE", &path, Vec::new(), None, service).await {
        // If this fails too, the invitation expires without ever being shown.
        drop(
            ask(
                "POST",
                "/v1/members:uninvite",
                vec![("secret", secret)],
                None,
                service,
            )
            .await,
        );
        return Err(refusal);
    }
    let stay = members.iter().filter(|member| member["id"] != id);
    let stay = stay.filter(|it| it["id"].as_u64().is_some_and(|id| servers.is_up(id)));
    print::line(join_command(secret, &stay.collect::<Vec<_>>()))?;
    eprintln!(
        "tenure: server {id} is removed. Run this line on the new machine within an hour, with an empty DIR and its own HOST. \
         With a configuration file, keep only --join and --invite, and add --config FILE"
    );
    Ok(())
}

/// The command that joins a server to these members.
fn join_command(secret: &str, members: &[&Value]) -> String {
    let addresses = || members.iter().map(|member| text(&member["http"]));
    let is_loopback = addresses().all(|at| Address::parse(at).is_ok_and(|at| at.is_loopback()));
    let secure = Invitation::parse(secret).filter(|it| access::is_authority(it.authority()));
    let (secret, more) = match secure {
        // On loopback a server without this flag lets every local program do everything.
        Some(invitation) if is_loopback => (invitation.to_string(), "HOST:7600 --require-keys"),
        Some(invitation) => (invitation.to_string(), "HOST:7600"),
        // Without TLS the cluster does not send its token key.
        None => (secret.to_owned(), "127.0.0.1:PORT --token-key FILE"),
    };
    let at = joined(addresses(), ",");
    format!("tenure serve --join {at} --invite {secret} --data DIR --listen {more}")
}
