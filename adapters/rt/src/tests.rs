#[path = "../../../tests/src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;

use crate::net::dialer::first_connected;
use crate::net::{Dialer, Exchange, Listener, Stream};
use crate::{block_on, clock, spawn, write_through_socket};
use bytes::BytesMut;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

async fn pair() -> (Stream, Stream) {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listener = Listener::bind(any).await.expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let dialed = spawn(Stream::connect(address));
    let (taken, _) = listener.accept().await;
    let dialed = dialed.await.expect("the task lives");
    let taken = taken.handshake().await.expect("there is nothing to do");
    (taken, dialed.expect("a server listens"))
}

fn limits(output_bytes_max: usize) -> write_through_socket::OutputLimits {
    write_through_socket::OutputLimits {
        output_bytes_max,
        pause_read_bytes: None,
    }
}

#[test]
fn the_clock_goes_on_and_a_sleep_is_not_short() {
    block_on(async {
        let begin = clock::now();
        clock::sleep(Duration::from_millis(3)).await;
        assert!(clock::now().since(begin) >= Duration::from_millis(3));
        let end = begin.plus(Duration::from_millis(6));
        clock::sleep_until(end).await;
        assert!(clock::now() >= end);
        let late = clock::timeout(Duration::from_millis(1), std::future::pending::<()>()).await;
        assert_eq!(late, None);
    })
    .expect("the runtime starts");
}

#[test]
fn a_connection_that_waits_during_the_start_is_not_older_than_the_oldest_arrival() {
    block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any).await.expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        let bound = listener.oldest_arrival();
        clock::sleep(Duration::from_millis(2)).await;
        let idle = clock::timeout(Duration::from_millis(1), listener.accept_while_starting());
        assert!(idle.await.is_none());
        let last_empty = listener.oldest_arrival();
        assert!(last_empty > bound);

        let _waiting = Stream::connect(address).await.expect("a server listens");
        clock::sleep(Duration::from_millis(2)).await;
        assert_eq!(listener.oldest_arrival(), last_empty);
    })
    .expect("the runtime starts");
}

/// Set for a child process that sees a clock on which the machine was suspended for a day.
const SLEPT: &str = "TENURE_SLEPT";
const DAY: Duration = Duration::from_secs(86_400);

/// A ttl is counted by this clock, because time goes on for the others while a machine is
/// suspended. In a time namespace the clock that counts suspends may be ahead of the one that does
/// not (`time_namespaces(7)`).
#[test]
#[ignore = "needs time namespaces"]
fn the_clock_counts_what_the_machine_slept() {
    if let Some(before) = std::env::var_os(SLEPT) {
        let before = before.to_str().and_then(|text| text.parse().ok());
        let before = tenure_core::base::time::HostTime::from_nanos(before.expect("a number"));
        assert!(clock::now().since(before) >= DAY, "a day went by");
        return;
    }
    let day = DAY.as_secs().to_string();
    let asleep = [
        "--user",
        "--map-root-user",
        "--time",
        "--boottime",
        &day,
        "--fork",
    ];
    let unshare = |program: &std::ffi::OsStr| {
        let mut command = std::process::Command::new("unshare");
        command.args(asleep).arg(program);
        command
    };
    let has_namespaces = || {
        let trial = unshare("true".as_ref()).status();
        trial.is_ok_and(|status| status.success())
    };
    if !skip::can_run("namespaces", has_namespaces) {
        return;
    }
    let test = std::env::current_exe().expect("a process knows its program");
    let name = "tests::the_clock_counts_what_the_machine_slept";
    let mut again = unshare(test.as_os_str());
    again
        .args(["--include-ignored", "--exact", name])
        .env(SLEPT, clock::now().as_nanos().to_string());
    let output = again.output().expect("it runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && stdout.contains("1 passed"),
        "{stdout}"
    );
}

#[test]
fn an_alarm_rings_by_its_deadline_also_if_that_moves() {
    block_on(async {
        let mut alarm = clock::Alarm::default();
        let begin = clock::now();
        let at = |ms| begin.plus(Duration::from_millis(ms));
        let gone = clock::timeout(Duration::from_millis(1), alarm.wait_until(at(60_000))).await;
        assert_eq!(gone, None, "a minute is longer");
        // An earlier deadline: the old timer would fire much too late.
        alarm.wait_until(at(4)).await;
        assert!(clock::now() >= at(4) && clock::now() < at(30_000));
        // A later deadline: the timer may fire early, but never late.
        let soon = loop {
            let soon = clock::now().plus(Duration::from_millis(2));
            let rang = clock::timeout(Duration::ZERO, alarm.wait_until(soon)).await;
            if rang.is_none() {
                break soon; // otherwise this thread was paused for too long
            }
        };
        alarm.wait_until(at(60_000)).await;
        assert!(clock::now() >= soon && clock::now() < at(30_000));
    })
    .expect("the runtime starts");
}

#[test]
fn two_sides_that_both_have_much_to_say_do_not_wait_for_each_other() {
    async fn swap(mut stream: Stream, bytes: usize) -> usize {
        let mut output = BytesMut::zeroed(bytes);
        let (mut input, mut read) = (BytesMut::new(), 0);
        while read < bytes || !output.is_empty() {
            match stream.exchange(&mut input, &mut output).await {
                Ok(Exchange::Read(count)) => read += count,
                Ok(Exchange::Written) => assert!(output.is_empty()),
                Ok(Exchange::Ended) => break,
                Err(error) => panic!("{error}"),
            }
            input.clear();
        }
        read
    }
    block_on(async {
        let (a, b) = pair().await;
        // Far more than the kernel buffers in either direction.
        let bytes = 64 << 20;
        let one = spawn(swap(a, bytes));
        let other = swap(b, bytes);
        let both = async { (other.await, one.await.expect("the task lives")) };
        let both = clock::timeout(Duration::from_secs(60), both).await;
        assert_eq!(both, Some((bytes, bytes)));
    })
    .expect("the runtime starts");
}

