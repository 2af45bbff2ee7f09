//! All bytes give an error or a valid request, and never a panic.

use super::*;
use proptest::prelude::*;

/// Changes that are applied to each byte in turn.
const CHANGES: [u8; 3] = [0x01, 0x80, 0xff];

/// Reads `bytes` as a server that trusts the session 0x55. Each request that results must be one
/// that our client could have sent.
fn check_arbitrary_bytes(bytes: &[u8]) {
    let mut server = server();
    prove_session(&mut server);
    let (mut incoming, mut out) = (Vec::new(), BytesMut::new());
    let mut buffer = BytesMut::from(bytes);
    let _ = server.read_requests(&config(), &mut buffer, &mut incoming, &mut out);
    for one in incoming {
        let Request {
            client,
            body: request,
            ..
        } = *one.request;
        if request == ClientRequest::Me {
            continue; // with an API key, which `ClientConnection::authenticate` sends
        }
        if matches!(request, ClientRequest::Elsewhere { .. }) {
            continue; // the zone comes from the client's settings
        }
        let id = match client {
            RetryIdentity::Key(key) => key,
            RetryIdentity::None | RetryIdentity::Session { .. } => ID,
        };
        let mut encoded = BytesMut::new();
        ClientConnection::default().write_request(id, &client, &request, &mut encoded);
        let mut fresh = super::server();
        prove_session(&mut fresh);
        let (again, _) = read(&mut fresh, &encoded);
        assert_eq!(again[0].request.body, request);
        assert_eq!(again[0].request.client, client);
    }
    let mut caller = ClientConnection::default();
    let mut buffer = BytesMut::from(bytes);
    while let Ok(Some(_)) = caller.read_response(&mut buffer) {}
    // The client must understand the server's answers to it.
    while let Some(_heard) = read_response(&mut out) {}
}

fn read_response(out: &mut BytesMut) -> Option<Response> {
    ClientConnection::default().read_response(out).unwrap()
}

/// Each request of the samples, followed by the next one.
fn sample_pairs() -> Vec<Vec<u8>> {
    let mut caller = ClientConnection::default();
    let samples = requests::samples().into_iter().map(|(_, client, request)| {
        let mut out = BytesMut::new();
        caller.write_request(ID, &client, &request, &mut out);
        out.to_vec()
    });
    let samples: Vec<Vec<u8>> = samples.collect();
    samples.windows(2).map(<[_]>::concat).collect()
}

#[test]
fn every_prefix_is_survived() {
    for pair in sample_pairs() {
        for len in 0..pair.len() {
            check_arbitrary_bytes(&pair[..len]);
        }
    }
}

#[test]
fn every_changed_byte_is_survived() {
    for pair in sample_pairs() {
        for at in 0..pair.len() {
            let mut bytes = pair.clone();
            bytes[at] ^= CHANGES[at % 3];
            check_arbitrary_bytes(&bytes);
        }
    }
}

#[test]
fn every_changed_byte_of_an_answer_is_survived() {
    let golden = include_str!("../../../../../tests/vectors/client_answers.txt");
    for line in golden.lines().filter(|line| !line.starts_with('#')) {
        let hex = line.split(' ').next_back().unwrap();
        let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(digit).collect();
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= CHANGES[at % 3];
            check_arbitrary_bytes(&changed);
            check_arbitrary_bytes(&bytes[..at]);
        }
    }
}

/// Well-formed commands of the table with random parameters.
fn any_command() -> impl Strategy<Value = Vec<u8>> {
    let which = 0..opcodes::ALL.len();
    let text = prop::collection::vec(any::<u8>(), 0..20);
    (which, any::<[u8; 32]>(), any::<bool>(), text).prop_map(|(which, raw, small, text)| {
        let (number, ..) = opcodes::ALL[which];
        let mut out = Vec::new();
        let class = number >> 12;
        match class {
            0..=6 => {
                out.extend_from_slice(&number.to_be_bytes());
                let width = 1 << class;
                let mut param = [raw, raw].concat();
                if small {
                    param = vec![0; 63];
                    param.insert(width - 1, raw[0] % 4);
                }
                out.extend_from_slice(&param[..width]);
            }
            8..=11 => put_text(&mut out, number, &text),
            _ => put_execute(&mut out, number),
        }
        out
    })
}

proptest! {
    #[test]
    fn any_bytes_are_survived(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        check_arbitrary_bytes(&bytes);
    }

    #[test]
    fn any_commands_are_survived(commands in prop::collection::vec(any_command(), 0..40)) {
        check_arbitrary_bytes(&commands.concat());
    }
}
