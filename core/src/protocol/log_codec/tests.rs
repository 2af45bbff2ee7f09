use super::field::{write_bytes, write_count};
use super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{
    Boot, ChangeId, Fence, NodeId, RequestId, RequestSeq, SessionId, TicketId, Version,
};
use crate::base::limits::{
    HOLDER_BYTES_MAX, LEASE_MS_MAX, LOCK_DELAY_MS_MAX, TTL_MS_MIN, WAIT_MS_MAX,
};
use crate::config::{Change, Policy};
use crate::protocol::command::{Acquire, Cause, Lifetime, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::tags::Tags;
use alloc::string::String;
use alloc::vec;
use proptest::prelude::*;

mod metadata;

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .map(|byte| std::format!("{byte:02x}"))
        .collect()
}

fn path(text: &str) -> Key {
    Key::from_path(text).unwrap()
}

fn command(client: RetryIdentity, operation: Operation) -> Command {
    Command {
        validity: Validity::ALWAYS,
        zone: ZoneId::new(3),
        principal: Bytes::from_static(b"ann"),
        client,
        command_id: CommandId {
            node: NodeId::new(2),
            boot: Boot::new(5),
            seq: 300,
        },
        operation,
    }
}

fn session_client() -> RetryIdentity {
    RetryIdentity::Session {
        id: SessionId::new(0x0102),
        seq: RequestSeq::new(7),
        done_through: RequestSeq::new(6),
    }
}

fn acquire() -> Operation {
    Operation::Acquire(Acquire {
        wait_ms: 1000,
        holder: Bytes::from_static(b"ann@box"),
        ..Acquire::of(
            LockSet::one(path("a"), Mode::Shared),
            Lifetime::Lease { ttl_ms: 30_000 },
        )
    })
}

/// One of each, with the golden bytes of its body.
fn samples() -> Vec<(Operation, &'static str)> {
    let fence = Fence::new(9);
    let session = SessionId::new(1 << 40);
    vec![
        (
            Operation::Release {
                key: path("a"),
                fence,
                all: false,
            },
            "095f70617468000b610009",
        ),
        (
            Operation::Renew {
                key: path("a"),
                fence,
                ttl_ms: Some(500),
            },
            "095f70617468000b61000901f403",
        ),
        (
            Operation::Cancel {
                ticket: TicketId::new(4097),
            },
            "8120",
        ),
        (
            Operation::Confirm {
                ticket: TicketId::new(1),
            },
            "01",
        ),
        (
            Operation::OpenSession {
                ttl_ms: 500,
                identifier: Bytes::from_static(b"web-1"),
                threads: false,
                grace_ms: None,
            },
            "f403057765622d31",
        ),
        (Operation::KeepAlive { session }, "808080808020"),
        (Operation::CloseSession { session }, "808080808020"),
        (
            Operation::Configure(Configure {
                expect: ChangeId::new(300),
                by: String::from("bob"),
                change: Change::Policy(Policy {
                    members_min: 2,
                    leader_location: String::from("au"),
                }),
            }),
            "ac0203626f620202026175",
        ),
        (
            acquire(),
            "01095f70617468000b61000100b0ea0107616e6e40626f78e807",
        ),
        (
            Operation::Resize {
                key: path("a"),
                capacity: 300,
            },
            "095f70617468000b6100ac02",
        ),
    ]
}

#[test]
fn golden_headers() {
    let cancel = Operation::Cancel {
        ticket: TicketId::new(1),
    };
    let bytes = |client| hex(&encode(&command(client, cancel.clone())));
    assert_eq!(bytes(RetryIdentity::None), "0303616e6e000205ac02040101");
    assert_eq!(
        bytes(RetryIdentity::Key(RequestId::new(200))),
        "0303616e6e01c8010205ac02040101"
    );
    assert_eq!(
        bytes(session_client()),
        "0303616e6e02820207060205ac02040101"
    );
    for (level, start) in [(Level::FIRST, "ac02"), (Level::IN_TIME, "ac0202")] {
        let bytes = encode_leader_start(Fence::new(300), level);
        assert_eq!(hex(&bytes), start);
        assert_eq!(decode_leader_start(&bytes), Ok((Fence::new(300), level)));
    }
}

