//! What is written on locks, and claims that look at it.

use super::*;
use crate::base::limits::VALUE_BYTES_MAX;
use crate::protocol::key::Value;

#[test]
fn the_validity_of_a_command_has_golden_bytes() {
    let ticket = TicketId::new(7);
    let mut command = command(RetryIdentity::None, Operation::Cancel { ticket });
    command.validity.until = crate::base::time::ClusterTime::from_nanos(9);
    for (checked, end) in [(None, "1a050900040107"), (Some(5), "1d06090005040107")] {
        command.validity.checked_config = checked.map(ChangeId::new);
        let encoded = encode(&command);
        assert!(hex(&encoded).ends_with(end), "{}", hex(&encoded));
        assert_eq!(decode(&encoded).as_ref(), Ok(&command));
    }
}

#[test]
fn a_claim_with_more_terms_has_golden_bytes() {
    let Operation::Acquire(claim) = acquire() else {
        panic!("a claim")
    };
    let tolerates = Tags::of(&[("night", Value::U8(1))]).unwrap();
    let plain = "01095f70617468000b61000100b0ea0107616e6e40626f78e807";
    let one = Acquire {
        any: Some(3),
        ..claim.clone()
    };
    let all = Acquire {
        delay_ms: 300,
        priority: 9,
        tolerates,
        ..claim.clone()
    };
    for (claim, terms) in [(one, "010403"), (all, "0301ac0202090308 6e6967687400 0101")] {
        let (number, body) = body_of(&Operation::Acquire(claim.clone()));
        let terms = terms.replace(' ', "");
        assert_eq!((number, hex(&body)), (22, std::format!("{plain}{terms}")));
        let original = command(RetryIdentity::None, Operation::Acquire(claim));
        assert_eq!(decode(&encode(&original)), Ok(original));
    }
    let again = Acquire {
        any: Some(0),
        reentrant: true,
        life: Lifetime::Session,
        ..claim
    };
    let original = command(session_client(), Operation::Acquire(again));
    assert!(
        original.check().is_err(),
        "one of many is not entered again"
    );
}

#[test]
fn what_is_written_has_golden_bytes() {
    let tags = Tags::of(&[("night", Value::U8(1))]).unwrap();
    let all = Write {
        fence: Some(Fence::new(9)),
        expect: Some(Version::new(300)),
        value: Some(Bytes::from_static(b"x")),
        labels: Some(tags),
        taints: Some(Tags::NONE),
        key: path("a"),
    };
    let key = "095f70617468000b6100";
    let long = Write {
        value: Some(vec![0; VALUE_BYTES_MAX + 1].into()),
        ..Write::on(path("a"))
    };
    let (number, body) = body_of(&Operation::Write(all.clone()));
    let rest = "010901ac020101780108 6e6967687400 0101 0100".replace(' ', "");
    assert_eq!((number, hex(&body)), (21, std::format!("{key}{rest}")));
    let command = |write| command(RetryIdentity::None, Operation::Write(write));
    assert_eq!(decode(&encode(&command(all.clone()))), Ok(command(all)));
    assert!(command(long).check().is_err());
    assert!(
        command(Write::on(path("a"))).check().is_err(),
        "it says nothing"
    );
}
