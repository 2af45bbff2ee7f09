package tenure;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import tenure.errors.ClientClosedException;
import tenure.errors.LockLostException;
import tenure.errors.NotAcquiredException;
import tenure.errors.TenureException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Json;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Target;

/**
 * Talks to one cluster. It is safe for concurrent use, and a program usually needs only one.
 *
 * <p>If a server fails, the client repeats a request at another one, and it still takes effect only once. Each method
 * throws {@link UnavailableException} if no server answers within the patience, and {@link TenureException} for a
 * refusal. A claim that ends with an exception, also by an interrupt, is withdrawn.
 */
public final class Client implements AutoCloseable {
    /** Removes the bound in {@link #setLimit} and {@link PushOptions#attempts}. */
    public static final int UNLIMITED = Integer.MAX_VALUE;

    private static final LockOptions DEFAULTS = new LockOptions();
    private static final int MAX_ITEM_BYTES = 16 << 10;

    private final Services services;
    private final String holder;
    private final Shutdown shutdown;
    private final ThreadLocal<Map<String, DistributedLock.Hold>> holds = ThreadLocal.withInitial(HashMap::new);

    Client(Services services, String holder, Shutdown shutdown) {
        this.services = services;
        this.holder = holder;
        this.shutdown = shutdown;
    }

    /** Returns a client with the settings of the environment. */
    public static Client create() {
        return builder().build();
    }

    /** Returns a builder for other settings. */
    public static ClientBuilder builder() {
        return new ClientBuilder();
    }

    /** Waits for an exclusive lock, without a time limit. It is not re-entrant. */
    public HeldLock lock(String name) throws InterruptedException {
        return lock(name, DEFAULTS);
    }

    /**
     * Waits for a lock.
     *
     * @throws NotAcquiredException if the wait has a limit, and ends first
     */
    public HeldLock lock(String name, LockOptions options) throws InterruptedException {
        return lockAll(List.of(name), options);
    }

    /** Takes an exclusive lock if it is free. */
    public Optional<HeldLock> tryLock(String name) throws InterruptedException {
        return tryLock(name, DEFAULTS);
    }

    /** Takes a lock if it is free, or becomes free within {@link LockOptions#maxWait}. */
    public Optional<HeldLock> tryLock(String name, LockOptions options) throws InterruptedException {
        try {
            return Optional.of(lock(name, options.withDefault(LockOptions.Timing.WAIT, 0)));
        } catch (NotAcquiredException held) {
            return Optional.empty();
        }
    }

    /** Waits for up to 64 locks, and takes them at once. They have one fencing token, and end together. */
    public HeldLock lockAll(Collection<String> names, LockOptions options) throws InterruptedException {
        return new HeldLock(claim(options).forLocks(names));
    }

    /** Waits for one of up to 64 locks: the first free one in the order of their names. */
    public HeldLock lockAny(Collection<String> names, LockOptions options) throws InterruptedException {
        return lockAll(names, options.forAny());
    }

    /** Waits for so many locks whose labels match a condition, such as {@code kind="android"}, as one grant. */
    public HeldLock lockFromPool(String labels, int count, LockOptions options) throws InterruptedException {
        return new HeldLock(claim(options.forAny().field("labels", labels)).forPool(count));
    }

    /** Returns an exclusive lock as a {@link java.util.concurrent.locks.Lock}. It sends no request. */
    public DistributedLock reentrantLock(String name) {
        return reentrantLock(name, DEFAULTS);
    }

    /** Like {@link #reentrantLock(String)}, with options for its claims. */
    public DistributedLock reentrantLock(String name, LockOptions options) {
        return new DistributedLock(this, services.log(), holds, name, options);
    }

    /** Returns the holders of a lock, and how many claims wait for it. */
    public LockState inspect(String name) throws InterruptedException {
        return watch(name).next();
    }

    /** Returns a watcher of a lock's state. It sends no request. */
    public LockWatcher watch(String name) {
        return new LockWatcher(services, name);
    }