#[test]
fn golden_bodies() {
    for (number, (operation, body)) in (2u8..).zip(samples()) {
        let bytes = encode(&command(RetryIdentity::None, operation.clone()));
        let len = body.len() / 2;
        let tail = std::format!("{number:02x}{len:02x}{body}");
        assert!(
            hex(&bytes).ends_with(&tail),
            "{operation:?}: {}",
            hex(&bytes)
        );
        assert_eq!(decode(&bytes), Ok(command(RetryIdentity::None, operation)));
    }
}

#[test]
fn golden_offer_expiry() {
    let ticket = TicketId::new(1);
    let until = crate::base::time::ClusterTime::from_nanos(2);
    let command = command(
        RetryIdentity::None,
        Operation::ExpireOffer { ticket, until },
    );
    let bytes = encode(&command);
    assert_eq!(hex(&bytes), "0303616e6e000205ac022a020102");
    assert_eq!(decode(&bytes), Ok(command));
}

#[test]
fn golden_offer_extension() {
    let ticket = TicketId::new(1);
    let command = command(RetryIdentity::None, Operation::ExtendOffer { ticket });
    let bytes = encode(&command);
    assert_eq!(hex(&bytes), "0303616e6e000205ac02310101");
    assert_eq!(decode(&bytes), Ok(command));
}

#[test]
fn golden_skipped_wait() {
    let ticket = TicketId::new(1);
    let newer = Fence::new(2);
    let command = command(RetryIdentity::None, Operation::SkipWait { ticket, newer });
    let bytes = encode(&command);
    assert_eq!(hex(&bytes), "0303616e6e000205ac0233020102");
    assert_eq!(decode(&bytes), Ok(command));
}

#[test]
fn every_cut_and_every_addition_is_refused() {
    for (operation, _) in samples() {
        let bytes = encode(&command(session_client(), operation));
        for len in 0..bytes.len() {
            assert_eq!(decode(&bytes.slice(..len)), Err(CodecError::Header));
        }
        let longer: Bytes = [&bytes[..], &[0]].concat().into();
        assert_eq!(decode(&longer), Err(CodecError::Trailing { extra: 1 }));
    }
    assert_eq!(
        decode_leader_start(&[1, 2, 1]),
        Err(CodecError::Trailing { extra: 1 })
    );
    assert_eq!(decode_leader_start(&[]), Err(CodecError::Header));
}

/// An operation's format number and body.
fn body_of(operation: &Operation) -> (u16, Vec<u8>) {
    let mut body = vec![];
    (encode_body(operation, &mut body), body)
}

fn encode_with_body(number: u16, body: &[u8]) -> Bytes {
    let mut command = vec![0, 0, 0, 1, 2, 3];
    number.write_to(&mut command);
    write_bytes(body, &mut command);
    command.into()
}

/// A claim of these keys, whatever they are.
pub(crate) fn forged(keys: &[Key]) -> Bytes {
    let mut body = vec![];
    write_count(keys.len(), &mut body);
    for key in keys {
        key.write_to(&mut body);
        Mode::Exclusive.write_to(&mut body);
    }
    Lifetime::Static.write_to(&mut body);
    body.extend([0, 0]);
    encode_with_body(10, &body)
}

#[test]
fn a_claim_of_many_keys_has_golden_bytes() {
    let part = |text, mode| Part {
        key: path(text),
        mode,
    };
    let parts = vec![part("b", Mode::Exclusive), part("a", Mode::Shared)];
    let many = Operation::Acquire(Acquire::of(LockSet::new(parts).unwrap(), Lifetime::Session));
    let bytes = encode(&command(session_client(), many.clone()));
    let body = "02095f70617468000b610001095f70617468000b620000020000";
    assert!(
        hex(&bytes).ends_with(&std::format!("0a1a{body}")),
        "{}",
        hex(&bytes)
    );
    assert_eq!(decode(&bytes), Ok(command(session_client(), many)));
}

#[test]
fn a_claim_with_a_lock_delay_has_golden_bytes() {
    let Operation::Acquire(claim) = acquire() else {
        panic!("a claim")
    };
    let delayed = |delay_ms| {
        Operation::Acquire(Acquire {
            delay_ms,
            ..claim.clone()
        })
    };
    let (number, body) = body_of(&delayed(300));
    let plain = "01095f70617468000b61000100b0ea0107616e6e40626f78e807";
    assert_eq!((number, hex(&body)), (17, std::format!("{plain}00ac02")));
    let command = |delay_ms| command(RetryIdentity::None, delayed(delay_ms));
    assert_eq!(decode(&encode(&command(300))), Ok(command(300)));
    assert_eq!(command(LOCK_DELAY_MS_MAX).check(), Ok(()));
    assert!(command(LOCK_DELAY_MS_MAX + 1).check().is_err());
}

