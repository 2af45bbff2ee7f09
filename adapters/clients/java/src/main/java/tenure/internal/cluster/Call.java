package tenure.internal.cluster;

import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import tenure.errors.ClientClosedException;
import tenure.internal.base.Time;

/** Sends one request to one server after another, on the caller's thread. */
final class Call {
    private static final long FIRST_CONNECTION_AGE = 5 * SECOND;
    private static final long MAX_CONNECTION_AGE = 20 * SECOND;
    /** How long a waiting claim has both connections. Others may pass a claim that has none. */
    private static final long HANDOVER = 50 * MILLISECOND;

    private final Transport transport;
    private final Directory directory;
    private final Request request;
    private final Timeouts timeouts;
    private final FailureReport failures;
    private final Thread thread = Thread.currentThread();
    private final Set<Server> triedInRound = new HashSet<>();
    private Attempt current;
    /** An earlier attempt that is still open: that of a slow renewal, or a claim's connection that is replaced. */
    private Attempt previous;
    private long connectionAge = FIRST_CONNECTION_AGE;
    private volatile boolean isServerFound;
    /** It does so only once: a found server that fails requests would leave a slow one no time to answer. */
    private boolean hasLeftForFoundServer;
    private boolean hasPendingInterrupt;

    Call(Transport transport, Request request) {
        this.transport = transport;
        this.request = request;
        directory = transport.directory();
        timeouts = new Timeouts(transport, request);
        failures = new FailureReport(directory);
    }

    void wake() {
        LockSupport.unpark(thread);
    }

    void onServerFound() {
        isServerFound = true;
        wake();
    }

    Answer run() throws InterruptedException {
        try {
            Attempt decisive = attemptUntilDecided();
            directory.onServed(decisive.server());
            return decisive.outcome().answerOrThrow();
        } catch (InterruptedException interrupt) {
            if (current != null) {
                transport.onInterrupted(current.server());
            }
            throw interrupt;
        } finally {
            closeCurrent();
            closePrevious();
            if (hasPendingInterrupt) {
                thread.interrupt();
            }
        }
    }

    private Attempt attemptUntilDecided() throws InterruptedException {
        Server server = directory.learned(request).orElse(nextConfigured());
        while (!isDecidedByPrevious()) {
            // Before the clock is read: an index from after a long pause would let a late copy pass.
            long index = transport.index(request).get();
            throwIfAborted();
            if (timeouts.isOver()) {
                throw failures.unavailable();
            }
            Outcome outcome = server.isResolved() ? attempt(server, index) : awaitLookup(server);
            if (outcome.isFinal()) {
                return current;
            }
            if (!isDecidedByPrevious()) {
                setCurrentAside(outcome);
                server = outcome.kind() == Outcome.Kind.REPEAT ? resolved(server) : nextAfterFailure(server, outcome);
            }
        }
        return previous;
    }

    private Outcome awaitLookup(Server server) throws InterruptedException {
        CompletableFuture<Void> lookup = wakeAfter(server.host().refresh());
        try {
            await(lookup::isDone, timeouts.attemptEnds());
        } catch (InterruptedException interrupt) {
            directory.onFailure(server); // or calls that are all interrupted would never try another host
            throw interrupt;
        }
        String failure = lookup.isDone() ? "the host name is unknown" : "the name server does not answer";
        return server.host().isResolved() ? Outcome.REPEAT : Outcome.failure(Outcome.Kind.OTHER_FAILURE, failure);
    }

    private static Server resolved(Server server) {
        return server.isResolved() ? server : server.host().servers().get(0);
    }

    private Outcome attempt(Server server, long index) throws InterruptedException {
        isServerFound = false;
        current = new Attempt(transport, request, server, index);
        wakeAfter(current.exchange().response());
        if (request.isWaitingClaim()) {
            return awaitGrant(server);
        }
        await(this::hasAttemptEnded, timeouts.attemptEnds());
        return endAttempt();
    }

    private boolean hasAttemptEnded() {
        return current.isDone() || isDecidedByPrevious() || shouldLeaveForFoundServer();
    }

    private Outcome endAttempt() {
        if (current.isDone()) {
            return current.outcome();
        }
        hasLeftForFoundServer |= shouldLeaveForFoundServer();
        return Outcome.TIMEOUT;
    }

    private boolean shouldLeaveForFoundServer() {
        return isServerFound && !hasLeftForFoundServer && !current.server().isLearned()
            && (request.is(Request.Kind.RENEWAL) ? !failures.isEmpty() : failures.hasTimedOut(current.server()));
    }

