import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.LongStream;
import tenure.Booking;
import tenure.Client;
import tenure.HeldLock;
import tenure.Item;
import tenure.Leader;
import tenure.LeaderObserver;
import tenure.Leadership;
import tenure.LockOptions;
import tenure.OwnedLock;
import tenure.PushOptions;
import tenure.errors.TenureException;
import tenure.internal.base.Json;

/** Drives the Java client for the conformance suite, by the protocol of ../../README.md. */
public final class Driver {
    private static final long STEP_MILLIS = 20;
    private static final Gson GSON = new GsonBuilder().serializeNulls().create();
    private static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);

    // Each by the id of its request.
    private final Map<Long, Client> clients = new ConcurrentHashMap<>();
    private final Map<Long, Thread> running = new ConcurrentHashMap<>();
    private final Map<Long, HeldLock> locks = new ConcurrentHashMap<>();
    private final Map<Long, OwnedLock> owned = new ConcurrentHashMap<>();
    private final Map<Long, Work> working = new ConcurrentHashMap<>();

    /** The last steps of the work under a lock. */
    private record Work(CompletableFuture<?> lost, double untold, double trusted) { }

    private Driver() { }

    public static void main(String[] arguments) {
        Driver driver = new Driver();
        if (System.getenv("OUTLIVES_SIGTERM") != null) {
            Runtime.getRuntime().addShutdownHook(new Thread(new CompletableFuture<Void>()::join));
        }
        Executors.newSingleThreadScheduledExecutor()
            .scheduleWithFixedDelay(driver::stepAll, 0, STEP_MILLIS, TimeUnit.MILLISECONDS);
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> {
            Json request = Json.parse(line).orElseThrow();
            Thread thread = new Thread(() -> driver.serve(request));
            driver.running.put(request.number("id"), thread);
            thread.start();
        });
        System.exit(0);
    }

    private void serve(Json request) {
        long id = request.number("id");
        try {
            say(Map.of("id", id, "ok", answer(request, clients.get(request.number("client")))));
        } catch (InterruptedException interrupt) {
            say(Map.of("id", id, "error", "cancelled"));
        } catch (RuntimeException failure) {
            String other = request.text("op").equals("connect") ? "settings" : "invalid";
            String code = failure instanceof TenureException refusal ? refusal.code() : other;
            say(Map.of("id", id, "error", code, "detail", failure.toString()));
        } finally {
            running.remove(id);
        }
    }

    private Map<String, ?> answer(Json request, Client client) throws InterruptedException {
        long id = request.number("id");
        String name = request.text("name");
        OwnedLock booking = owned.get(request.number("handle"));
        return switch (request.text("op")) {
            case "lock" -> hold(id, lock(request, client));
            case "take" -> hold(id, client.take(request.text("queue"), Options.ofClaim(request)));
            case "campaign" -> hold(id, client.campaign(name, request.text("value"), Options.ofClaim(request)));
            case "adopt" -> hold(id, client.adopt(name, request.text("token")));
            case "burst" -> Map.of("finished", burst(request, client));
            case "cycles" -> cycles(request, client);
            case "verify" -> Map.of("held", client.verify(name, Long.parseLong(request.text("fence"))));
            case "check" -> {
                Thread.sleep(request.number("block_ms"));
                yield Map.of("at", monotonic(), "held", locks.get(request.number("handle")).isHeld());
            }
            case "is_attached" -> Map.of("attached", locks.get(request.number("handle")).isAttached());
            case "push" -> {
                PushOptions options = new PushOptions().channel(Options.pairs(request.text("channel")));
                yield Map.of("item", client.push(request.text("queue"), request.text("data"), options));
            }
            case "leader" -> describe(client.leader(name));
            case "find_owned" -> {
                Optional<OwnedLock> found = client.findOwned(name, request.text("owner"));
                found.ifPresent(lock -> owned.put(id, lock));
                yield Collections.singletonMap("fence", found.map(lock -> Long.toString(lock.fence())).orElse(null));
            }
            case "verify_owned" -> Map.of("held", booking.verify());
            case "renew_owned" -> {
                Duration ttl = Duration.ofMillis(request.number("ttl_ms"));
                yield Map.of("lasts_ms", (ttl.isZero() ? booking.renew() : booking.renew(ttl)).toMillis());
            }
            case "shorten_owned" ->
                Map.of("lasts_ms", booking.shorten(Duration.ofMillis(request.number("ttl_ms"))).toMillis());
            case "book" -> book(request, client);
            case "cancel_booking" -> Map.of("ended", request.has("labels")
                ? client.cancelPoolBooking(request.text("labels"), request.text("owner"))
                : client.cancelBooking(name, request.text("owner")));
            default -> {
                perform(request, client);
                yield Map.of();
            }
        };
    }

    /** The operations without a result. */
    private void perform(Json request, Client client) throws InterruptedException {
        long handle = request.number("handle");
        String name = request.text("name");
        switch (request.text("op")) {
            case "connect" -> clients.put(request.number("id"), Options.ofClient(request).build());
            case "close" -> client.close();
            case "cancel" -> Optional.ofNullable(running.get(request.number("request"))).ifPresent(Thread::interrupt);
            case "release", "resign" -> stopWork(handle).release();
            case "renew" -> {
                if (request.has("ttl_ms")) {
                    locks.get(handle).renew(Duration.ofMillis(request.number("ttl_ms")));
                } else {
                    locks.get(handle).renew();
                }
            }
            case "done" -> ((Item) stopWork(handle)).done();
            case "fail" -> ((Item) stopWork(handle)).fail(request.text("reason"));
            case "proclaim" -> ((Leadership) locks.get(handle)).proclaim(request.text("value"));
            case "release_owned" -> owned.get(handle).release();
            case "set_limit" -> client.setLimit(name, request.text("group"), (int) request.number("max"));
            case "remove_limit" -> client.removeLimit(name);
            case "observe" -> new Thread(() -> observe(request.number("id"), client.observe(name))).start();
            case "collect_garbage" -> collectGarbage();
            case "run_child" -> runChild();
            default -> throw new IllegalArgumentException("there is no operation " + request.text("op"));
        }
    }

    @SuppressWarnings("removal") // in Java 17, an SSLSocket has a finalizer
    private static void collectGarbage() {
        System.gc();
        System.runFinalization();
    }

    private static void runChild() throws InterruptedException {
        try {
            new ProcessBuilder("true").start().waitFor();
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    private static HeldLock lock(Json request, Client client) throws InterruptedException {
        LockOptions options = Options.ofClaim(request);
        if (request.has("name")) {
            return client.lock(request.text("name"), options);
        }
        if (request.has("labels")) {
            return client.lockFromPool(request.text("labels"), (int) request.number("count"), options);
        }
        List<String> names = request.texts("names");
        if (names.isEmpty()) {
            return client.admit(Options.pairs(request.text("limits")), options);
        }
        return request.has("any") ? client.lockAny(names, options) : client.lockAll(names, options);
    }

    private static Map<String, ?> book(Json request, Client client) throws InterruptedException {
        Duration ttl = Duration.ofMillis(request.number("ttl_ms"));
        Booking booking = request.has("labels")
            ? client.bookFromPool(request.text("labels"), request.text("owner"), ttl, Options.ofClaim(request))
            : client.bookWhenFree(request.text("name"), request.text("owner"), ttl, Options.ofClaim(request));
        if (booking.isQueued()) {
            return Map.of("ticket", booking.ticket(), "position", booking.position());
        }
        return Map.of("lock", booking.name(), "fence", Long.toString(booking.fence()));
    }

    private static int burst(Json request, Client client) throws InterruptedException {
        CountDownLatch started = new CountDownLatch((int) request.number("tasks"));
        List<FutureTask<Void>> tasks = LongStream.range(0, started.getCount())
            .mapToObj(task -> request.has("name") ? request.text("name") : request.text("prefix") + task)
            .map(name -> new FutureTask<Void>(() -> {
                started.countDown();
                started.await();
                client.lock(name, Options.ofClaim(request)).release();
                return null;
            }))
            .toList();
        tasks.forEach(task -> new Thread(task).start());
        try {
            for (FutureTask<Void> task : tasks) {
                task.get();
            }
        } catch (ExecutionException failure) {
            throw failure.getCause() instanceof TenureException refusal ? refusal : new IllegalStateException(failure);
        }
        return tasks.size();
    }

    private static Map<String, Long> cycles(Json request, Client client) throws InterruptedException {
        AtomicLong finished = new AtomicLong();
        AtomicLong failed = new AtomicLong();
        LockOptions options = Options.ofClaim(request);
        double end = monotonic() + request.number("for_ms") / 1000.0;
        List<Thread> tasks = LongStream.range(0, request.number("tasks"))
            .mapToObj(task -> request.text("prefix") + task)
            .map(name -> new Thread(() -> {
                while (monotonic() < end) {
                    try {
                        client.lock(name, options).release();
                        finished.incrementAndGet();
                    } catch (TenureException | InterruptedException failure) {
                        failed.incrementAndGet();
                    }
                }
            }))
            .toList();
        tasks.forEach(Thread::start);
        for (Thread task : tasks) {
            task.join();
        }
        return Map.of("finished", finished.get(), "failed", failed.get());
    }

    private Map<String, Object> hold(long id, HeldLock lock) {
        locks.put(id, lock);
        working.put(id, new Work(lock.lost(), 0, 0));
        Map<String, Object> answer = new HashMap<>();
        answer.putAll(Map.of("lock", lock.name(), "fence", Long.toString(lock.fence()), "token", lock.token()));
        answer.put("names", lock.names());
        if (lock instanceof Item item) {
            answer.putAll(Map.of("item", item.id(), "data", item.text(), "attempt", item.attempt()));
        }
        return answer;
    }

    private HeldLock stopWork(long handle) {
        working.remove(handle);
        return locks.get(handle);
    }

    private void stepAll() {
        working.keySet().forEach(handle -> working.computeIfPresent(handle, this::step));
    }

    private Work step(long handle, Work work) {
        double now = monotonic();
        if (work.lost.isDone()) {
            say(Map.of("event", "lost", "handle", handle, "untold", work.untold, "trusted", work.trusted));
            return null;
        }
        return new Work(work.lost, now, locks.get(handle).isHeld() ? now : work.trusted);
    }

    private static void observe(long handle, LeaderObserver observer) {
        try {
            while (true) {
                Map<String, Object> event = new HashMap<>(describe(observer.next()));
                event.putAll(Map.of("event", "leader", "handle", handle));
                say(event);
            }
        } catch (InterruptedException | TenureException failure) {
            System.err.println("the observer " + handle + " has ended: " + failure);
        }
    }

    private static Map<String, ?> describe(Optional<Leader> leader) {
        return Collections.singletonMap("leader", leader.map(it -> {
            Map<String, String> fields = new HashMap<>();
            fields.put("fence", Long.toString(it.fence()));
            fields.put("value", it.value().isEmpty() ? null : it.value());
            return fields;
        }).orElse(null));
    }

    /** On Linux this is CLOCK_MONOTONIC. */
    private static double monotonic() {
        return System.nanoTime() / 1e9;
    }

    private static void say(Map<String, ?> line) {
        OUTPUT.println(GSON.toJson(line));
    }
}
