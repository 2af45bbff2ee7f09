//! The types that the Rust libraries of 6e5f3aa01 export. A program may build or match most of them
//! whole, so a further field or variant stops this file from compiling, as it would that program.
//!
//! `tests/tidy/exported_types.rs` checks that each type which is not listed here can be extended.

macro_rules! structs {
    ($($name:ident $(<$argument:ty>)? { $($field:tt),* })*) => {
        $(const _: fn(&$name $(<$argument>)?) = |$name { $($field: _),* }| ();)*
    };
}

macro_rules! enums {
    ($($name:ident { $($variant:ident $(($value:pat))? $({ $($field:ident),* })?),* })*) => {
        $(const _: fn(&$name) = |value| match value {
            $($name::$variant $(($value))? $({ $($field: _),* })? => (),)*
        };)*
    };
}

/// Types that only have to exist: they can be extended, or are listed for the other library.
macro_rules! others {
    ($($name:ident),*) => {
        $(const _: fn(&$name) = |_| ();)*
    };
}

// A program can also name the types of other crates that these hold. Another version of such a crate has other types.
const _: fn(getrandom_v03::Error) -> tenure_client::Error = tenure_client::Error::Random;

mod client {
    use tenure_client::codes::*;
    use tenure_client::settings::*;
    use tenure_client::*;

    structs! {
        Acquire { parts, life, wait_ms, holder, reentrant, delay_ms, priority, tolerates, any }
        Blocker { holder, fence, mode, delay_ms }
        Cause { by, reason }
        ClusterId { 0 }
        Code { number, name, retryable, outcome }
        ConfigVersion { change, hash }
        EventId { slot, number }
        EventPage { transitions, upto, is_cut }
        EventQuery { of, after, limit }
        Force { key, fence, after_ms, cause }
        Forced { fence, holder, remaining, hard }
        Grant {
            zone, parts, fence, life, session, holder, remaining_ms, replayed, entered, delay_ms
        }
        HolderView {
            holder, user, owner, mode, fence, session, held_ms, remaining_ms, revoked_ms, entered,
            others
        }
        ItemView {
            id, channel, data, state, priority, attempts, attempts_max, age_ms, remaining_ms, fence,
            holder, last_failure
        }
        Kill { session, cause }
        Killed { session, identifier, remaining }
        Leader { fence, holder, value }
        LimitQuery { name, pairs, paging }
        LimitView { name, group, max, period_ms, used, waiting, uncounted, is_replaced, holders }
        Listing { prefix, selector, labels, tolerates, order, after, limit }
        LockEvent { moment, stamp, key, what, claim, mode, delay_ms, holder, cause }
        LockView { key, holders, delays, waiters, waiting, card, tainted_prefix }
        MetadataView { version, value, fence, gate, labels, taints }
        NotTransferred { error, guard }
        Page { locks, more }
        Paging { selector, order, after, limit }
        Part { key, mode }
        PositionView { ticket, position, ahead, eta_ms, taints }
        Proof { key, fence, session, token, bound }
        PublicKey { 0 }
        QueueView { name, depth, ready, taken, failed, bytes, workers, oldest_ms }
        Rejection { code, retryable, outcome, hard, text, by, slot }
        Renewed { ttl, revoked }
        Resumed { client, guards, waiting }
        RowPage<()> { rows, more }
        Seen<()> { value, slot, stamp, is_stale }
        ServerRow { node, client, http, location, leader }
        Servers { servers, by, applied, digest }
        SessionOptions { ttl, identifier, one_thread, grace }
        SessionText { session, secret }
        TaintedPrefix { prefix, taints }
        Token { 0 }
        TokenText { fence, token, key }
        TraceId { 0 }
        Verdict { key, fence, held, highest }
        Verify { key, fence, token, bound, session }
        WaiterView { holder, mode, ticket, waiting_ms, priority, is_tainted }
        WaitingView { waiter, parts, position }
        Write { key, fence, expect, value, labels, taints }
    }

