package tenure.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;
import static tenure.internal.base.Time.SECOND;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;

/** The connections of one route. An HttpClient cannot close only its idle ones, so a pool is retired as a whole. */
final class ConnectionPool {
    /** A server closes an idle connection after 60 s. */
    private static final long MAX_IDLE = 50 * SECOND;
    private static final int MAX_BODY_BYTES = 64 << 20;

    private final Route route;
    private final String baseUrl;
    private final HttpClient http;
    private final Optional<Thread> selectorThread;
    /** Each answer leaves a connection, which HttpClient gives to the next request. */
    private final Semaphore idle = new Semaphore(0);
    private int users = 1;
    private long lastUsed = Time.now();
    private boolean isRetired;

    /** The caller is its first user. */
    ConnectionPool(Route route, Trust trust, Threads threads) throws IOException {
        this.route = route;
        baseUrl = route.baseUrl();
        http = HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(route.proxy())
            .sslContext(route.tlsContext(trust))
            .sslParameters(route.tlsParameters())
            .executor(Runnable::run) // no code of the program runs there, and the default pool has no bound
            .build();
        selectorThread = findSelectorThread().map(threads::register);
    }

    /** Adds a user, unless the pool must be replaced. */
    synchronized boolean tryEnter() {
        if (Time.now() - lastUsed > MAX_IDLE) {
            retire();
        }
        if (!isRetired) {
            users++;
            lastUsed = Time.now();
        }
        return !isRetired;
    }

    boolean tryReserveIdle() {
        return idle.tryAcquire();
    }

    synchronized void leave() {
        users--;
        closeIfUnused();
    }

    synchronized void retire() {
        isRetired = true;
        closeIfUnused();
    }

    /** Only for a user, who keeps it from closing. */
    synchronized void reinstate() {
        isRetired = false;
    }

    /** Blocks, because sendAsync reports its result in the common pool, which the program may have filled. */
    Response send(Message message, BodyPublisher content) throws IOException, InterruptedException {
        HttpRequest.Builder request =
            route.newRequest().uri(URI.create(baseUrl + message.path())).method(message.method(), content);
        message.headers().forEach(request::header);
        if (message.sendsKey() && message.key().isPresent() && route.address().mayGetKey()) {
            request.header("Authorization", "Bearer " + message.key().text());
        }
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        HttpResponse<Void> response = http.send(request.build(), BodyHandlers.ofByteArrayConsumer(part -> {
            if (body.size() <= MAX_BODY_BYTES) {
                part.ifPresent(body::writeBytes);
            }
        }));
        if (body.size() > MAX_BODY_BYTES) {
            throw new IOException("its answer is larger than 64 MiB");
        }
        if (route.isOverflow()) {
            idle.release();
        }
        return new Response(response.statusCode(), response.headers(), body.toString(UTF_8));
    }

    private void closeIfUnused() {
        if (isRetired && users == 0) {
            try {
                HttpClient.class.getMethod("shutdownNow").invoke(http);
            } catch (ReflectiveOperationException beforeJava21) {
                selectorThread.ifPresent(Thread::interrupt);
            }
        }
    }

    /**
     * Before Java 21, an HttpClient ends only when its thread is interrupted, or when it is garbage collected. OpenJDK
     * names that thread by the number that toString ends with.
     */
    private Optional<Thread> findSelectorThread() {
        String name = http.toString().replaceFirst(".*\\((\\d+)\\)$", "HttpClient-$1-SelectorManager");
        Thread[] threads = new Thread[2 * Thread.activeCount() + 64];
        return Stream.of(threads).limit(Thread.enumerate(threads)).filter(it -> it.getName().equals(name)).findAny();
    }
}
