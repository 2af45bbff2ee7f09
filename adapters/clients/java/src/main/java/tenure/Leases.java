package tenure;

import static tenure.internal.base.Time.SECOND;

import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import tenure.errors.ClientClosedException;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.cluster.Transport;

/** The leases of a client that have not ended. */
final class Leases {
    static final long INSPECTION_INTERVAL = SECOND;

    private static final int RENEWALS_AT_ONCE = 16;
    /** A silent server can occupy a pool for 2 s, which shorter leases cannot spare. So they have their own. */
    private static final long SHORT_TTL = 10 * SECOND;

    private final Transport transport;
    private final Threads threads;
    private final Log log;
    private final ExecutorService shortRenewals;
    private final ExecutorService longRenewals;
    private final Set<Lease> held = ConcurrentHashMap.newKeySet();
    private final Map<Map.Entry<Thread, String>, Lease> byTaker = new ConcurrentHashMap<>();
    private volatile long graceEnds;
    private boolean isInspecting;
    private boolean isClosed;

    Leases(Transport transport, Threads threads, Log log) {
        this.transport = transport;
        this.threads = threads;
        this.log = log;
        shortRenewals = threads.fixedPool("renewal", RENEWALS_AT_ONCE, Integer.MAX_VALUE);
        longRenewals = threads.fixedPool("renewal", RENEWALS_AT_ONCE, Integer.MAX_VALUE);
    }

    ExecutorService renewalPool(long ttl) {
        return ttl < SHORT_TTL ? shortRenewals : longRenewals;
    }

    synchronized void add(Lease lease) {
        if (isClosed) {
            throw new ClientClosedException();
        }
        held.add(lease);
        if (lease.terms().renews()) {
            byTaker.put(Map.entry(lease.taker(), lease.name()), lease);
        }
        if (!isInspecting) {
            scheduleInspection();
        }
    }

    /** As {@link #add} has the same monitor, a release happens before the next grant in this client. */
    synchronized void remove(Lease lease) {
        held.remove(lease);
        byTaker.remove(Map.entry(lease.taker(), lease.name()), lease);
    }

    /** The claim is not refused, since the thread may have passed its lock to another one. */
    void warnIfNested(String name) {
        if (byTaker.containsKey(Map.entry(Thread.currentThread(), name))) {
            log.warnOnce("a thread claims the lock " + name + " that it has taken before, and may wait for ever:"
                + " set maxWait, or use Client.reentrantLock");
        }
    }

    /** Gives the work under renewed locks so much time to end them. */
    void beginGrace(long grace) {
        graceEnds = Time.now() + grace;
    }

    /** Whether the client is ending, and waits for the work of this thread. */
    boolean isInGrace(Thread thread) {
        return Time.now() < graceEnds && renewed().stream().anyMatch(lease -> lease.taker() == thread);
    }

    /** Waits during the grace, also for the locks that the same threads take meanwhile. */
    void awaitEnds() {
        List<Lease> left = renewed();
        while (!left.isEmpty() && Time.now() < graceEnds) {
            left.forEach(lease -> lease.ending().awaitFirstCall(graceEnds));
            List<Thread> takers = left.stream().map(Lease::taker).toList();
            left = renewed().stream().filter(lease -> takers.contains(lease.taker())).toList();
        }
    }

    /** Gives the work its grace, then tells it to stop, and gives it the usual margin to end its locks. */
    void close() {
        Set<Lease> ending = new HashSet<>(renewed());
        awaitEnds();
        synchronized (this) {
            isClosed = true;
        }
        ending.addAll(renewed());
        held.forEach(Lease::recall);
        long recalled = Time.now();
        ending.forEach(lease -> lease.ending().awaitFirstCall(recalled + lease.margin()));
        ending.forEach(lease -> lease.lose("its client is closed"));
    }

    private List<Lease> renewed() {
        return held.stream().filter(lease -> lease.terms().renews()).toList();
    }

    private void inspectAll() {
        try {
            held.forEach(Lease::inspect);
            if (!held.isEmpty()) {
                transport.keepMembersCurrent();
            }
        } finally {
            scheduleInspection();
        }
    }

    private synchronized void scheduleInspection() {
        isInspecting = !held.isEmpty();
        if (isInspecting) {
            threads.schedule(this::inspectAll, INSPECTION_INTERVAL);
        }
    }
}