    enums! {
        ChannelOrder { Oldest, RoundRobin, Random, Priority }
        Claim { Grant(_), Ticket(_) }
        ClientRequest {
            Acquire(_), Convert(_), Resume { session, secret }, Force(_), Kill(_),
            Write { write, proof }, ReportFailure { proof, exit_status, reason }, Admin(_), Read(_),
            Stale(_), Explain { ask, is_stale }, Watch(_), Servers, Me, Elsewhere { zone, ask },
            Release { proof, all }, ReleaseAtLeast { proof, at_least_ms }, Adopt { proof },
            Transfer { proof, to }, Renew { proof, ttl_ms }, Complete { proof },
            FailAttempt { proof }, Cancel { ticket }, Withdraw { claim },
            OpenSession { ttl_ms, identifier, threads, grace_ms }, KeepAlive { session },
            CloseSession { session }, Resize { key, capacity }, Pass { key, fence },
            SetLimit { name, group, max }, SetRateLimit { name, group, max, period_ms },
            TaintPrefix { prefix, taints }, RemoveLimit { name },
            Push { channel, data, replace, delay_ms, priority, attempts, retries_last },
            RetryItem { queue, item }, DropItem { queue, item }, DropFailedItem { queue, item }
        }
        Error { Failed(_), Key(_), Options(_), Random(_), Confused, Closed }
        Explained { Get(_), Wait { position, by }, Do { ends }, Fail(_) }
        Failed {
            Rejected(_), Busy, NotMine(_), Invalid(_), TimedOut { sent }, SessionLost, TooLate
        }
        GrantEvent { Until(_), Revoked { until, last }, Jeopardy, Lost(_) }
        ItemState { Waiting, Delayed, Retrying, Taken, Failed }
        Lifetime { Lease { ttl_ms }, Static, Session, Fixed { ms } }
        LockEventKind {
            Waits, Left, Granted, Released, Converted, Replaced, Revoked, Expired, Forced, Killed,
            Freed, Written
        }
        Loss { Time, Refused, Session, Killed, Taken, Revoked, Converted }
        Mode {
            Exclusive, Shared, Null, ConcurrentRead, ConcurrentWrite, ProtectedWrite,
            Permits { n, capacity }
        }
        OnLoopback { Tls, Plain, Either }
        Origin { Arguments, Variables, Login(_), Machine(_) }
        Outcome { NotApplied, Unknown, Applied }
        PartsError { Empty, TooMany { count }, Twice, TooLong { len } }
        Scope { Lock(_), Locks { prefix, selector } }
        SelectorError {
            TooLong { len }, TooDeep { offset }, TooManyTerms { offset }, TooManyNames { offset },
            Text { offset, expected }, Key { offset, why }
        }
        Value {
            U8(_), U16(_), U32(_), U64(_), I8(_), I16(_), I32(_), I64(_), F32(_), F64(_), String(_),
            Bytes(_)
        }
    }

    others! {
        Booking, Bytes, CancelledBooking, Claimant, Client, ClientSettings, ClusterTime, Connector,
        DetailedEventPage, Dialer, EditedTags, Election, Fence, Group, Guard, HeldBy, HostTime,
        ItemFailure, ItemGuard, ItemId, Key, Leadership, LockRequest, LockSet, Members, Observing,
        Options, Order, Pick, PrivateKey, PushRequest, Pushed, Renewal, Selector, SessionId, Slot,
        Sources, TagEdit, Tags, TakeRequest, TicketId, Version, Watching
    }
}

mod service {
    use tenure_service::*;

    structs! {
        Held { proof, ttl }
        Holder { name, fence, mode, remaining }
        Lock { holders, waiters, waiting }
        Verdict { held, highest }
        Waiter { name, ticket }
    }

    enums! {
        Error {
            Held { by, waited }, NotHeld, NotLeased, BadProof, Invalid(_), Refused { code, text },
            Unavailable { outcome, text }
        }
    }

    others! {
        Claim, Fence, Http, Key, Lifetime, Memory, Mode, Native, PrivateKey, Proof, PublicKey,
        TicketId, Token, TokenText, Verify
    }
}