#[test]
fn a_claim_with_a_priority_has_golden_bytes() {
    let Operation::Acquire(claim) = acquire() else {
        panic!("a claim")
    };
    let urgent = |priority| {
        let operation = Operation::Acquire(Acquire {
            priority,
            ..claim.clone()
        });
        command(RetryIdentity::None, operation)
    };
    let (number, body) = body_of(&urgent(9).operation);
    let plain = "01095f70617468000b61000100b0ea0107616e6e40626f78e807";
    assert_eq!((number, hex(&body)), (19, std::format!("{plain}000009")));
    assert_eq!(decode(&encode(&urgent(9))), Ok(urgent(9)));
    assert!(urgent(10).check().is_err());
}

#[test]
fn a_transfer_has_golden_bytes() {
    let transfer = Operation::Transfer {
        key: path("a"),
        fence: Fence::new(9),
        to: TicketId::new(4097),
    };
    let (number, body) = body_of(&transfer);
    assert_eq!((number, &*hex(&body)), (20, "095f70617468000b6100098120"));
    let command = command(session_client(), transfer);
    assert_eq!(decode(&encode(&command)), Ok(command));
}

#[test]
fn a_conversion_has_golden_bytes() {
    let convert = |parts| {
        Operation::Convert(Convert {
            fence: Fence::new(300),
            parts,
            wait_ms: 1000,
        })
    };
    let one = convert(LockSet::one(path("a"), Mode::Shared));
    let (number, body) = body_of(&one);
    assert_eq!(number, 14);
    assert_eq!(hex(&body), "ac0201095f70617468000b610001e807");
    for len in 0..body.len() {
        assert!(decode(&encode_with_body(number, &body[..len])).is_err());
    }
    let two = [("b", Mode::Null), ("a", Mode::Exclusive)];
    let two = two.map(|(name, mode)| Part {
        key: path(name),
        mode,
    });
    for operation in [one, convert(LockSet::new(two.to_vec()).unwrap())] {
        let command = command(RetryIdentity::None, operation);
        assert_eq!(decode(&encode(&command)), Ok(command));
    }
    let endless = Operation::Convert(Convert {
        fence: Fence::new(1),
        parts: LockSet::one(path("a"), Mode::Shared),
        wait_ms: WAIT_MS_MAX + 1,
    });
    assert!(command(RetryIdentity::None, endless).check().is_err());
}

#[test]
fn the_end_of_a_session_by_an_operator_has_golden_bytes() {
    let kill = |reason: &str| {
        Operation::Kill(Kill {
            session: SessionId::new(300),
            cause: Cause {
                by: "olga".into(),
                reason: reason.into(),
            },
        })
    };
    let (number, body) = body_of(&kill("gone"));
    assert_eq!((number, &*hex(&body)), (16, "ac02046f6c676104676f6e65"));
    let command = |reason| command(RetryIdentity::None, kill(reason));
    assert_eq!(decode(&encode(&command("gone"))), Ok(command("gone")));
    assert!(command("").check().is_err());
}

/// Their numbers say it: the bodies are those of the commands that are not re-entrant.
#[test]
fn what_is_reentrant_has_golden_bytes() {
    let Operation::Acquire(mut claim) = acquire() else {
        panic!("a claim")
    };
    claim.life = Lifetime::Session;
    let release = |all| Operation::Release {
        key: path("a"),
        fence: Fence::new(9),
        all,
    };
    let claims = [false, true].map(|reentrant| {
        Operation::Acquire(Acquire {
            reentrant,
            ..claim.clone()
        })
    });
    let [plain, again] = claims;
    for (plain, again, numbers) in [
        (plain, again, (0x0a, 0x0c)),
        (release(false), release(true), (0x02, 0x0d)),
    ] {
        let [one, other] = [&plain, &again].map(|operation| {
            let (number, body) = body_of(operation);
            assert_eq!(
                decode(&encode(&command(session_client(), operation.clone()))),
                Ok(command(session_client(), operation.clone()))
            );
            (number, body)
        });
        assert_eq!(one.1, other.1, "one body");
        assert_eq!((one.0, other.0), numbers);
    }
}

