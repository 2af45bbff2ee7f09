package tenure.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Optional;
import java.util.stream.Stream;
import tenure.internal.base.Threads;

/** The connections of an HttpClient. */
final class DirectConnections implements Connections {
    private final HttpClient http;
    private final Optional<Thread> selectorThread;

    DirectConnections(Route route, Trust trust, Threads threads) throws IOException {
        http = HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(route.proxySelector())
            .sslContext(route.tlsContext(trust))
            .sslParameters(route.tlsParameters())
            .executor(Runnable::run) // no code of the program runs there, and the default pool has no bound
            .build();
        selectorThread = findSelectorThread().map(threads::register);
    }

    /** Blocks, because sendAsync reports its result in the common pool, which the program may have filled. */
    @Override
    public Response send(HttpRequest request, Exchange exchange) throws IOException, InterruptedException {
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        HttpResponse<Void> response = http.send(request, BodyHandlers.ofByteArrayConsumer(part -> {
            if (body.size() <= MAX_BODY_BYTES) {
                part.ifPresent(body::writeBytes);
            }
        }));
        Connections.checkSize(body.size());
        return new Response(response.statusCode(), response.headers(), body.toString(UTF_8));
    }

    @Override
    public void close() {
        try {
            HttpClient.class.getMethod("shutdownNow").invoke(http);
        } catch (ReflectiveOperationException beforeJava21) {
            selectorThread.ifPresent(Thread::interrupt);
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
