package tenure;

import static tenure.internal.base.Time.SECOND;

import java.util.Optional;
import tenure.errors.UnavailableException;
import tenure.internal.base.Time;
import tenure.internal.cluster.Answer;
import tenure.internal.cluster.Request;

/** Follows an election. It is for one thread, and holds no resources between its calls. */
public final class LeaderObserver {
    /** After this time without events the lock is read again, since the server may be cut off. */
    private static final long POLL_TIME = 5 * SECOND;
    private static final long POLL_PATIENCE = POLL_TIME + 2 * SECOND;
    private static final long PAUSE_MILLIS = 500;

    private final Services services;
    private final String name;
    private Answer last;

    LeaderObserver(Services services, String name) {
        this.services = services;
        this.name = name;
    }

    /**
     * Returns the leader, if there is one. Each call after the first waits until the leader or its value is another
     * one. It may skip a brief state, and can be repeated after an exception.
     */
    public Optional<Leader> next() throws InterruptedException {
        while (true) {
            Answer before = last;
            if (before != null) {
                awaitEvent(before.index());
            }
            last = services.transport().send(new Request(Request.Kind.READ, "GET", Routes.lock(name, "")));
            Optional<Leader> leader = Leader.of(last.body());
            if (before == null || !leader.equals(Leader.of(before.body()))) {
                return leader;
            }
        }
    }

    /** Silence is normal here, so only the next read can tell an outage. */
    private void awaitEvent(long since) throws InterruptedException {
        Request poll = new Request(Request.Kind.POLL, "GET", Routes.events(name, since, POLL_TIME))
            .withWaitUntil(Time.now() + POLL_TIME)
            .withPatience(POLL_PATIENCE)
            .withOneAttempt(true);
        try {
            services.transport().send(poll);
        } catch (UnavailableException failure) {
            Thread.sleep(PAUSE_MILLIS); // a proxy may refuse this request at once, and allow the read
        }
    }
}