#[test]
fn what_an_operator_takes_has_golden_bytes() {
    for (after_ms, known, more) in [(None, 15, ""), (Some(300), 18, "ac02")] {
        let operation = Operation::Force(Force {
            key: path("a"),
            fence: Fence::new(9),
            after_ms,
            cause: Cause {
                by: String::from("bob"),
                reason: String::from("gone"),
            },
        });
        let (number, body) = body_of(&operation);
        let golden = String::from("095f70617468000b61000903626f6204676f6e65") + more;
        assert_eq!((number, hex(&body)), (known, golden));
        let original = command(RetryIdentity::None, operation);
        assert_eq!(decode(&encode(&original)), Ok(original));
    }
}

#[test]
fn every_mode_has_golden_bytes() {
    let permits = Mode::Permits {
        n: 2,
        capacity: 300,
    };
    let all = [
        (Mode::Exclusive, "00"),
        (Mode::Shared, "01"),
        (Mode::Null, "02"),
        (Mode::ConcurrentRead, "03"),
        (Mode::ConcurrentWrite, "04"),
        (Mode::ProtectedWrite, "05"),
        (permits, "0602ac02"),
    ];
    for (mode, golden) in all {
        let operation =
            Operation::Acquire(Acquire::of(LockSet::one(path("a"), mode), Lifetime::Static));
        let bytes = encode(&command(RetryIdentity::None, operation.clone()));
        let tail = std::format!("01095f70617468000b6100{golden}010000");
        assert!(hex(&bytes).ends_with(&tail), "{}", hex(&bytes));
        assert_eq!(decode(&bytes), Ok(command(RetryIdentity::None, operation)));
    }
}

#[test]
fn what_is_no_claim_is_an_error() {
    let error = |keys: &[Key]| decode(&forged(keys)).unwrap_err();
    assert_eq!(error(&[]), CodecError::Parts(PartsError::Empty));
    let twice = error(&[path("a"), path("b"), path("a")]);
    assert_eq!(twice, CodecError::Parts(PartsError::Twice));
    let many: Vec<Key> = (0..65).map(|n| path(&std::format!("{n}"))).collect();
    let too_many = PartsError::TooMany { count: 65 };
    assert_eq!(error(&many), CodecError::Parts(too_many));
}

#[test]
fn a_command_with_a_wrong_body_still_names_its_sender() {
    assert_eq!(
        decode(&encode_with_body(99, &[])),
        Err(CodecError::Number { number: 99 })
    );
    assert_eq!(
        decode(&encode_with_body(4, &[])),
        Err(CodecError::Body { number: 4 })
    );
    assert_eq!(
        decode(&encode_with_body(4, &[1, 1])),
        Err(CodecError::Trailing { extra: 1 })
    );
    assert_eq!(
        decode(&encode_with_body(2, &[1, 9, 1])),
        Err(CodecError::Key(KeyError::NotCanonical {
            offset: 1,
            expected: "the zero that ends it",
        }))
    );
    let command_id = CommandId {
        node: NodeId::new(1),
        boot: Boot::new(2),
        seq: 3,
    };
    assert_eq!(
        decode_header(&encode_with_body(9, &[])).unwrap().command_id,
        command_id
    );
}