    /** Asks whether the grant with this fencing token holds a lock. It may end while the answer is on its way. */
    public boolean verify(String name, long fence) throws InterruptedException {
        return services.verify(name, Map.of("fence", fence)).isTrue("held");
    }

    /** Like {@link #verify}, but false for a revoked grant. Servers before version 0.4 do not tell of that. */
    public boolean verifyUnlessRevoked(String name, long fence) throws InterruptedException {
        var verdict = services.verify(name, Map.of("fence", fence));
        return verdict.isTrue("held") && !verdict.has("revoked_ms");
    }

    /**
     * Books a lock, and returns at once. If the lock is held, the booking waits without this program, for
     * {@link LockOptions#maxWait} or 30 days. Nothing renews it. After an outage or an interrupt it may exist.
     */
    public Booking bookWhenFree(String name, String owner, Duration ttl, LockOptions options)
            throws InterruptedException {
        return claim(options.owner(owner).ttl(ttl)).book(Routes.lock(name, ""));
    }

    /** Like {@link #bookWhenFree}, for one of the locks whose labels match a condition. */
    public Booking bookFromPool(String labels, String owner, Duration ttl, LockOptions options)
            throws InterruptedException {
        return claim(options.owner(owner).ttl(ttl).forAny().field("labels", labels)).book(Routes.LOCKS);
    }

    /** Ends a booking of {@link #bookWhenFree}, even if it has begun. Returns whether there was one. */
    public boolean cancelBooking(String name, String owner) throws InterruptedException {
        return cancel(Map.of("owner", owner, "lock", Routes.lockName(name)));
    }

    /** Like {@link #cancelBooking}, for a booking of {@link #bookFromPool} with the same labels. */
    public boolean cancelPoolBooking(String labels, String owner) throws InterruptedException {
        return cancel(Map.of("owner", owner, "labels", labels));
    }

    /** Finds the grant by which an {@link LockOptions#owner owner} of this client's user holds a lock. */
    public Optional<OwnedLock> findOwned(String name, String owner) throws InterruptedException {
        return Optional.of(services.verify(name, Map.of("owner", owner)))
            .filter(found -> found.isTrue("held"))
            .map(found -> new OwnedLock(services, name, owner, found.number("fence")));
    }

    /**
     * Takes over a lock by the name and token that another process got, and renews it. It gets a new token and fencing
     * token, so only one process can adopt it. An interrupt during the call stays pending. If no server answers, the
     * lock may stay until its ttl ends.
     *
     * @throws LockLostException if the lock has ended, or was adopted
     */
    public HeldLock adopt(String name, String token) throws InterruptedException {
        return new HeldLock(Claim.adopt(services, name, token));
    }

    /** Waits for permits of all limits that apply to a job with these pairs, and holds them like a lock. */
    public HeldLock admit(Map<String, String> pairs) throws InterruptedException {
        return admit(pairs, DEFAULTS);
    }

    /** Like {@link #admit(Map)}, with options. */
    public HeldLock admit(Map<String, String> pairs, LockOptions options) throws InterruptedException {
        return new HeldLock(claim(options.limits(pairs)).forLimits());
    }

    /**
     * Adds a limit, or changes its maximum. The group {@code user, kind="build"} allows so many builds at once for each
     * user. The name of an override is LIMIT/OVERRIDE.
     */
    public void setLimit(String name, String group, int max) throws InterruptedException {
        change("PUT", Routes.limit(name), Map.of("group", group, "max", formatCount(max)));
    }

    /** Removes a limit or an override. */
    public void removeLimit(String name) throws InterruptedException {
        change("DELETE", Routes.limit(name), Map.of());
    }

    /** Adds an item with this text to a work queue, and returns its ID. */
    public String push(String queue, String text) throws InterruptedException {
        return push(queue, text, new PushOptions());
    }

    /** Like {@link #push(String, String)}, with options. */
    public String push(String queue, String text, PushOptions options) throws InterruptedException {
        return push(queue, Json.utf8(text), options);
    }

