package tenure;

/** Follows a lock. It is for one thread, and holds no resources between its calls. */
public final class LockWatcher {
    private final Watch<LockState> watch;

    LockWatcher(Services services, String name) {
        watch = new Watch<>(services, name, LockState::of);
    }

    /**
     * Returns the state of the lock. Each call after the first waits until that is another one. It may skip a brief
     * state, and can be repeated after an exception.
     */
    public LockState next() throws InterruptedException {
        return watch.next();
    }
}
