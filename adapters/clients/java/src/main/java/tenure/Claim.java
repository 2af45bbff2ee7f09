package tenure;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import tenure.errors.ClientClosedException;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Target;

/** Asks until the client has a lease. After a failure, neither a ticket nor a grant stays behind. */
final class Claim {
    /** How long a failed call waits for its withdrawal. */
    private static final long WITHDRAWAL_WAIT = 100 * MILLISECOND;
    /** How long after the timeout a server may say that the lock is held. */
    private static final long VERDICT_TIME = SECOND;
    private static final long PAUSE_IN_GRACE = 100 * MILLISECOND;

    private final Services services;
    private final LockOptions options;
    private final Lease.Terms terms;
    private final Map<String, Object> body = new HashMap<>();
    private final long wait;
    private final long waitEnds;
    private final long deadline;
    private boolean isInterruptible = true;
    private boolean needsItem;

    Claim(Services services, String holder, LockOptions options) {
        this.services = services;
        this.options = options;
        terms = options.terms();
        long timeout = options.get(LockOptions.Timing.TIMEOUT, FOREVER);
        wait = Math.min(options.get(LockOptions.Timing.WAIT, FOREVER), timeout);
        waitEnds = Time.now() + wait;
        deadline = Time.now() + timeout + VERDICT_TIME;
        body.put("holder", holder);
        body.put("ttl", terms.isStatic() ? "none" : Time.format(terms.ttl()));
        body.putAll(options.fields());
        if (body.containsKey("capacity")) {
            body.putIfAbsent("permits", 1);
        }
    }

