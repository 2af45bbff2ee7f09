package tenure;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.lang.ref.WeakReference;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.cluster.Answer;
import tenure.internal.cluster.Attachment;
import tenure.internal.cluster.Request;

/** Renews one grant, and decides how long the program may rely on it. */
final class Lease {
    /** The most time that the work gets to stop before a lease ends. */
    private static final long MAX_MARGIN = 4 * SECOND;
    private static final long ATTACHMENT_WAIT = 2 * SECOND;

    private final Services services;
    private final Json grant;
    private final Terms terms;
    private final Ending ending;
    private final Thread taker = Thread.currentThread();
    private final LossNotice notice;
    private final ReentrantLock renewalTurn = new ReentrantLock();
    private State state = State.HELD;
    private String lossReason;
    private long ttl;
    /** When the request was sent from which the lease counts. */
    private long sent;
    private long length;
    /** How many the servers have counted. */
    private long renewals;
    private boolean isRevoked;
    private boolean endsWithTaker;
    private Future<?> timer;
    private Future<?> renewal;
    private WeakReference<HeldLock> handle;
    private Attachment attachment;

    enum State {
        HELD,
        /** The client is closing. The program is told of a loss, but can still end the grant in the usual way. */
        RECALLED,
        LOST,
        /** The program has begun to end it. */
        STOPPED
    }

    record Terms(long ttl, boolean renews, long atLeast, boolean mayHaveLockDelay) {
        boolean isStatic() {
            return ttl == FOREVER;
        }

        Map<String, String> minimumTimeField() {
            return atLeast > 0 ? Map.of("at_least", Time.format(atLeast)) : Map.of();
        }
    }

    Lease(Services services, Json grant, Terms terms, long sent) {
        if (!grant.has("token") || !grant.has("lock")) {
            throw new UnavailableException("the answer to the claim is no grant: check the addresses of the servers");
        }
        this.services = services;
        this.grant = grant;
        this.terms = terms;
        this.sent = sent;
        ttl = terms.ttl();
        length = Math.min(ttl, grant.duration("remaining_ms", FOREVER));
        notice = new LossNotice(services.threads()::start);
        ending = new Ending(services, this);
    }

    /** How long a lease lasts at least, by the answer to its renewal. */
    static long lengthAfter(Json renewal) {
        return Math.min(renewal.duration("ttl_ms", 0), renewal.duration("revoked_ms", FOREVER));
    }

    Json grant() {
        return grant;
    }

    String name() {
        return grant.text("lock");
    }

    boolean isItem() {
        return grant.has("item");
    }

    Terms terms() {
        return terms;
    }

    Thread taker() {
        return taker;
    }

    Ending ending() {
        return ending;
    }

    LossNotice notice() {
        return notice;
    }

    synchronized boolean isRevoked() {
        return isRevoked;
    }

    synchronized void warnIfDropped(HeldLock lock) {
        handle = new WeakReference<>(lock);
    }

    synchronized void endWithTaker() {
        endsWithTaker = true;
    }

    /** When another client may get the lock. The cluster's clock may run fast by 0.05 %, and this one slow. */
    synchronized long end() {
        return sent + length - length / 1000;
    }

    synchronized long margin() {
        return Math.min((terms.isStatic() ? length : ttl) / 4, MAX_MARGIN);
    }

    /** After a long wait, even a lease that is otherwise not renewed needs that before the program gets it. */
    synchronized boolean needsRenewalFirst(boolean couldWait) {
        return !terms.isStatic() && Time.now() >= (terms.renews() || couldWait ? renewalTime() : lossTime());
    }

    Lease start() {
        if (length != FOREVER) {
            services.leases().add(this);
            tick();
        }
        check();
        return this;
    }

    /** Lets the grant end with this process. The wait for that must not use up a lease that is not renewed. */
    void attach(long deadline) {
        long wait = terms.renews() ? ATTACHMENT_WAIT : Math.min(ATTACHMENT_WAIT, margin());
        Attachment started;
        synchronized (this) {
            if (state() != State.HELD) {
                return;
            }
            started = services.transport()
                .attach(request(Request.Kind.READ, "POST", ":attach").withBody(terms.minimumTimeField()));
            attachment = started;
        }
        started.awaitFirstResult(Math.min(Time.now() + wait, deadline));
    }

    synchronized boolean isAttached() {
        return state() == State.HELD && attachment != null && attachment.isOpen();
    }

    /** Reads the clock, since a timer may be overdue. */
    synchronized State state() {
        if (state == State.HELD && Time.now() >= lossTime()) {
            String expired = terms.renews() ? "it was not renewed in time" : "its time is over";
            lose(isRevoked ? "an operator has revoked it" : expired);
        }
        return state;
    }

    synchronized void check() {
        if (state() != State.HELD) {
            throw loss();
        }
    }

    synchronized LockLostException loss() {
        return new LockLostException(name(), Objects.requireNonNullElse(lossReason, "the program has released it"));
    }

