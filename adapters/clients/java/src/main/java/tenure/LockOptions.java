package tenure;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.time.Duration;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import tenure.internal.base.Time;

/**
 * How a lock, permits or an item are claimed. Options are immutable: each method returns a changed copy. A server
 * refuses an option that does not apply to the call.
 */
public final class LockOptions {
    private static final long MIN_TTL = 500 * MILLISECOND;
    private static final long MAX_TTL = Duration.ofDays(30).toNanos();
    private static final long MAX_AT_LEAST = Duration.ofDays(1).toNanos();
    private static final Set<String> OWN_FIELDS = Set.of("ttl", "ttl_ms", "wait", "wait_ms", "async", "all");

    private final Map<String, Object> fields;
    private final Map<String, Mode> modes;
    private final Map<Timing, Long> timings;
    private final boolean renews;
    private final boolean releasesOnExit;

    /** The durations that the client itself acts on. */
    enum Timing { TTL, WAIT, TIMEOUT, AT_LEAST, LOCK_DELAY }

    /** Creates the defaults: an exclusive lock with a ttl of 30 s, which is renewed, and a wait without a limit. */
    public LockOptions() {
        this(Map.of(), Map.of(), Map.of(Timing.TTL, 30 * SECOND), true, false);
    }

    private LockOptions(
            Map<String, Object> fields, Map<String, Mode> modes, Map<Timing, Long> timings,
            boolean renews, boolean releasesOnExit) {
        this.fields = fields;
        this.modes = modes;
        this.timings = timings;
        this.renews = renews;
        this.releasesOnExit = releasesOnExit;
    }

    /** Sets how long the lock lasts after its last renewal, and so after a crash: from 500 ms to 30 days. */
    public LockOptions ttl(Duration ttl) {
        return with(Timing.TTL, checkedTtl(ttl));
    }

    static long checkedTtl(Duration ttl) {
        if (Time.nanos(ttl) < MIN_TTL || Time.nanos(ttl) > MAX_TTL) {
            throw new IllegalArgumentException("the ttl " + ttl + " is not between 500 ms and 30 days");
        }
        return Time.nanos(ttl);
    }

    /** Takes a static lock. It lasts until its release, even after a crash, and is never reported as lost. */
    public LockOptions withoutTtl() {
        return with(Timing.TTL, FOREVER);
    }

    /** Lets the lock end after its ttl, unless the program calls {@link HeldLock#renew()}. */
    public LockOptions withoutRenewal() {
        return new LockOptions(fields, modes, timings, false, releasesOnExit);
    }

    /**
     * Frees the lock as soon as this process ends, even by a crash. Leave it off if a subprocess may go on working.
     * It takes a thread and a direct connection to a server. Behind a proxy or NAT, and with an older server, the lock
     * is a plain lease, and the client warns once. {@link HeldLock#isAttached} tells which applies.
     */
    public LockOptions releaseOnExit() {
        return new LockOptions(fields, modes, timings, renews, true);
    }

    /** Limits the time in the queue. With zero or less, the claim tries once. */
    public LockOptions maxWait(Duration wait) {
        return with(Timing.WAIT, Time.nanos(wait));
    }

    /** Bounds the whole call, also in an outage. The server gets one more second for its answer. */
    public LockOptions timeout(Duration timeout) {
        return with(Timing.TIMEOUT, Time.nanos(timeout));
    }

    /** Keeps others out until this long after the grant, however early the release is. It raises the ttl to that. */
    public LockOptions atLeast(Duration minimum) {
        if (minimum.isNegative() || Time.nanos(minimum) > MAX_AT_LEAST) {
            throw new IllegalArgumentException("the minimum time " + minimum + " is not between 0 and 24 hours");
        }
        return with(Timing.AT_LEAST, Time.nanos(minimum));
    }

    /** Delays the next holder by up to a minute, if the lock ends in another way than by a release. */
    public LockOptions lockDelay(Duration delay) {
        if (delay.isNegative()) {
            throw new IllegalArgumentException("the lock delay must not be negative");
        }
        return field("lock_delay", Time.format(Time.nanos(delay))).with(Timing.LOCK_DELAY, Time.nanos(delay));
    }