#[test]
fn every_limit_is_checked() {
    let check = |client, change: &dyn Fn(&mut Acquire)| {
        let Operation::Acquire(mut inner) = acquire() else {
            panic!("an acquire")
        };
        change(&mut inner);
        decode(&encode(&command(client, Operation::Acquire(inner)))).map(|_| ())
    };
    let ttl = |ttl_ms| {
        check(RetryIdentity::None, &|a| {
            a.life = Lifetime::Lease { ttl_ms }
        })
    };
    assert_eq!(ttl(TTL_MS_MIN), Ok(()));
    assert_eq!(ttl(LEASE_MS_MAX), Ok(()));
    assert_eq!(
        ttl(TTL_MS_MIN - 1),
        Err(CodecError::Invalid("the ttl is too short"))
    );
    assert_eq!(
        ttl(LEASE_MS_MAX + 1),
        Err(CodecError::Invalid("the ttl is too long"))
    );
    assert_eq!(
        check(RetryIdentity::None, &|a| a.wait_ms = WAIT_MS_MAX),
        Ok(())
    );
    assert!(check(RetryIdentity::None, &|a| a.wait_ms = WAIT_MS_MAX + 1).is_err());
    assert!(
        check(RetryIdentity::None, &|a| a.holder =
            vec![0; HOLDER_BYTES_MAX + 1].into())
        .is_err()
    );
    assert!(check(RetryIdentity::None, &|a| a.life = Lifetime::Session).is_err());
    assert_eq!(
        check(session_client(), &|a| a.life = Lifetime::Session),
        Ok(())
    );
    let mut long = command(RetryIdentity::None, acquire());
    long.principal = vec![b'x'; 129].into();
    assert!(decode(&encode(&long)).is_err());
    let zero = RetryIdentity::Session {
        id: SessionId::new(1),
        seq: RequestSeq::new(0),
        done_through: RequestSeq::new(0),
    };
    assert!(check(zero, &|_| ()).is_err());
    let open = |ttl_ms, len| Operation::OpenSession {
        ttl_ms,
        identifier: vec![b'x'; len].into(),
        threads: false,
        grace_ms: None,
    };
    let opened =
        |ttl_ms, len| decode(&encode(&command(RetryIdentity::None, open(ttl_ms, len)))).is_ok();
    assert!(opened(TTL_MS_MIN, 1024));
    assert!(!opened(TTL_MS_MIN, 1025));
    assert!(!opened(TTL_MS_MIN - 1, 0));
}

#[test]
fn an_encoder_leaves_nothing_of_a_command_in_the_next_and_changes_no_earlier_one() {
    let operations = samples().into_iter().map(|(operation, _)| operation);
    let commands = operations.cycle().zip(0..300).map(|(operation, nth)| {
        let mut command = command(session_client(), operation);
        command.validity.checked_config = (nth % 3 == 0).then(|| ChangeId::new(nth));
        command
    });
    let mut encoder = Encoder::default();
    let encoded: Vec<Bytes> = commands.clone().map(|it| encoder.encode(&it)).collect();
    assert!(commands.map(|it| encode(&it)).eq(encoded));
}

#[test]
fn the_header_tells_the_keys_of_a_claim_and_the_fence_of_a_release() {
    let parts = LockSet::alike([path("a"), path("b"), path("c")], Mode::Shared).unwrap();
    let plain = Acquire::of(parts, Lifetime::Static);
    let options = [
        (false, 0, 0, None),
        (true, 0, 0, None),
        (false, 5, 0, None),
        (false, 0, 5, None),
        (false, 0, 0, Some(1)),
    ];
    let claims = options.map(|(reentrant, delay_ms, priority, any)| {
        Operation::Acquire(Acquire {
            reentrant,
            delay_ms,
            priority,
            any,
            ..plain.clone()
        })
    });
    let releases = [false, true].map(|all| Operation::Release {
        key: path("a"),
        fence: Fence::new(300),
        all,
    });
    let others = samples().into_iter().map(|(operation, _)| operation);
    for operation in others.chain(claims).chain(releases) {
        let expected = match &operation {
            Operation::Acquire(claim) => (Some(claim.parts.count() as u64), None),
            Operation::Release { fence, .. } => (None, Some(*fence)),
            _ => (None, None),
        };
        let bytes = encode(&command(session_client(), operation));
        let header = decode_header(&bytes).unwrap();
        assert_eq!(
            (header.claimed_key_count(), header.released_fence()),
            expected
        );
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(2048))]

    #[test]
    fn no_bytes_make_the_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
        let bytes = Bytes::from(bytes);
        if let Ok(command) = decode(&bytes) {
            prop_assert_eq!(decode(&encode(&command)), Ok(command));
        }
    }

    #[test]
    fn integers_are_written_as_postcard_writes_them(bits in any::<u128>(), shift in 0..128_u32) {
        fn both<T: Copy + LogField + serde::Serialize>(value: T) -> (Vec<u8>, Vec<u8>) {
            let mut own = Vec::new();
            value.write_to(&mut own);
            (own, postcard::to_vec(&value).unwrap())
        }
        let value = bits >> shift;
        for (own, expected) in [both(value as u16), both(value as u32), both(value as u64), both(value)] {
            prop_assert_eq!(own, expected);
        }
    }

    #[test]
    fn a_flipped_byte_gives_a_command_or_an_error(which in 0usize..10, at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut bytes = encode(&command(session_client(), samples()[which].0.clone())).to_vec();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(command) = decode(&bytes.into()) {
            prop_assert_eq!(decode(&encode(&command)), Ok(command));
        }
    }
}
