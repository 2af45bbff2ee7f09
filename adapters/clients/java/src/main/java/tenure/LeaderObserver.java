package tenure;

import java.util.Optional;

/** Follows an election. It is for one thread, and holds no resources between its calls. */
public final class LeaderObserver {
    private final Watch<Optional<Leader>> watch;

    LeaderObserver(Services services, String name) {
        watch = new Watch<>(services, name, Leader::of);
    }

    /**
     * Returns the leader, if there is one. Each call after the first waits until the leader or its value is another
     * one. It may skip a brief state, and can be repeated after an exception.
     */
    public Optional<Leader> next() throws InterruptedException {
        return watch.next();
    }
}
