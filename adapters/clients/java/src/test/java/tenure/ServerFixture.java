package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Deque;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.net.ServerSocketFactory;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import tenure.internal.base.Json;
import tenure.internal.testing.DevServer;

/** The tests of a class share a server. Each has its own lock name, clients and relays. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
abstract class ServerFixture {
    /** No test outlasts this ttl, so a free lock has been released. */
    static final LockOptions LONG = new LockOptions().ttl(Duration.ofMinutes(10));
    static final long SHORT_MILLIS = 6000;
    static final LockOptions SHORT = new LockOptions().ttl(Duration.ofMillis(SHORT_MILLIS));

    private static DevServer server;

    final String name = UUID.randomUUID().toString();
    private final Deque<AutoCloseable> resources = new ConcurrentLinkedDeque<>();
    private final Client inspector = client();

    /** In memory, if possible: a busy disk can stall a server for longer than a short ttl. */
    @BeforeAll
    static void startServer(@TempDir Path folder) throws IOException {
        Path memory = Path.of("/dev/shm");
        server = DevServer.start(Files.isDirectory(memory) ? memory : folder);
    }

    @AfterAll
    static void stopServer() throws IOException {
        server.close();
    }

    @AfterEach
    void closeResources() throws Exception {
        for (AutoCloseable resource : resources) {
            resource.close();
        }
    }

    static int port() {
        return server.port();
    }

    static ClientBuilder builder(int... ports) {
        String[] urls = IntStream.of(ports).mapToObj(port -> "http://127.0.0.1:" + port).toArray(String[]::new);
        return Client.builder().ignoreEnvironment().discovery(false).urls(urls);
    }

    static void until(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(10);
        }
    }

    final <T extends AutoCloseable> T closeLater(T resource) {
        resources.push(resource);
        return resource;
    }

    final Client client() {
        return closeLater(builder(port()).build());
    }

    final Client client(Relay... relays) {
        return closeLater(builder(Stream.of(relays).mapToInt(Relay::port).toArray()).build());
    }

    final Relay relay() throws IOException {
        return closeLater(new Relay(ServerSocketFactory.getDefault(), port()));
    }

    final Json get(String path) throws InterruptedException {
        return Json.parse(new String(Json.encode(inspector.request("GET", path, Map.of())), UTF_8)).orElseThrow();
    }

    final Json view() throws InterruptedException {
        return get("/v1/locks/" + name);
    }

    final boolean isFree() throws InterruptedException {
        return view().text("state").equals("free");
    }

    final void awaitWaiters(int count) throws Exception {
        until(() -> view().number("waiting") == count);
    }

    final void outlastShortTtl(HeldLock lock) throws Exception {
        until(() -> get("/v1/locks/" + lock.name()).objects("holders").get(0).number("held_ms") > SHORT_MILLIS);
        lock.check();
    }

    final void forceUnlock(HeldLock lock) throws InterruptedException {
        Map<String, ?> fields = Map.of("fence", lock.fence(), "hard", true, "reason", "a test");
        inspector.request("POST", "/v1/locks/" + lock.name() + ":force-unlock", fields);
    }

    /** Runs on a thread of its own. */
    static final class Task<T> extends FutureTask<T> {
        final Thread thread = new Thread(this);

        Task(Callable<T> body) {
            super(body);
            thread.start();
        }

        Throwable failure() {
            return assertThrows(ExecutionException.class, this::get).getCause();
        }
    }
}