    /** Gives a grant a new token, so that only one process can adopt it. */
    static Lease adopt(Services services, String name, String token) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        // An adoption cannot be withdrawn: without its answer, the lock would have no holder that knows the token.
        Request request = services.tokenRequest(Request.Kind.CLAIM, "PATCH", Routes.lock(name, ""), token)
            .withBody(Map.of("adopt", true))
            .withInterrupts(false);
        Json grant = services.sendAsHolder(name, request).body();
        long ttl = grant.duration("ttl_ms", FOREVER);
        Lease.Terms terms = new Lease.Terms(ttl, ttl != FOREVER, 0, true);
        Lease lease = new Lease(services, grant, terms, request.key().created());
        if (lease.needsRenewalFirst(false)) {
            lease.renew(lease.renewalRequest().withInterrupts(false));
        }
        return lease.start();
    }

    Claim withInterrupts(boolean endTheWait) {
        isInterruptible = endTheWait;
        return this;
    }

    Lease forLocks(Collection<String> names) throws InterruptedException {
        Set<String> distinct = new LinkedHashSet<>(names);
        if (distinct.isEmpty()) {
            throw new IllegalArgumentException("a claim needs the name of a lock");
        }
        if (!distinct.containsAll(options.modes().keySet())) {
            throw new IllegalArgumentException("modeOf names a lock that is not in the claim");
        }
        if (wait == FOREVER && !body.containsKey("any")) {
            distinct.forEach(services.leases()::warnIfNested);
        }
        if (distinct.size() == 1 && !body.containsKey("any")) {
            options.modes().values().forEach(mode -> body.put("mode", mode.code()));
            String name = distinct.iterator().next();
            return acquire(Routes.lock(name, ""), name);
        }
        moveToParts(distinct);
        return acquire(Routes.LOCKS, distinct.toString());
    }

    Lease forPool(int count) throws InterruptedException {
        if (count != 1) { // servers before version 0.4 refuse the field
            body.put("count", count);
        }
        return acquire(Routes.LOCKS, "the pool " + body.get("labels"));
    }

    Lease forLimits() throws InterruptedException {
        return acquire(Routes.LOCKS, "the limits of " + body.get("limits"));
    }

    Lease forItem(String queue) throws InterruptedException {
        if (terms.atLeast() > 0) {
            throw new IllegalArgumentException("an item cannot have a minimum time: leave out atLeast");
        }
        needsItem = true;
        return acquire(Routes.queue(queue, ":take"), "an item of " + queue);
    }

    /** The timeout bounds only the call, since the booking waits without this client. */
    Booking book(Target target) throws InterruptedException {
        if (terms.atLeast() > 0 || !options.modes().isEmpty()) {
            throw new IllegalArgumentException("a booking takes neither atLeast nor modeOf: leave them out");
        }
        if (options.releasesOnExit()) {
            throw new IllegalArgumentException("a booking outlasts its process: leave out releaseOnExit");
        }
        long maxWait = options.get(LockOptions.Timing.WAIT, FOREVER);
        if (maxWait != FOREVER) {
            body.put("wait", Time.format(maxWait));
        }
        body.put("detached", true);
        Request request = new Request(Request.Kind.CHANGE, "POST", target).withBody(body);
        Json answer = services.transport().send(bounded(request)).body();
        return new Booking(
            answer.text("lock"), answer.number("fence"), answer.text("ticket"), answer.number("position"));
    }

    /** Gives each of several locks its own mode or permits. Without a capacity, the permits are for limits. */
    private void moveToParts(Set<String> names) {
        Map<String, Object> shared = new HashMap<>(body);
        boolean isSemaphore = body.containsKey("capacity");
        shared.keySet().retainAll(isSemaphore ? Set.of("mode", "capacity", "permits") : Set.of("mode"));
        body.keySet().removeAll(shared.keySet());
        List<Map<String, Object>> parts = new ArrayList<>();
        for (String name : names) {
            Map<String, Object> part = new HashMap<>(shared);
            part.put("lock", Routes.lockName(name));
            Optional.ofNullable(options.modes().get(name)).ifPresent(mode -> part.put("mode", mode.code()));
            parts.add(part);
        }
        body.put("all", parts);
    }

    private Lease acquire(Target target, String subject) throws InterruptedException {
        String withdrawal = "the withdrawal of a claim for " + subject;
        boolean isWithdrawn = false;
        while (true) {
            Request request = new Request(Request.Kind.CLAIM, "POST", target).withBody(body);
            // A claim that the shutdown hook has withdrawn stays out of the queue until the claims resume.
            boolean polls = isWithdrawn && isInGrace();
            request.withGrace(this::isInGrace).withWaitUntil(wait > 0 && !polls ? waitEnds : 0);
            try {
                return acquireOnce(bounded(request), withdrawal);
            } catch (TenureException failure) {
                isWithdrawn |= failure.hasCode("closed");
                if (polls && failure.hasCode("held", "limited")
                    || failure.hasCode("closed", "wait-timeout") && isInGrace()) {
                    pauseInGrace();
                    continue;
                }
                boolean waitsLonger =
                    request.hasLongWait() && Time.now() < waitEnds && failure.hasCode("wait-timeout", "no-item");
                // The grant has ended before the client could use it.
                boolean isMissed =
                    failure.hasCode("over", "lost") && Time.now() < waitEnds + services.transport().patience();
                boolean isResumed = failure.hasCode("closed")
                    && services.transport().awaitResumption(Math.min(deadline, waitEnds), isInterruptible);
                if (!waitsLonger && !isMissed && !isResumed) {
                    throw failure;
                }
            }
        }
    }

    /** Running work may need further locks, but an item would be new work. */
    private boolean isInGrace() {
        return !needsItem && services.leases().isInGrace(Thread.currentThread());
    }

    private void pauseInGrace() {
        if (Time.now() >= waitEnds) {
            throw new ClientClosedException();
        }
        Time.awaitUninterruptibly(new CompletableFuture<>(), Math.min(Time.now() + PAUSE_IN_GRACE, waitEnds));
    }

    private Lease acquireOnce(Request request, String withdrawal) throws InterruptedException {
        // Closing the client ends the wait, and must not finish before the withdrawal is queued.
        CompletableFuture<Void> end = services.cleanups().begin(withdrawal);
        Json grant = null;
        try {
            grant = services.transport().send(request).body();
            Lease lease = new Lease(services, grant, terms, request.key().created());
            if (needsItem && !lease.isItem()) {
                throw new LockLostException(lease.name(), "the attempt had ended when its answer arrived");
            }
            if (lease.needsRenewalFirst(wait > 0)) {
                lease.renew(bounded(lease.renewalRequest()));
            }
            lease.start();
            if (options.releasesOnExit()) {
                lease.attach(deadline - VERDICT_TIME);
            }
            return lease;
        } catch (InterruptedException | RuntimeException failure) {
            boolean isRefused = grant == null
                && failure instanceof TenureException it && !it.hasCode("unavailable", "closed", "unsupported");
            if (request.mayHaveEffect() && !isRefused) {
                withdraw(request, withdrawal);
            }
            throw failure;
        } finally {
            end.complete(null);
        }
    }

    /** Closing the connection is not enough: a claim with a key keeps its position, or its grant. */
    private void withdraw(Request claim, String description) {
        Request request = new Request(Request.Kind.RELEASE, "POST", Routes.WITHDRAWAL).withKey(claim.key());
        Future<Void> end = services.cleanups().add(request, description, terms.isStatic());
        Time.awaitUninterruptibly(end, Time.now() + WITHDRAWAL_WAIT);
    }

    private Request bounded(Request request) {
        return request.withDeadline(deadline).withInterrupts(isInterruptible);
    }
}
