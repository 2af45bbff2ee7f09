package tenure.internal.cluster;

import static tenure.internal.base.Time.SECOND;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import tenure.errors.ClientClosedException;
import tenure.internal.base.Time;

/** Sends one request to one server after another, on the caller's thread. */
final class Call {
    private final Transport transport;
    private final Directory directory;
    private final Request request;
    private final Timeouts timeouts;
    private final FailureReport failures;
    private final Thread thread = Thread.currentThread();
    private final Set<Server> triedInRound = new HashSet<>();
    private final Turns turns;
    private CompletableFuture<Void> turn;
    private boolean hasBegun;
    /** The claim waits at a healthy server. */
    private boolean isWaiting;
    /** The last failure was that of a learned server. */
    private boolean needsConfigured;
    private Attempt current;
    /** Up to two attempts of a slow renewal that have timed out, and are still open. */
    private final List<Attempt> previous = new ArrayList<>();
    private volatile boolean isServerFound;
    /** It does so only once: a found server that fails requests would leave a slow one no time to answer. */
    private boolean hasLeftForFoundServer;
    private boolean hasPendingInterrupt;

    Call(Transport transport, Request request) {
        this.transport = transport;
        this.request = request;
        directory = transport.directory();
        turns = transport.turns(request);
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
            return decisive.answerOrThrow();
        } catch (InterruptedException interrupt) {
            if (current != null) {
                transport.onInterrupted(current.server());
            }
            throw interrupt;
        } finally {
            closeCurrent();
            previous.forEach(Attempt::close);
            endTurn();
            if (hasPendingInterrupt) {
                thread.interrupt();
            }
        }
    }

    private Attempt attemptUntilDecided() throws InterruptedException {
        Server server = nextServer();
        boolean isOlderForm = false;
        while (!isDecidedByPrevious()) {
            if (turn == null && queueForTurn() && !isWaiting) {
                server = nextServer(); // others may have failed there meanwhile
            }
            // Before the clock is read: an index from after a long pause would let a late copy pass.
            long index = transport.index(request).get();
            throwIfAborted();
            if (timeouts.isOver()) {
                throw failures.unavailable();
            }
            Outcome outcome = server.isResolved() ? attempt(server, index, isOlderForm) : awaitLookup(server);
            if (outcome.isFinal()) {
                return current;
            }
            request.onOutcome(outcome);
            if (outcome.kind() == Outcome.Kind.WAITING) {
                onHealthyWait(server);
            }
            isWaiting = outcome.kind() == Outcome.Kind.WAITING || isWaiting && outcome.staysAtServer();
            isOlderForm = outcome.kind() == Outcome.Kind.OLDER_SERVER;
            if (!isDecidedByPrevious()) {
                setCurrentAside(outcome);
                server = outcome.staysAtServer() ? server.resolved() : nextAfterFailure(server, outcome);
            }
        }
        return previous.stream().filter(Attempt::isDecisive).findFirst().orElseThrow();
    }

    /** Returns whether the call had to wait. */
    private boolean queueForTurn() throws InterruptedException {
        boolean isNew = !hasBegun && !request.followsClaim();
        hasBegun = true;
        turn = turns.enter(!isNew);
        if (turn.isDone()) {
            return false;
        }
        wakeAfter(turn);
        do {
            // Thousands of threads may wait here. The calls that have turns notice a suspend, and pass them on.
            await(turn::isDone, timeouts.queueEnds(), request.is(Request.Kind.RENEWAL) ? SECOND : Timeouts.MAX);
            if (failures.isEmpty()) {
                timeouts.onQueued();
            }
        } while (!turn.isDone() && Time.now() < timeouts.queueEnds());
        if (isNew && request.key() != null) { // its age and its lease count from here
            request.withKey(IdempotencyKey.random());
        }
        return true;
    }

    private void endTurn() {
        if (turn != null) {
            turns.leave(turn);
            turn = null;
        }
    }

    private Outcome awaitLookup(Server server) throws InterruptedException {
        CompletableFuture<Void> lookup = wakeAfter(server.host().refresh());
        try {
            await(lookup::isDone, timeouts.attemptEnds());
        } catch (InterruptedException interrupt) {
            directory.onFailure(server); // or calls that are all interrupted would never try another host
            throw interrupt;
        }
        String name = server.host().proxy().isPresent() ? "the proxy's host name" : "the host name";
        String failure = lookup.isDone() ? name + " is unknown" : "the name server does not answer";
        return server.host().isResolved() ? Outcome.REPEAT : Outcome.failure(Outcome.Kind.OTHER_FAILURE, failure);
    }

    private Outcome attempt(Server server, long index, boolean isOlderForm) throws InterruptedException {
        isServerFound = false;
        boolean isLong = isWaiting || request.is(Request.Kind.POLL) || isOlderForm && request.isWaitingClaim();
        boolean keepsTurn = !isLong && !Turns.tryTakeSpareFile(turn);
        request.onAttempt(keepsTurn);
        current = new Attempt(transport, request, server, index, isOlderForm);
        if (!keepsTurn) {
            CompletableFuture<Void> own = turn;
            current.exchange().connected().thenRun(() -> turns.passOn(own));
        }
        wakeAfter(current.exchange().response());
        if (request.isWaitingClaim()) {
            return awaitGrant(isOlderForm);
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

    /** An older server is silent while a claim waits. Its refusal of the next attempt shows that it runs. */
    private Outcome awaitGrant(boolean isOlderForm) throws InterruptedException {
        long began = Time.now();
        long hold = Math.max(0, Math.min(request.holdTime(isOlderForm), request.waitsUntil() - began));
        await(this::hasAttemptEnded, timeouts.heldAttemptEnds(began, hold));
        if (failures.isEmpty()) { // so that the first failure leaves the whole patience
            timeouts.onHealthyWait(Math.min(Time.now(), began + hold));
        }
        return isOlderForm && !hasAttemptEnded() && Time.now() < request.waitsUntil() ? Outcome.WAITING : endAttempt();
    }

    /** Earlier failures must not decide a later round. */
    private void onHealthyWait(Server server) {
        endTurn();
        directory.onServed(server);
        failures.clear();
        triedInRound.clear();
        timeouts.onHealthyWait(Time.now());
        timeouts.resetBackoff();
    }

    private boolean isDecidedByPrevious() {
        return previous.stream().anyMatch(Attempt::isDecisive);
    }

    /**
     * A renewal stays open until the next has timed out too. Otherwise slower servers would cost a short lease.
     * The oldest stays until its server times out again: on a slow network, the others must first connect.
     */
    private void setCurrentAside(Outcome outcome) {
        if (current != null && outcome == Outcome.TIMEOUT && request.is(Request.Kind.RENEWAL)) {
            int kept = previous.isEmpty() || previous.get(0).server() == current.server() ? 0 : 1;
            while (previous.size() > kept) {
                previous.remove(kept).close();
            }
            previous.add(current);
            current.exchange().markLate();
            current = null;
        }
        closeCurrent();
    }

    private Server nextAfterFailure(Server server, Outcome failure) throws InterruptedException {
        transport.context().log().debug(() -> request + " failed at " + server + ": " + failure.description());
        if (failure == Outcome.TIMEOUT) {
            server.endpoint().onTimeout(request.isWaitingClaim());
        }
        timeouts.onFailure(failure);
        directory.onFailure(server);
        if (request.triesOnce()) {
            throw failures.unavailable();
        }
        endTurn(); // before the pause
        needsConfigured = server.isLearned();
        if (needsConfigured) { // they get every second attempt, and decide how the call fails
            return nextConfigured();
        }
        triedInRound.add(server);
        failures.add(server, failure, failure == Outcome.TIMEOUT && timeouts.isOver());
        failures.throwIfLasting(request);
        return nextServer();
    }

    private Server nextServer() throws InterruptedException {
        Server next = nextConfigured();
        return needsConfigured ? next : directory.learned(request).orElse(next);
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
        await(condition, until, SECOND);
    }

    private void await(BooleanSupplier condition, long until, long interval) throws InterruptedException {
        for (long now = Time.now(); !condition.getAsBoolean() && now < until; now = Time.now()) {
            throwIfAborted();
            LockSupport.parkNanos(this, Math.min(until - now, interval)); // a suspend does not count here
            if (request.isWaitingClaim() && Time.now() > now + interval + SECOND) { // a pause is no fault of the server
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
}
