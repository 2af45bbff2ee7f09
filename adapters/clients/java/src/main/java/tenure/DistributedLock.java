package tenure;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import tenure.errors.LockLostException;
import tenure.errors.NotAcquiredException;
import tenure.errors.TenureException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Log;

/**
 * A lock as a {@link Lock}, re-entrant for a thread. All views of one name and client share a thread's hold. If a
 * thread ends without an unlock, the client gives up its lock, unless that has no ttl.
 *
 * <p>The methods that lock throw {@link UnavailableException} in an outage, and {@link LockLostException} if the thread
 * re-enters a lock that it has lost. Re-entering with another mode, capacity, permits or limits fails with the code
 * {@code deadlock}, except with a weaker mode inside an exclusive lock.
 */
public final class DistributedLock implements Lock {
    /** However short its wait, a try gets this long to connect, and to get around a silent server. */
    private static final long MIN_TIMEOUT = 4 * SECOND;

    private final Client client;
    private final Log log;
    private final ThreadLocal<Map<String, Hold>> holds;
    private final String name;
    private final LockOptions options;

    /** What a claim takes. */
    record Share(Object mode, Map<String, Object> permits) {
        static Share of(String name, LockOptions options) {
            Map<String, Object> permits = new HashMap<>(options.fields());
            permits.keySet().retainAll(Set.of("capacity", "permits", "limits"));
            Mode own = options.modes().get(name);
            Object mode = own != null ? own.code() : options.fields().getOrDefault("mode", Mode.EXCLUSIVE.code());
            return new Share(mode, permits);
        }

        boolean covers(Share other) {
            return permits.equals(other.permits) && (mode.equals(other.mode) || mode.equals(Mode.EXCLUSIVE.code()));
        }
    }

    /** A thread's grant, with the options of its first entry. */
    record Hold(HeldLock lock, LockOptions options, int count) { }

    DistributedLock(Client client, Log log, ThreadLocal<Map<String, Hold>> holds, String name, LockOptions options) {
        this.client = client;
        this.log = log;
        this.holds = holds;
        this.name = Objects.requireNonNull(name);
        this.options = options;
    }

    /** Waits for the lock. An interrupt stays pending, and does not cost the position in the queue. */
    @Override
    public void lock() {
        enterUninterruptibly(options);
    }

    @Override
    public void lockInterruptibly() throws InterruptedException {
        enter(options, true);
    }

    /** Tries once. In an outage it fails after about 5 s, unless the options have a timeout. */
    @Override
    public boolean tryLock() {
        try {
            enterUninterruptibly(withWait(0));
            return true;
        } catch (NotAcquiredException held) {
            return false;
        }
    }

    /** Waits for this time. In an outage it fails a second later, but not before {@link #tryLock()} would. */
    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
        try {
            enter(withWait(Math.min(unit.toNanos(time), FOREVER)), true);
            return true;
        } catch (NotAcquiredException held) {
            return false;
        }
    }

    /**
     * Ends one hold of this thread. The last one {@link HeldLock#close closes} the lock. Call it after a loss too.
     *
     * @throws IllegalMonitorStateException if this thread has not locked it
     * @throws LockLostException at the last hold, if the lock was lost
     */
    @Override
    public void unlock() {
        Hold hold = requireHold();
        if (hold.count > 1) {
            holds.get().put(name, new Hold(hold.lock, hold.options, hold.count - 1));
        } else {
            holds.get().remove(name);
            hold.lock.close();
        }
    }

    /** Throws {@link UnsupportedOperationException}. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("a distributed lock has no conditions");
    }

    /**
     * Returns this thread's grant, which has the fencing token and tells of a loss.
     *
     * @throws IllegalMonitorStateException if this thread has not locked it
     */
    public HeldLock grant() {
        return requireHold().lock;
    }

    /** Returns how many unlocks this thread owes. A loss does not change that. */
    public int holdCount() {
        return holds.get().containsKey(name) ? requireHold().count : 0;
    }

    private Hold requireHold() {
        Hold hold = holds.get().get(name);
        if (hold == null) {
            throw new IllegalMonitorStateException("this thread has not locked " + name);
        }
        return hold;
    }

    private LockOptions withWait(long wait) {
        return options.maxWait(Duration.ofNanos(wait))
            .withDefault(LockOptions.Timing.TIMEOUT, Math.max(wait, MIN_TIMEOUT));
    }

    private void enterUninterruptibly(LockOptions chosen) {
        try {
            enter(chosen, false);
        } catch (InterruptedException impossible) {
            throw new AssertionError(impossible);
        }
    }

    private void enter(LockOptions chosen, boolean isInterruptible) throws InterruptedException {
        if (isInterruptible && Thread.interrupted()) {
            throw new InterruptedException();
        }
        Hold hold = holds.get().get(name);
        if (hold == null) {
            Lease lease = client.claim(chosen).withInterrupts(isInterruptible).forLocks(List.of(name));
            lease.endWithTaker();
            holds.get().put(name, new Hold(new HeldLock(lease), options, 1));
            return;
        }
        hold.lock.check();
        if (!Share.of(name, hold.options).covers(Share.of(name, options))) {
            throw new TenureException(
                "deadlock", "this thread holds " + name + " with another mode or permits: unlock it first");
        }
        warnIfLonger(hold, LockOptions.Timing.AT_LEAST, "atLeast");
        warnIfLonger(hold, LockOptions.Timing.LOCK_DELAY, "lockDelay");
        holds.get().put(name, new Hold(hold.lock, hold.options, hold.count + 1));
    }

    /** A re-entry sends no request, so it cannot change the grant. */
    private void warnIfLonger(Hold hold, LockOptions.Timing timing, String option) {
        if (options.get(timing, 0) > hold.options.get(timing, 0)) {
            log.warnOnce("a re-entry cannot raise " + option + ": set it on the thread's first entry");
        }
    }
}
