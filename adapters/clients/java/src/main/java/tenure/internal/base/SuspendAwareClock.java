package tenure.internal.base;

import static tenure.internal.base.Time.MILLISECOND;

import java.util.OptionalLong;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * The JVM's monotonic clock may stand still during a suspend, which shows as a jump of the wall clock. On Linux the
 * uptime then tells how long that was. Elsewhere each jump forward counts, so it can end a lease early.
 */
final class SuspendAwareClock {
    /** Above the resolution of the uptime, and of the wall clock on Windows. */
    private static final long MIN_JUMP = 50 * MILLISECOND;

    private final LongSupplier monotonic;
    private final LongSupplier wallMillis;
    private final Supplier<OptionalLong> uptime;
    private volatile Reading last;
    private volatile long offset;

    private record Reading(long monotonic, long wallLead, OptionalLong uptime) { }

    SuspendAwareClock(LongSupplier monotonic, LongSupplier wallMillis, Supplier<OptionalLong> uptime) {
        this.monotonic = monotonic;
        this.wallMillis = wallMillis;
        this.uptime = uptime;
        last = readAll();
        offset = -last.monotonic;
    }

    long now() {
        long time = monotonic.getAsLong();
        if (Math.abs(wallMillis.getAsLong() * MILLISECOND - time - last.wallLead) > MIN_JUMP) {
            addSuspendedTime();
        }
        return time + offset;
    }

    private synchronized void addSuspendedTime() {
        Reading next = readAll();
        long suspended = next.wallLead - last.wallLead;
        if (next.uptime.isPresent() && last.uptime.isPresent()) {
            suspended = next.uptime.getAsLong() - last.uptime.getAsLong() - (next.monotonic - last.monotonic);
        }
        offset += Math.max(0, suspended);
        last = next;
    }

    /** Repeats a reading during which the thread was paused. */
    private Reading readAll() {
        while (true) {
            long time = monotonic.getAsLong();
            Reading reading = new Reading(time, wallMillis.getAsLong() * MILLISECOND - time, uptime.get());
            if (monotonic.getAsLong() - time < MIN_JUMP / 2) {
                return reading;
            }
        }
    }
}
