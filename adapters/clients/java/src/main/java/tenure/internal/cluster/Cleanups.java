package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import tenure.errors.TenureException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Time;

/**
 * The withdrawals and releases that no caller waits for. One is sent at a time while requests fail. Otherwise each
 * call that times out in an outage would add a loop of retries.
 */
public final class Cleanups {
    private static final int MAX_QUEUED = 10_000;
    private static final int MAX_SENDERS = 16;
    private static final long PATIENCE = 60 * SECOND;

    private final Transport transport;
    private final Deque<Cleanup> queue = new ArrayDeque<>();
    private final Map<CompletableFuture<Void>, String> unfinished = new ConcurrentHashMap<>();
    private int senders;

    private record Cleanup(Request request, String description, long until, CompletableFuture<Void> end) { }

    public Cleanups(Transport transport) {
        this.transport = transport;
    }

    /** Makes {@link #awaitAll} wait until the result is completed. */
    public CompletableFuture<Void> begin(String description) {
        CompletableFuture<Void> end = new CompletableFuture<>();
        unfinished.put(end, description);
        end.thenRun(() -> unfinished.remove(end));
        return end;
    }

    /** A static lock does not end by itself, so its request is never given up. */
    public synchronized Future<Void> add(Request request, String description, boolean isStatic) {
        long until = isStatic ? FOREVER : Time.now() + PATIENCE;
        Cleanup cleanup = new Cleanup(request, description, until, begin(description));
        if (transport.isClosedFor(request)) {
            cleanup.end.complete(null);
        } else if (queue.size() >= MAX_QUEUED) {
            giveUp(cleanup, "too many are waiting");
        } else {
            queue.add(cleanup);
            addSenderUpTo(1);
        }
        return cleanup.end;
    }

    /** Returns the descriptions of what is left at that time. */
    public List<String> awaitAll(long until) {
        while (!unfinished.isEmpty() && Time.now() < until) {
            unfinished.keySet().forEach(end -> Time.awaitUninterruptibly(end, until));
        }
        return List.copyOf(unfinished.values());
    }

    private synchronized void addSenderUpTo(int most) {
        if (senders < most && !queue.isEmpty()) {
            transport.context().threads().start(this::sendAll);
            senders++;
        }
    }

    private void sendAll() {
        Cleanup cleanup = next(null);
        while (cleanup != null) {
            cleanup = next(trySend(cleanup) ? null : cleanup);
        }
    }

    /** Queues a cleanup that has failed again. After a failure, only the last sender goes on. */
    private synchronized Cleanup next(Cleanup failed) {
        if (failed != null) {
            queue.add(failed);
        }
        if (queue.isEmpty() || failed != null && senders > 1) {
            senders--;
            return null;
        }
        queue.element().request.withPatience(PATIENCE).withOneAttempt(senders > 1);
        return queue.remove();
    }

    private boolean trySend(Cleanup cleanup) {
        try {
            if (Time.now() < cleanup.until) {
                if (cleanup.request.is(Request.Kind.CHANGE) && cleanup.request.key().isOld()) {
                    cleanup.request.withKey(IdempotencyKey.random()); // its token ends at most one grant
                }
                transport.sendUninterruptibly(cleanup.request);
                addSenderUpTo(MAX_SENDERS);
            }
        } catch (UnavailableException failure) { // which may have come at once
            Time.awaitUninterruptibly(cleanup.end, Time.now() + Timeouts.MAX_PAUSE);
            return false;
        } catch (TenureException refusal) {
            if (!refusal.hasCode("not-held", "closed")) {
                giveUp(cleanup, refusal.getMessage());
            }
        }
        cleanup.end.complete(null);
        return true;
    }

    private void giveUp(Cleanup cleanup, String reason) {
        transport.context().log().warnOnceInBackground(cleanup.until == FOREVER
            ? cleanup.description + " failed, so a static lock may need `tenure force-unlock`: " + reason
            : "a withdrawal or release failed, so its lock may stay until its ttl ends: " + reason);
        cleanup.end.complete(null);
    }
}
