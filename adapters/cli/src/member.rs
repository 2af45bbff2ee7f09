//! `member`: lists, adds, changes and removes the servers of the cluster.

use crate::args::{Member, MemberVerb, One, Output, Service, warn};
use crate::cluster::Servers;
use crate::config::{MEMBER, ask, change, member_row, pairs, print_change, text};
use crate::exit::{Code, Exit};
use crate::print;
use crate::table::Table;
use crate::way;
use crate::web::{self, Ask};
use serde_json::Value;
use std::time::Duration;
use tenure_core::values::{Invitation, Span};
use tenure_rt::clock;
use tenure_server::ask::text_at;

/// How long to wait for a leader transfer. A leader gives up after 0.3 s, and an election takes
/// less than 1 s.
const TRANSFER_PATIENCE: Duration = Duration::from_millis(1_500);
/// How long to wait until a drained leader has transferred. It tries every few seconds to find a
/// fit server.
const DRAIN_PATIENCE: Duration = Duration::from_secs(15);
/// How often to check which server leads.
const LOOK_EVERY: Duration = Duration::from_millis(50);

pub(crate) async fn member(member: &Member) -> Result<(), Exit> {
    match &member.verb {
        MemberVerb::Ls { service, print } => {
            let members = web::read_config(service, "/v1/members").await?;
            match print.output {
                Output::Json => print::line(&members.to_string()),
                Output::Table => ls(service, &members).await,
            }
        }
        MemberVerb::Transfer { id, service } => transfer(*id, service).await,
        MemberVerb::Set { id, edit } => change("PATCH", &format!("/v1/members/{id}"), edit).await,
        MemberVerb::Add(edit) => {
            let form = pairs(&edit.settings)?;
            let added = ask("POST", "/v1/members", form, edit.expect, &edit.service).await?;
            print_new(&added)
        }
        MemberVerb::Replace { id, edit } => {
            let path = format!("/v1/members/{id}:replace");
            let form = pairs(&edit.settings)?;
            let added = ask("POST", &path, form, edit.expect, &edit.service).await?;
            print_new(&added)?;
            recommend_rotation(*id, &edit.service).await;
            Ok(())
        }
        MemberVerb::Remove(one) => {
            on_one("DELETE", one, "", Vec::new()).await?;
            recommend_rotation(one.id, &one.service).await;
            Ok(())
        }
        MemberVerb::Promote { one, quorum_only } => {
            let role = if *quorum_only { "quorum-only" } else { "voter" };
            on_one("POST", one, ":role", vec![("role", role)]).await
        }
        MemberVerb::Demote(one) => on_one("POST", one, ":role", vec![("role", "observer")]).await,
        MemberVerb::Approve(one) => on_one("POST", one, ":approve", Vec::new()).await,
        MemberVerb::Drain { one, wait } => {
            on_one("POST", one, ":drain", Vec::new()).await?;
            if *wait {
                led_by_another(one).await
            } else {
                Ok(())
            }
        }
        MemberVerb::Undrain(one) => on_one("POST", one, ":undrain", Vec::new()).await,
        MemberVerb::Invite {
            settings,
            count,
            service,
        } => {
            let mut form = pairs(settings)?;
            let ttl = form.iter_mut().find(|(name, _)| *name == "ttl");
            let seconds = ttl.as_ref().and_then(|(_, ttl)| in_seconds(ttl));
            if let (Some((_, ttl)), Some(seconds)) = (ttl, &seconds) {
                *ttl = seconds;
            }
            for _ in 0..*count {
                let form = form.clone();
                let invited = ask("POST", "/v1/members:invite", form, None, service).await?;
                print_invitation(text(&invited["secret"]), service).await?;
            }
            Ok(())
        }
        MemberVerb::Uninvite { hash, service } => {
            let form = vec![("secret_hash", hash.as_str())];
            let changed = ask("POST", "/v1/members:uninvite", form, None, service).await?;
            print_change(&changed)
        }
    }
}

/// Recommends a new token key, because a removed server knew the old one.
async fn recommend_rotation(gone: u64, service: &Service) {
    let at = web::addresses(service).await.unwrap_or_default();
    for http in at {
        // Only servers with TLS have a certificate.
        if let Ok((200, _)) = text_at(way::dialer(), &http, &Ask::get("/ca.crt")).await {
            warn(&format!(
                "server {gone} knew the token key: replace that, see `tenure token-key --help`"
            ));
            return;
        }
    }
}

/// Prints an invitation. With TLS it is all that a new machine needs, so this prints the command
/// that joins it.
async fn print_invitation(secret: &str, service: &Service) -> Result<(), Exit> {
    let invitation = Invitation::parse(secret);
    let named = invitation.filter(|it| way::is_authority(it.authority()));
    let Some(invitation) = named else {
        return print::line(secret);
    };
    let at = web::addresses(service).await?;
    let at = at.first().map_or("HOST:7600", String::as_str);
    print::line(&format!(
        "tenure serve --join {at} --invite {invitation} --data DIR --listen HOST:7600"
    ))
}

