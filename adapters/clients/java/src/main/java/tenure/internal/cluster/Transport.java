package tenure.internal.cluster;

import java.time.Instant;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.http.Message;
import tenure.internal.http.Network;
import tenure.internal.http.Trust;
import tenure.internal.settings.Isolation;
import tenure.internal.settings.Settings;

/** What all requests of a client share. */
public final class Transport {
    private final Context context;
    private final Directory directory;
    private final Zone zone;
    private final long patience;
    private final Set<Call> calls = ConcurrentHashMap.newKeySet();
    private final Set<Attachment> attachments = ConcurrentHashMap.newKeySet();
    private final AtomicBoolean hasWarnedOfPlainLease = new AtomicBoolean();
    private final Turns turns = new Turns();
    private final Turns renewalTurns = new Turns();
    /** The Lock-Index of the last answer. */
    private final AtomicLong zoneIndex = new AtomicLong();
    /** The same for absolute paths, which may concern a group with another log. */
    private final AtomicLong rawIndex = new AtomicLong();
    private final AtomicLong nextKeyWarning = new AtomicLong();
    private volatile long latency;
    private volatile CompletableFuture<Void> resumption = CompletableFuture.completedFuture(null);
    /** While claims are suspended, those that running work has begun since this time may still wait. */
    private volatile long exemptSince = Time.FOREVER;
    private volatile boolean refusesWaits;
    private volatile boolean isClosed;

    public Transport(Settings settings, long patience, Threads threads, Log log) {
        this.patience = patience;
        Network network = new Network(new Trust(settings.ca()), threads);
        context = new Context(settings, network, threads, log, () -> calls.forEach(Call::onServerFound));
        directory = new Directory(context);
        zone = new Zone(context);
    }

    /** Repeats a request until a server knows its outcome. */
    public Answer send(Request request) throws InterruptedException {
        Isolation.check(context.settings());
        Call call = new Call(this, request);
        calls.add(call);
        try {
            return call.run();
        } finally {
            calls.remove(call);
        }
    }

    /** An interrupt stays pending. */
    public Answer sendUninterruptibly(Request request) {
        try {
            return send(request.withInterrupts(false));
        } catch (InterruptedException impossible) {
            throw new AssertionError(impossible);
        }
    }

    /** Keeps an attach request open in the background, until the attachment or this transport is closed. */
    public Attachment attach(Request request) {
        Attachment attachment = new Attachment(this, request);
        attachments.add(attachment);
        if (isClosed) {
            attachment.close();
        }
        context.threads().start(() -> {
            try {
                attachment.run();
            } finally {
                attachment.close();
                attachments.remove(attachment);
            }
        });
        return attachment;
    }

    /** A release is of no use after the lease, but a slow network gets time for two attempts. */
    public long patienceForRelease(long leaseLeft) {
        return Math.min(patience, Math.max(leaseLeft, Math.max(Timeouts.FIRST, 8 * latency)));
    }

    public long patience() {
        return patience;
    }

    /** Asks for the members in the background, if no answer has told of them for a minute. */
    public void keepMembersCurrent() {
        if (directory.shouldAskForMembers()) {
            context.threads().start(() -> sendUninterruptibly(Request.raw(Request.Kind.READ, "GET", "/v1/me")));
        }
    }

    /** Ends all claims and polls, and refuses further ones. */
    public void endWaits() {
        refusesWaits = true;
        calls.forEach(Call::wake);
    }

    /** Ends the attempts of all waiting claims, and refuses further ones until {@link #resumeWaitsAfter}. */
    public void suspendWaits() {
        exemptSince = Time.now();
        resumption = new CompletableFuture<>();
        calls.forEach(Call::wake);
    }

    /** Also suspends the claims that running work has begun since {@link #suspendWaits}. */
    public void endExemption() {
        exemptSince = Time.FOREVER;
        calls.forEach(Call::wake);
    }

    public void resumeWaitsAfter(long delay) {
        resumption.completeOnTimeout(null, delay, TimeUnit.NANOSECONDS);
    }

    /** Waits while claims are suspended. Returns whether they may go on. */
    public boolean awaitResumption(long until, boolean isInterruptible) throws InterruptedException {
        if (refusesWaits || !isInterruptible) {
            return !refusesWaits && Time.awaitUninterruptibly(resumption, until);
        }
        try {
            resumption.get(until - Time.now(), TimeUnit.NANOSECONDS);
            return true;
        } catch (ExecutionException | TimeoutException ended) {
            return false;
        }
    }

    public void close() {
        isClosed = true;
        calls.forEach(Call::wake);
        attachments.forEach(Attachment::close);
        directory.close();
        context.network().close();
    }

    boolean isClosedFor(Request request) {
        boolean isWait = request.is(Request.Kind.CLAIM) && !request.isInGrace() || request.is(Request.Kind.POLL);
        boolean isSuspended = request.isWaitingClaim() && !resumption.isDone()
            && !(request.created() >= exemptSince && request.isInGrace());
        return isClosed || refusesWaits && isWait || isSuspended;
    }

    Context context() {
        return context;
    }

    Directory directory() {
        return directory;
    }

    public Zone zone() {
        return zone;
    }

    Turns turns(Request request) {
        return request.is(Request.Kind.RENEWAL) ? renewalTurns : turns;
    }

    AtomicLong index(Request request) {
        return request.isAbsolute() ? rawIndex : zoneIndex;
    }

    /** How long the last answered attempt took. */
    long latency() {
        return latency;
    }

    void warnOfKeyExpiry(String seconds, Consumer<String> warn) {
        long due = nextKeyWarning.get();
        if (!seconds.isEmpty() && Time.now() >= due && seconds.matches("\\d{1,9}")
                && nextKeyWarning.compareAndSet(due, Time.now() + TimeUnit.DAYS.toNanos(1))) {
            Instant at = Instant.ofEpochSecond(Instant.now().getEpochSecond() + Long.parseLong(seconds));
            warn.accept("the API key expires at " + at + ": ask an admin for a new or extended key");
        }
    }

    void warnOfPlainLease(String causeAndCure) {
        if (!hasWarnedOfPlainLease.getAndSet(true)) {
            context.log().warn("releaseOnExit has no effect, so a lock is a plain lease: " + causeAndCure);
        }
    }

    void onLatency(long duration) {
        latency = duration;
    }

    /** If the program interrupts all calls before their timeout, no attempt at a silent server would ever fail. */
    void onInterrupted(Server server) {
        if (Time.now() >= server.lastHealthy() + Timeouts.FIRST && server.beginCheck()) {
            long timeout = Math.min(Math.max(Timeouts.FIRST, 2 * latency), Timeouts.MAX);
            context.network()
                .send(server.endpoint(), Message.readinessCheck(context.settings().apiKey(), true), timeout)
                .whenComplete((response, failure) -> {
                    if (response == null || response.isServerError()) {
                        server.endpoint().reconnect();
                        directory.onFailure(server);
                    } else {
                        server.onResponse(response);
                    }
                    server.endCheck();
                });
        }
    }
}
