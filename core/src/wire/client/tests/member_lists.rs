//! Who is told the members.

use super::*;
use crate::base::ids::Slot;
use crate::base::token::ApiKey;
use crate::node::output::{Failure, LogPoint, QueryResult, Reply, ServerList};

/// What a client with an API key knows after the node has answered `AUTHENTICATE` and a ping.
fn after_login(client: ClientConnection, reply: &Reply) -> ClientConnection {
    let mut client = client.with_api_key(&ApiKey("key".into()));
    let mut sent = BytesMut::new();
    let mut server = ServerConnection::new(Principal::Anonymous, &config(), &mut BytesMut::new());
    server.set_dev(true);
    client.write_request(ID, &RetryIdentity::None, &ClientRequest::Servers, &mut sent);
    let (incoming, mut answers) = read(&mut server, &sent.split());
    server.write_reply(&config(), incoming[0].number, reply, &mut answers);
    client.write_ping(ID, &mut sent);
    answers.unsplit(read(&mut server, &sent).1);
    while client.read_response(&mut answers).unwrap().is_some() {}
    client
}

#[test]
fn only_a_user_that_asks_is_told_the_members_and_only_once() {
    let asking = || ClientConnection::default().with_member_lists();
    let served = Reply::Read(
        LogPoint {
            slot: Slot::default(),
            ..LogPoint::default()
        },
        QueryResult::Servers(ServerList {
            nodes: Vec::new(),
            leader: None,
            digest: 0,
        }),
    );
    let mut user = after_login(asking(), &served);
    let list = user.take_member_list().unwrap();
    assert_eq!(list.native, ["127.0.0.1:7601", "127.0.0.2:7601"]);
    assert_eq!(list.http, ["127.0.0.1:7600", "127.0.0.2:7600"]);
    assert!(user.is_dev());
    assert_eq!(user.take_member_list(), None);

    let mut unproved = after_login(asking(), &Reply::Failed(Failure::Busy));
    assert_eq!(unproved.take_member_list(), None);
    let mut released = after_login(ClientConnection::default(), &served);
    assert_eq!(released.take_member_list(), None);
}