/// Interprets a small number without a unit as seconds. People pass on an invitation by hand, which
/// takes longer than milliseconds.
fn in_seconds(ttl: &str) -> Option<String> {
    let span = Span::parse(ttl).ok().filter(|span| span.may_be_seconds())?;
    let seconds = format!("{}s", span.ms());
    warn(&format!("ttl={ttl} has no unit: it means {seconds}"));
    Some(seconds)
}

async fn on_one(
    method: &'static str,
    one: &One,
    verb: &str,
    form: Vec<(&str, &str)>,
) -> Result<(), Exit> {
    let path = format!("/v1/members/{}{verb}", one.id);
    let changed = ask(method, &path, form, one.expect, &one.service).await?;
    print_change(&changed)
}

async fn transfer(id: Option<u64>, service: &Service) -> Result<(), Exit> {
    let to = id;
    let id = to.map(|id| id.to_string());
    let form: Vec<_> = id.iter().map(|id| ("to", id.as_str())).collect();
    let ask = Ask {
        method: "POST",
        path: "/v1/cluster:transfer-leader",
        form: &form,
        expect: None,
        key: None,
        traceparent: None,
        api_key: None,
    };
    let asked = web::ask(service, &ask).await?;
    let before = leader(&asked);
    let mut now = before;
    let deadline = clock::now().plus(TRANSFER_PATIENCE);
    while !is_done(to, before, now) {
        if clock::now() >= deadline {
            return Err(Exit::new(Code::Refused, stays(to, now)));
        }
        clock::sleep(LOOK_EVERY).await;
        now = leader(&web::ask(service, &Ask::get("/v1/cluster")).await?);
    }
    print::line(&format!("Server {} leads.", now.unwrap_or_default()))
}

/// Waits until another server leads than the drained one.
async fn led_by_another(one: &One) -> Result<(), Exit> {
    let deadline = clock::now().plus(DRAIN_PATIENCE);
    loop {
        let now = leader(&web::ask(&one.service, &Ask::get("/v1/cluster")).await?);
        if let Some(now) = now.filter(|now| *now != one.id) {
            return print::line(&format!("Server {now} leads."));
        }
        if clock::now() >= deadline {
            return Err(Exit::new(Code::Refused, stays(None, now)));
        }
        clock::sleep(LOOK_EVERY).await;
    }
}

fn leader(cluster: &Value) -> Option<u64> {
    cluster["leader"].as_u64()
}

/// Whether the transfer is done: the requested server leads, or if none was named, another one than
/// before.
fn is_done(to: Option<u64>, before: Option<u64>, now: Option<u64>) -> bool {
    match to {
        Some(_) => now == to,
        None => now.is_some() && before.is_some() && now != before,
    }
}

/// The message for a transfer that failed.
fn stays(to: Option<u64>, now: Option<u64>) -> String {
    match (now, to) {
        (None, _) => "there is no leader: try again once a server leads".to_owned(),
        (Some(now), None) => format!("server {now} still leads: no other server can take over"),
        (Some(now), Some(to)) => {
            format!(
                "server {now} still leads: server {to} can't take over, or did not answer in time"
            )
        }
    }
}

fn print_new(added: &Value) -> Result<(), Exit> {
    print_change(added)?;
    let id = &added["id"];
    let before = if added["already"] == true {
        "It was already added. "
    } else {
        ""
    };
    print::line(&format!(
        "{before}Next: start server {id} with `id = {id}` under [join] in its configuration file."
    ))
}

/// Prints each member with its state, and the leader.
async fn ls(service: &Service, members: &Value) -> Result<(), Exit> {
    let servers = Servers::ask(&web::addresses(service).await?).await?;
    let leader = servers.leader();
    let state = |member: &Value| {
        let id = member["id"].as_u64().unwrap_or_default();
        match servers.up().any(|(up, _)| up == id) {
            _ if leader == Some(id) => "leads",
            true => "up",
            false => "down",
        }
    };
    let rows = |list: &str, state: &dyn Fn(&Value) -> &'static str| {
        let list = members[list].as_array().into_iter().flatten();
        let row = |member| {
            let [id, role, next, peer, client, http, location] = member_row(member);
            [
                id,
                state(member).to_owned(),
                role,
                next,
                peer,
                client,
                http,
                location,
            ]
        };
        list.map(row).collect::<Vec<_>>()
    };
    let [id, role, next, peer, client, http, location] = MEMBER;
    let head = [id, "STATE", role, next, peer, client, http, location];
    let all = [rows("members", &state), rows("leaving", &|_| "leaves")];
    Table::new(head).page(&all.concat())?;
    for invitation in members["invitations"].as_array().into_iter().flatten() {
        print::line(&invitation_line(invitation))?;
    }
    Ok(())
}

fn invitation_line(invitation: &Value) -> String {
    let hash: String = text(&invitation["secret_hash"]).chars().take(8).collect();
    let seconds = invitation["remaining_ms"].as_u64().unwrap_or_default() / 1000;
    let approve = if invitation["approve"] == true {
        ", needs approval"
    } else {
        ""
    };
    let role = text(&invitation["role"]);
    format!("invitation {hash}   role {role}{approve}   for {seconds} s")
}