    /** Adds an item of at most 16 KiB to a work queue, and returns its ID. After an interrupt it may be there. */
    public String push(String queue, byte[] data, PushOptions options) throws InterruptedException {
        if (data.length > MAX_ITEM_BYTES) {
            throw new IllegalArgumentException(
                "an item has at most 16 KiB, not " + data.length + " bytes: push a reference");
        }
        return change("POST", Routes.queue(queue, "/items"), options.body(data)).text("item");
    }

    /** Waits for the next item of a work queue. */
    public Item take(String queue) throws InterruptedException {
        return take(queue, DEFAULTS);
    }

    /** Like {@link #take(String)}, with options. */
    public Item take(String queue, LockOptions options) throws InterruptedException {
        return new Item(claim(options).forItem(queue));
    }

    /** Waits until this client leads an election. The grant publishes a value, such as the client's address. */
    public Leadership campaign(String name, String value) throws InterruptedException {
        return campaign(name, value, DEFAULTS);
    }

    /** Like {@link #campaign(String, String)}, with options. */
    public Leadership campaign(String name, String value, LockOptions options) throws InterruptedException {
        Lease lease = claim(value.isEmpty() ? options : options.field("value", value)).forLocks(List.of(name));
        return new Leadership(lease, services.transport());
    }

    /** Returns the leader of an election, if there is one. */
    public Optional<Leader> leader(String name) throws InterruptedException {
        return observe(name).next();
    }

    /** Returns an observer of an election. It sends no request. */
    public LeaderObserver observe(String name) {
        return new LeaderObserver(services, name);
    }

    /**
     * Sends any request of the HTTP API, with the client's API key and retries. It renews nothing, and suits neither
     * requests that wait nor answers that are not JSON.
     *
     * @param path escaped, such as {@code locks?prefix=deploy/}, which is in the client's zone; with a leading slash,
     *     as in {@code /v1/cluster}, it is sent as it is
     * @param fields the body, or none; a lock's token goes into the field {@code token}
     * @return the answer, whose values are maps, lists, strings, booleans, longs, doubles or null
     */
    public Map<String, Object> request(String method, String path, Map<String, ?> fields) throws InterruptedException {
        String verb = method.strip().toUpperCase(Locale.ROOT);
        if (!Set.of("GET", "POST", "PUT", "PATCH", "DELETE").contains(verb)) {
            throw new IllegalArgumentException(
                "the API has the methods GET, POST, PUT, PATCH and DELETE, not " + method);
        }
        services.transport().zone().checkRawPath(path);
        Request request = Request.raw(verb.equals("GET") ? Request.Kind.READ : Request.Kind.CHANGE, verb, path);
        return services.transport().send(request.withBody(fields)).body().toMap();
    }

    /**
     * Ends all waits with {@link ClientClosedException}, and ends the client's threads. It releases no lock.
     *
     * <p>During the grace, a thread that holds a renewed lock can still get further locks, but no items.
     *
     * <p>After the {@link ClientBuilder#closeGrace grace}, a lock that is still held is reported as lost, and ends with
     * its ttl. The program has a quarter of the ttl, at most 4 s, to stop its work and end the lock itself. The client
     * then waits up to 5 s for the servers to confirm releases and withdrawals.
     */
    @Override
    public void close() {
        shutdown.close();
    }

    Claim claim(LockOptions options) {
        return new Claim(services, holder, options);
    }

    static String formatCount(int count) {
        return count == UNLIMITED ? "none" : Integer.toString(count);
    }

    private boolean cancel(Map<String, String> booking) throws InterruptedException {
        Json ended = change("DELETE", Routes.BOOKINGS, booking);
        return ended.isTrue("cancelled") || ended.isTrue("released");
    }

    private Json change(String method, Target target, Map<String, ?> body) throws InterruptedException {
        return services.transport().send(new Request(Request.Kind.CHANGE, method, target).withBody(body)).body();
    }
}