#[test]
fn what_is_said_leaves_at_once_and_the_rest_is_left_to_the_task() {
    block_on(async {
        let (a, mut b) = pair().await;
        let (writer, mut reader) = write_through_socket::split(a, limits(16 << 20));
        assert!(writer.try_write(|out| out.extend_from_slice(b"hello")));
        writer.flush();
        // The reading end has not been polled, so the writer used the socket itself.
        let mut input = BytesMut::new();
        assert_eq!(b.read(&mut input).await.expect("it came"), 5);

        let much = vec![7; 16 << 20];
        assert!(writer.try_write(|out| out.extend_from_slice(&much)));
        writer.flush();
        let task = spawn(async move { reader.read(&mut BytesMut::new()).await });
        let mut read = 0;
        while read < much.len() {
            input.clear();
            read += b.read(&mut input).await.expect("the rest comes");
        }
        assert_eq!(read, much.len());
        assert!(writer.try_write(|out| assert!(!out.try_reclaim(1 << 20), "the buffer is kept")));
        writer.close();
        let end = task.await.expect("the task lives");
        let kind = end.map_err(|error| error.kind());
        assert_eq!(kind, Err(std::io::ErrorKind::ConnectionAborted));
        assert!(!writer.try_write(|_| ()), "the connection is over");
    })
    .expect("the runtime starts");
}

#[test]
fn a_speaker_that_is_not_heard_is_stopped_at_its_limit() {
    block_on(async {
        let (a, _b) = pair().await;
        let (writer, _hearer) = write_through_socket::split(a, limits(1000));
        let mut sent = 0;
        while writer.try_write(|out| out.extend_from_slice(&[0; 100])) {
            sent += 100;
            assert!(sent <= 1100, "the limit is {sent}");
        }
        assert_eq!(sent, 1100, "one more than fits, and no more");
    })
    .expect("the runtime starts");
}

#[test]
fn output_is_overdue_only_if_the_peer_does_not_read_it() {
    block_on(async {
        let (a, _b) = pair().await;
        let (writer, _reader) = write_through_socket::split(a, limits(64 << 20));
        let interval = Duration::from_millis(20);
        for (bytes, is_overdue) in [(1, false), (32 << 20, true)] {
            assert!(writer.try_write(|out| out.resize(bytes, 1)));
            writer.flush();
            let overdue = clock::timeout(interval * 5, writer.wait_until_overdue(interval));
            assert_eq!(overdue.await.is_some(), is_overdue);
        }
    })
    .expect("the runtime starts");
}

#[test]
fn a_peer_that_does_not_read_is_not_read_from() {
    block_on(async {
        let (a, mut b) = pair().await;
        let deaf = write_through_socket::OutputLimits {
            output_bytes_max: 64 << 20,
            pause_read_bytes: Some(1 << 20),
        };
        let (writer, mut reader) = write_through_socket::split(a, deaf);
        let much = 32 << 20;
        assert!(writer.try_write(|out| out.resize(much, 1)));
        writer.flush();
        b.write_all(&mut BytesMut::from(&b"more!"[..]))
            .await
            .expect("it fits");
        let mut input = BytesMut::new();
        let limit = Duration::from_millis(50);
        let received = clock::timeout(limit, reader.read(&mut input)).await;
        assert!(received.is_none() && input.is_empty());
        let task = spawn(async move { reader.read(&mut input).await });
        let (mut taken, mut read) = (BytesMut::new(), 0);
        while read < much {
            taken.clear();
            read += b.read(&mut taken).await.expect("it comes");
        }
        let received = task.await.expect("the task lives");
        assert_eq!(received.expect("the connection stands"), 5);
    })
    .expect("the runtime starts");
}

/// Some addresses of a name may be silent, and some may have no listener.
#[test]
fn the_first_address_of_a_name_at_which_a_server_answers_is_taken() {
    block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let gone = Listener::bind(any).await.expect("a port is free");
        let unused = gone.local_addr().expect("it is bound");
        drop(gone);
        let listener = Listener::bind(any).await.expect("a port is free");
        let there = listener.local_addr().expect("it is bound");
        let timeout = Duration::from_secs(20);
        let dialed =
            first_connected(&[unused, there], timeout, |it| Dialer::PLAIN.connect(it)).await;
        let _dialed = dialed.expect("a server listens at the second");
        let accepted = clock::timeout(timeout, listener.accept()).await;
        assert!(accepted.is_some(), "the connection goes to the second");
        assert!(
            first_connected(&[unused], timeout, |it| Dialer::PLAIN.connect(it))
                .await
                .is_err()
        );
        assert!(
            first_connected(&[], timeout, |it| Dialer::PLAIN.connect(it))
                .await
                .is_err()
        );
        let named = Dialer::PLAIN
            .dial(&format!("localhost:{}", there.port()), timeout)
            .await;
        assert!(named.is_ok(), "also if localhost is ::1 first");
        assert!(Dialer::PLAIN.dial("no-port", timeout).await.is_err());
    })
    .expect("the runtime starts");
}