    /** Ends the renewals, and returns whether the lock was held until then. */
    synchronized boolean stop() {
        if (state() == State.RECALLED && Time.now() >= end()) {
            state = State.LOST;
        }
        if (state != State.LOST) {
            leave(State.STOPPED);
        }
        return state == State.STOPPED;
    }

    synchronized void lose(String reason) {
        if (state == State.HELD) {
            announce(State.LOST, reason);
            if (terms.renews()) { // otherwise the program has asked for a lock that runs out
                services.log().warnOnceInBackground(loss().getMessage() + "; its fence was " + grant.number("fence"));
            }
        } else if (state == State.RECALLED) {
            state = State.LOST;
        }
    }

    synchronized void recall() {
        if (state() == State.HELD) {
            announce(State.RECALLED, "its client is closed");
        }
    }

    /** Notices a suspend, during which timers stand still, and a lock that the program cannot end any more. */
    synchronized void inspect() {
        if (endsWithTaker && !taker.isAlive()) {
            String reason = "its thread has ended without an unlock";
            lose(reason);
            if (state == State.LOST) {
                ending.giveBack(Ending.Verb.RELEASE, reason);
            }
        } else if (handle != null && handle.refersTo(null) && terms.renews()) {
            // The JVM collects a variable after its last use, so the work may still be running.
            handle = null;
            services.log().warnOnceInBackground(
                "the program has dropped the lock " + name() + " without closing it: it lasts as long as its client");
        }
        tick();
    }

    Request request(Request.Kind kind, String method, String verb) {
        return services.tokenRequest(kind, method, Routes.lock(name(), verb), grant.text("token"));
    }

    synchronized Request renewalRequest() {
        return request(Request.Kind.RENEWAL, "PATCH", "").withFirstTimeoutAtMost(ttl / 6);
    }

    void renew(Request request) throws InterruptedException {
        onRenewed(services.sendAsHolder(name(), request));
    }

    /** A ttl of 0 keeps the present one. */
    void renewByHand(long newTtl) throws InterruptedException {
        try {
            renewInTurn(() -> prepareRenewalByHand(newTtl));
        } catch (TenureException failure) {
            if (failure.hasCode("not-held")) {
                lose(failure.getMessage());
            }
            check();
            throw failure;
        }
        tick();
        check();
    }

    private synchronized Request prepareRenewalByHand(long newTtl) {
        check();
        if (newTtl != 0 && !terms.isStatic() && Time.now() + newTtl < sent + length) { // the answer may be lost
            sent = Time.now();
            length = newTtl;
            ttl = newTtl;
            tick();
        }
        return renewalRequest().withDeadline(lossTime())
            .withBody(newTtl == 0 ? Map.of() : Map.of("ttl", Time.format(newTtl), "follows", renewals));
    }

    /** If renewals overlapped, the answer to an earlier one could undo a shorter ttl. */
    private void renewInTurn(Supplier<Request> request) throws InterruptedException {
        renewalTurn.lockInterruptibly();
        try {
            onRenewed(services.transport().send(request.get()));
        } finally {
            renewalTurn.unlock();
        }
    }

    private synchronized void onRenewed(Answer answer) {
        renewals = answer.body().number("renewal");
        sent = answer.sent();
        length = lengthAfter(answer.body());
        isRevoked |= answer.body().has("revoked_ms");
        if (!isRevoked) { // a revocation caps the answer's ttl, and the margin must not shrink with that
            ttl = length;
        }
    }

    /** Does what is due. It sets a timer only if the next inspection would be too late. */
    private synchronized void tick() {
        if (state() != State.HELD) {
            return;
        }
        if (terms.renews() && renewal == null && Time.now() >= renewalTime()) {
            renewal = services.leases().renewalPool(ttl).submit(this::renewUntilLost);
        }
        long delay = Math.min(lossTime(), terms.renews() && renewal == null ? renewalTime() : FOREVER) - Time.now();
        if (delay < 2 * Leases.INSPECTION_INTERVAL) {
            cancel(timer, false);
            timer = services.threads().schedule(this::tick, delay);
        }
    }

    private void renewUntilLost() {
        try {
            renewInTurn(() -> renewalRequest().withPatience(FOREVER));
            synchronized (this) {
                renewal = null;
                tick();
            }
        } catch (InterruptedException ended) {
            Thread.currentThread().interrupt();
        } catch (RuntimeException failure) {
            lose("its renewal has failed: " + failure.getMessage());
        }
    }

    private long renewalTime() {
        return sent + ttl / 3;
    }

    private long lossTime() {
        return end() - margin();
    }

    private void announce(State next, String reason) {
        lossReason = reason;
        leave(next);
        notice.onLoss(loss());
    }

    private void leave(State next) {
        state = next;
        cancel(timer, false);
        cancel(renewal, true);
        if (attachment != null) {
            attachment.close();
        }
        services.leases().remove(this);
    }

    private static void cancel(Future<?> task, boolean interrupts) {
        if (task != null) {
            task.cancel(interrupts);
        }
    }
}
