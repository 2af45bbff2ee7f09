//! Servers that found a cluster together, and other servers at their addresses.

use super::{listen, test};
use crate::bootstrap::{BootstrapError, bootstrap_cluster};
use crate::peer_link::{self, FirstFrame};
use bytes::BytesMut;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, Incarnation, NodeId};
use tenure_core::config::bootstrap::{
    Bootstrap, BootstrapMessage, BootstrapRecord, BootstrapStage, Founders,
};
use tenure_core::config::{Config, Member};
use tenure_core::wire::peer::{self, FrameBody, HelloRefusal};
use tenure_rt::net::{Dialer, Listener};
use tenure_rt::sync::watch;
use tenure_rt::{JoinHandle, clock, spawn};

const TIMEOUT: Duration = Duration::from_secs(20);
const ONE: NodeId = NodeId::new(1);
const TWO: NodeId = NodeId::new(2);
const CLUSTER: ClusterId = ClusterId([1; 16]);

/// Server 1 of two, with the result of the founding and its reports meanwhile.
struct FoundingServer {
    end: JoinHandle<Result<Founders, BootstrapError>>,
    waits: watch::Receiver<String>,
}

impl FoundingServer {
    async fn wait_for_report(&mut self, messages: &str) {
        let report = self.waits.wait_for(|text| text.contains(messages));
        let found = clock::timeout(TIMEOUT, report)
            .await
            .map(|found| found.is_ok());
        assert_eq!(
            found,
            Some(true),
            "{messages:?}: {:?}",
            *self.waits.borrow()
        );
    }

    async fn end(self) -> Result<Founders, BootstrapError> {
        let end = clock::timeout(TIMEOUT, self.end).await;
        end.expect("it goes on").expect("it does not panic")
    }
}

/// Server 1 of two. The test answers for the second one at the returned listener.
async fn start_founding() -> (FoundingServer, Listener) {
    let ((own, one), (other, two)) = (listen().await, listen().await);
    let member = |(node, peer)| Member {
        node,
        peer,
        ..Member::default()
    };
    let members = [(ONE, one), (TWO, two)].map(member).to_vec();
    let config = Config::new(CLUSTER, ONE, members).expect("it is right");
    let bootstrap =
        Bootstrap::start_or_resume(config, None, Incarnation::new(10)).expect("it kept nothing");
    let (reports, waits) = watch::channel(String::new());
    let end = spawn(async move {
        bootstrap_cluster(
            &own,
            Dialer::PLAIN,
            bootstrap,
            |_: &BootstrapRecord| Ok(()),
            &reports,
        )
        .await
    });
    (FoundingServer { end, waits }, other)
}

/// Answers the next question with the result of `answer`.
async fn answer(listener: &Listener, answer: impl Fn(&BootstrapMessage) -> FrameBody) {
    let (incoming, _) = listener.accept().await;
    let mut stream = incoming.handshake().await.expect("there is nothing to do");
    let mut input = BytesMut::new();
    let received = peer_link::receive_first_frame(&mut stream, &mut input).await;
    let FirstFrame::Bootstrap(request) = received.expect("it asks") else {
        panic!("it has no cluster yet");
    };
    let header = peer::bootstrap_header(&request);
    let sent = peer_link::send_handshake_frame(&mut stream, &header, &answer(&request)).await;
    sent.expect("it hears the answer");
}

/// The answer of server 2, which agrees to every question.
fn agreement(request: &BootstrapMessage) -> FrameBody {
    let stage = match &request.stage {
        BootstrapStage::Agreed(founders) => BootstrapStage::Agreed(founders.clone()),
        BootstrapStage::Alone | BootstrapStage::Founded(_) => BootstrapStage::Alone,
    };
    FrameBody::Bootstrap(BootstrapMessage {
        node: request.to,
        to: request.node,
        incarnation: Incarnation::new(20),
        stage,
        ..request.clone()
    })
}

/// The founding must survive a foreign server at a member's address, and a file that is corrected
/// later.
#[test]
fn a_server_refused_by_a_foreign_one_says_so_and_retries() {
    test(async {
        let (mut seeker, other) = start_founding().await;
        let (expected, found) = (7, 1);
        let elsewhere = ClusterId([9; 16]);
        let strangers = [
            HelloRefusal::Version { expected, found },
            HelloRefusal::Cluster {
                expected: elsewhere,
                found: CLUSTER,
            },
            HelloRefusal::UnknownMember { node: ONE },
            HelloRefusal::NotApproved { node: ONE },
            HelloRefusal::NotMe {
                expected: NodeId::new(3),
                found: TWO,
            },
        ];
        for refusal in strangers {
            let messages = format!("the server at that address refuses this one: {refusal}");
            refuse_until(&mut seeker, &messages, &other, refusal).await;
        }
        let serves = async {
            loop {
                answer(&other, agreement).await;
            }
        };
        let founders = tenure_rt::select! { biased;
            end = seeker.end() => end,
            never = serves => never,
        };
        let pairs = [(ONE, Incarnation::new(10)), (TWO, Incarnation::new(20))];
        let all = Founders::try_from(pairs.to_vec()).expect("they are in order");
        assert_eq!(founders.expect("all are there now"), all);
    });
}

/// Refuses every question until the founding server reports these words.
async fn refuse_until(
    seeker: &mut FoundingServer,
    messages: &str,
    other: &Listener,
    refusal: HelloRefusal,
) {
    let refuses = async {
        loop {
            answer(other, |_| FrameBody::Refused(refusal)).await;
        }
    };
    tenure_rt::select! { biased;
        () = seeker.wait_for_report(messages) => {}
        () = refuses => {}
    }
}

#[test]
fn a_server_refused_by_its_own_cluster_exits() {
    test(async {
        let (node, found) = (ONE, Incarnation::new(10));
        let expected = Incarnation::new(11);
        let last_words = [
            HelloRefusal::Stands { node },
            HelloRefusal::Removed { node },
            HelloRefusal::Incarnation {
                node,
                expected,
                found,
            },
        ];
        for last in last_words {
            let (seeker, other) = start_founding().await;
            answer(&other, |_| FrameBody::Refused(last)).await;
            let Err(BootstrapError::Refused { me, refusal, .. }) = seeker.end().await else {
                panic!("it goes on after {last}");
            };
            assert_eq!((me, refusal), (ONE, last));
        }
    });
}
