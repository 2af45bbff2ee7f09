package tenure.internal.cluster;

import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.concurrent.ThreadLocalRandom;
import tenure.internal.base.Time;

/** How long a call waits: for an attempt, after a round through all servers, and in total. */
final class Timeouts {
    static final long FIRST = 2 * SECOND;
    static final long MAX = 20 * SECOND;
    static final long MAX_PAUSE = 500 * MILLISECOND;

    private static final long FIRST_PAUSE = 50 * MILLISECOND;

    private final Transport transport;
    private final Request request;
    private final long patience;
    private final long created = Time.now();
    private long patienceEnds;
    /** How long a silent server may take, if there is another. */
    private long silence;
    private int doublings;
    private long pause = FIRST_PAUSE;
    private long requestedPause;
    private boolean hasTimedOutInRound;

    Timeouts(Transport transport, Request request) {
        this.transport = transport;
        this.request = request;
        patience = request.patienceOr(transport.patience());
        patienceEnds = Time.now() + patience;
        silence = Math.min(patience / 3, Math.max((request.deadline() - Time.now()) / 3, SECOND));
    }

    private long deadline() {
        return Math.min(patienceEnds, request.deadline());
    }

    boolean isOver() {
        return Time.now() >= deadline() || request.is(Request.Kind.CHANGE) && request.key().isOld();
    }

    private long timeout() {
        long usual = request.firstTimeout();
        if (transport.directory().hasSeveralServers()) {
            usual = Math.min(usual, silence);
        }
        long first = Math.min(Math.max(usual, 2 * transport.latency()), MAX);
        return Math.min(first << doublings, MAX);
    }

    /** When the wait for a turn ends. A renewal then goes ahead: longer leases may spend all on a silent server. */
    long queueEnds() {
        return request.is(Request.Kind.RENEWAL) ? Math.min(created + request.firstTimeout(), deadline()) : deadline();
    }

    /** A queue that moves uses up no patience. */
    void onQueued() {
        patienceEnds = Math.max(patienceEnds, transport.directory().lastServed() + patience);
    }

    /** When an attempt that begins at present has timed out. */
    long attemptEnds() {
        long answerDue = Math.max(Time.now(), request.is(Request.Kind.POLL) ? request.waitsUntil() : 0);
        return Math.min(answerDue + timeout(), deadline());
    }

    /** When an attempt of a claim has timed out, which a healthy server may hold for so long. */
    long heldAttemptEnds(long start, long hold) {
        long answerDue = Math.min(start + timeout(), patienceEnds) + hold;
        return Math.min(Math.min(answerDue, start + Math.max(MAX, timeout() + Request.ASK_AGAIN)), request.deadline());
    }

    /** A healthy wait uses up no patience. */
    void onHealthyWait(long time) {
        patienceEnds = Math.max(patienceEnds, Math.min(time, request.waitsUntil()) + patience);
    }

    /** After a server has answered again, an earlier outage says nothing about the network. */
    void resetBackoff() {
        doublings = 0;
        pause = FIRST_PAUSE;
    }

    void onFailure(Outcome outcome) {
        hasTimedOutInRound |= outcome.kind() == Outcome.Kind.TIMEOUT;
        if (outcome.answer() != null) {
            requestedPause = Math.max(requestedPause, outcome.answer().body().duration("retry_after_ms", 0));
        }
        silence = patience / 3; // on a slow network, the next attempt needs all that is left of a deadline
    }

    /** Returns when the next round begins. */
    long endRound() {
        if (hasTimedOutInRound && timeout() < MAX) {
            doublings++;
        }
        long jittered = ThreadLocalRandom.current().nextLong(pause / 2, pause);
        long next = Time.now() + Math.max(jittered, Math.min(requestedPause, timeout()));
        pause = Math.min(2 * pause, MAX_PAUSE);
        requestedPause = 0;
        hasTimedOutInRound = false;
        return Math.min(next, deadline());
    }
}