    /** Sets the mode of all locks of the claim. */
    public LockOptions mode(Mode mode) {
        return field("mode", mode.code());
    }

    /** Sets the mode of one of the claim's locks. */
    public LockOptions modeOf(String name, Mode mode) {
        return new LockOptions(fields, plus(modes, name, mode), timings, renews, releasesOnExit);
    }

    /** Makes the lock a semaphore. All its holders must name the same capacity. */
    public LockOptions capacity(int capacity) {
        return field("capacity", capacity);
    }

    /** Takes so many permits of the semaphore, or without a capacity of each limit. The default is 1. */
    public LockOptions permits(int permits) {
        return field("permits", permits);
    }

    /** Also takes permits of all limits that apply to these pairs. */
    public LockOptions limits(Map<String, String> pairs) {
        return field("limits", Map.copyOf(pairs));
    }

    /** Lets the claim wait as if it had arrived so many minutes earlier, from 0 to 9. */
    public LockOptions priority(int priority) {
        return field("priority", priority);
    }

    /** Accepts a lock with these taints, such as {@code state="draining"}. */
    public LockOptions tolerates(String taints) {
        return field("tolerates", taints);
    }

    /** Names an owner, by which {@link Client#findOwned} finds the grant. */
    public LockOptions owner(String owner) {
        return field("owner", owner);
    }

    /** Sets how {@link Client#lockAny} or a pool chooses: "first", which is the default, "random" or "round-robin". */
    public LockOptions pick(String strategy) {
        return field("pick", strategy);
    }

    /** Takes only items whose channel matches a condition, such as {@code kind="web"}. */
    public LockOptions selector(String condition) {
        return field("selector", condition);
    }

    /** Adds a further field of the HTTP API, such as {@code value} or {@code order}. */
    public LockOptions field(String name, Object value) {
        String key = name.strip().toLowerCase(Locale.ROOT).replace('-', '_');
        if (OWN_FIELDS.contains(key)) {
            throw new IllegalArgumentException(
                "the client controls the field " + key + ": use ttl, maxWait or lockAll");
        }
        return new LockOptions(plus(fields, key, value), modes, timings, renews, releasesOnExit);
    }

    long get(Timing timing, long ifAbsent) {
        return timings.getOrDefault(timing, ifAbsent);
    }

    LockOptions withDefault(Timing timing, long duration) {
        return with(timing, get(timing, duration));
    }

    /** Only here does the strategy become the field "any", with which lockAll would take a single lock. */
    LockOptions forAny() {
        Map<String, Object> changed = new HashMap<>(fields);
        changed.put("any", fields.getOrDefault("pick", fields.getOrDefault("any", "first")));
        changed.remove("pick");
        return new LockOptions(Map.copyOf(changed), modes, timings, renews, releasesOnExit);
    }

    Map<String, Object> fields() {
        return fields;
    }

    Map<String, Mode> modes() {
        return modes;
    }

    boolean releasesOnExit() {
        return releasesOnExit;
    }

    Lease.Terms terms() {
        long atLeast = get(Timing.AT_LEAST, 0);
        long ttl = Math.max(timings.get(Timing.TTL), atLeast);
        if (ttl == FOREVER && atLeast > 0) {
            throw new IllegalArgumentException("a static lock cannot have a minimum time: give it a ttl");
        }
        boolean hasLockDelay =
            !fields.getOrDefault("lock_delay", "0ms").equals("0ms") || fields.containsKey("lock_delay_ms");
        return new Lease.Terms(ttl, renews && ttl != FOREVER, atLeast, hasLockDelay);
    }

    private LockOptions with(Timing timing, long duration) {
        return new LockOptions(fields, modes, plus(timings, timing, duration), renews, releasesOnExit);
    }

    static <K, V> Map<K, V> plus(Map<K, V> map, K key, V value) {
        Map<K, V> changed = new HashMap<>(map);
        changed.put(key, value);
        return Map.copyOf(changed);
    }
}