    /**
     * A healthy server is silent while a claim waits, so checks of the server take the place of a timeout. A proxy may
     * also lose the connection without closing it, so that is replaced from time to time.
     */
    private Outcome awaitGrant(Server server) throws InterruptedException {
        long healthy = Time.now();
        if (previous != null) {
            wakeAfter(current.exchange().written());
        }
        while (!hasAttemptEnded() && !timeouts.isOver()) {
            long replaceAt = current.exchange().startedAt() + connectionAge;
            long writtenAt = current.exchange().writtenAt();
            long handoverEnds = writtenAt + HANDOVER;
            if (Time.now() >= handoverEnds) {
                closePrevious();
            }
            if (Time.now() >= timeouts.checkDue(healthy)) {
                CompletableFuture<Boolean> isReady = wakeAfter(transport.check(server, timeouts.timeout()));
                await(() -> isReady.isDone() || hasAttemptEnded(), timeouts.deadline());
                if (!isReady.getNow(true)) {
                    break;
                }
            } else if (Time.now() >= replaceAt) {
                connectionAge = Math.min(2 * connectionAge, MAX_CONNECTION_AGE);
                return Outcome.REPEAT;
            } else {
                long next = previous == null ? replaceAt : Math.min(replaceAt, handoverEnds);
                await(() -> hasAttemptEnded() || current.exchange().writtenAt() != writtenAt,
                    Math.min(next, Math.min(timeouts.checkDue(healthy), timeouts.deadline())));
            }
            if (server.lastHealthy() > healthy) {
                healthy = server.lastHealthy();
                failures.clear(); // they must not decide a later round
                timeouts.onHealthyWait(healthy);
                timeouts.resetBackoff();
                transport.keepMembersCurrent();
            }
        }
        return endAttempt();
    }

    private boolean isDecidedByPrevious() {
        return request.is(Request.Kind.RENEWAL)
            && previous != null && previous.isDone() && previous.outcome().isFinal();
    }

    /** A renewal stays open until the next has timed out too. Otherwise slower servers would cost a short lease. */
    private void setCurrentAside(Outcome outcome) {
        if (current != null && outcome == (request.is(Request.Kind.RENEWAL) ? Outcome.TIMEOUT : Outcome.REPEAT)) {
            closePrevious();
            previous = current;
            previous.exchange().markLate();
            current = null;
        }
        closeCurrent();
    }

    private Server nextAfterFailure(Server server, Outcome failure) throws InterruptedException {
        transport.context().log().debug(() -> request + " failed at " + server + ": " + failure.description());
        if (failure == Outcome.TIMEOUT) {
            server.endpoint().reconnect();
        }
        timeouts.onFailure(failure);
        directory.onFailure(server);
        if (request.triesOnce()) {
            throw failures.unavailable();
        }
        if (server.isLearned()) { // the configured ones get every second attempt, and decide how the call fails
            return nextConfigured();
        }
        triedInRound.add(server);
        failures.add(server, failure, failure == Outcome.TIMEOUT && timeouts.isOver());
        failures.throwIfLasting(request);
        Server next = nextConfigured();
        return directory.learned(request).orElse(next);
    }

    /** If all have failed in this round, pauses and begins the next. */
    private Server nextConfigured() throws InterruptedException {
        for (Server server : directory.configured()) {
            if (!triedInRound.contains(server)) {
                return server;
            }
        }
        await(this::isDecidedByPrevious, timeouts.endRound());
        triedInRound.clear();
        return directory.configured().get(0);
    }

    private <T> CompletableFuture<T> wakeAfter(CompletableFuture<T> future) {
        future.whenComplete((result, failure) -> wake());
        return future;
    }

    private void await(BooleanSupplier condition, long until) throws InterruptedException {
        for (long now = Time.now(); !condition.getAsBoolean() && now < until; now = Time.now()) {
            throwIfAborted();
            LockSupport.parkNanos(this, Math.min(until - now, SECOND)); // a suspend does not count here
            if (request.isWaitingClaim() && Time.now() > now + 2 * SECOND) { // a pause is no fault of the server
                timeouts.onHealthyWait(Time.now());
            }
        }
    }

    private void throwIfAborted() throws InterruptedException {
        if (Thread.interrupted()) {
            if (request.isInterruptible()) {
                throw new InterruptedException();
            }
            hasPendingInterrupt = true;
        }
        if (transport.isClosedFor(request)) {
            throw new ClientClosedException();
        }
    }

    private void closeCurrent() {
        if (current != null) {
            current.close();
            current = null;
        }
    }

    private void closePrevious() {
        if (previous != null) {
            previous.close();
            previous = null;
        }
    }
}
