package tenure;

import static tenure.internal.base.Time.SECOND;

import java.util.function.Function;
import tenure.errors.UnavailableException;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.cluster.Answer;
import tenure.internal.cluster.Request;

/** Follows a view of a lock's state. */
final class Watch<T> {
    /** After this time without events the lock is read again, since the server may be cut off. */
    private static final long POLL_TIME = 5 * SECOND;
    private static final long POLL_PATIENCE = POLL_TIME + 2 * SECOND;
    private static final long PAUSE_MILLIS = 500;

    private final Services services;
    private final String name;
    private final Function<Json, T> view;
    private Answer last;

    Watch(Services services, String name, Function<Json, T> view) {
        this.services = services;
        this.name = name;
        this.view = view;
    }

    /** Each call after the first waits until the view has changed. */
    T next() throws InterruptedException {
        while (true) {
            Answer before = last;
            if (before != null) {
                awaitEvent(before.index());
            }
            last = services.transport().send(new Request(Request.Kind.READ, "GET", Routes.lock(name, "")));
            T present = view.apply(last.body());
            if (before == null || !present.equals(view.apply(before.body()))) {
                return present;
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
