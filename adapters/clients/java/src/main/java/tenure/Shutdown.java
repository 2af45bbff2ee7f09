package tenure;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import tenure.internal.base.Log;
import tenure.internal.base.Time;

/** Ends a client: when the program closes it, or when the JVM exits. Neither releases a lock. */
final class Shutdown {
    private static final long CLEANUP_WAIT = 5 * SECOND;
    /** A JVM that still runs so long after the hook is finishing the work of the program. */
    private static final long HALT_WAIT = SECOND / 2;
    private static final int MAX_NAMED = 10;

    private final Services services;
    private final long grace;
    private final Thread hook = new Thread(null, this::prepareForExit, "tenure-shutdown", 0, false);
    private final AtomicBoolean hasBegun = new AtomicBoolean();
    private final CompletableFuture<Void> end = new CompletableFuture<>();

    Shutdown(Services services, long grace, boolean hasHook) {
        this.services = services;
        this.grace = grace;
        if (hasHook) {
            tryChangeHooks(Runtime.getRuntime()::addShutdownHook);
        }
    }

    /** A second caller waits for the first. */
    void close() {
        if (hasBegun.getAndSet(true)) {
            Time.awaitUninterruptibly(end, FOREVER);
            return;
        }
        try {
            services.leases().beginGrace(grace);
            services.transport().endWaits();
            services.leases().close();
            List<String> left = services.cleanups().awaitAll(Time.now() + CLEANUP_WAIT);
            report(left, !tryChangeHooks(Runtime.getRuntime()::removeShutdownHook));
        } finally {
            services.transport().close();
            services.threads().close();
            end.complete(null);
        }
    }

    /**
     * Other hooks may let the program's work go on, so this one fails no call and stops no renewal. It withdraws the
     * waiting claims, which begin again if the JVM does not halt.
     */
    private void prepareForExit() {
        services.leases().beginGrace(grace);
        services.transport().suspendWaits();
        try {
            services.leases().awaitEnds();
            services.transport().endExemption();
            report(services.cleanups().awaitAll(Time.now() + CLEANUP_WAIT), true);
        } finally {
            services.transport().resumeWaitsAfter(HALT_WAIT);
        }
    }

    private void report(List<String> left, boolean isJvmEnding) {
        if (left.isEmpty()) {
            return;
        }
        String message = "the client ends, but no server has confirmed "
            + left.stream().limit(MAX_NAMED).collect(Collectors.joining("; "))
            + (left.size() > MAX_NAMED ? "; and " + (left.size() - MAX_NAMED) + " more" : "")
            + ". Leases end with their ttl; a static lock may need `tenure force-unlock`";
        if (isJvmEnding) { // another hook has closed the handlers of the log
            System.err.println("tenure: " + Log.printable(message));
        } else {
            services.log().warn(message);
        }
    }

    private boolean tryChangeHooks(Consumer<Thread> change) {
        try {
            change.accept(hook);
            return true;
        } catch (IllegalStateException jvmIsEnding) {
            return false;
        }
    }
}
