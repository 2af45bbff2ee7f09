package tenure.internal.http;

import java.io.IOException;
import java.net.Socket;
import java.net.http.HttpRequest;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentLinkedDeque;
import javax.net.ssl.SSLContext;
import tenure.internal.base.Time;

/**
 * Connections through a forward proxy. HttpClient sends no password with CONNECT, neither from an Authenticator nor
 * from a header, unless jdk.http.auth.tunneling.disabledSchemes is changed for the whole JVM.
 */
final class ProxiedConnections implements Connections {
    private final Route route;
    private final SSLContext context;
    /** The most recently used one is the first. */
    private final Deque<Tunnel> idle = new ConcurrentLinkedDeque<>();

    /** Unlike a plain socket, a channel is closed by an interrupt. */
    private record Tunnel(SocketChannel channel, Socket tls, long idleSince) {
        /** A peer sends nothing between requests, unless it closes the connection. */
        boolean isSilent() {
            try {
                channel.configureBlocking(false);
                return channel.read(ByteBuffer.allocate(1)) == 0 && channel.configureBlocking(true).isOpen();
            } catch (IOException broken) {
                return false;
            }
        }
    }

    ProxiedConnections(Route route, Trust trust) throws IOException {
        this.route = route;
        context = route.tlsContext(trust);
    }

    @Override
    public Response send(HttpRequest request, Exchange exchange) throws IOException, InterruptedException {
        Tunnel reused = takeIdle();
        SocketChannel channel = reused == null ? SocketChannel.open() : reused.channel();
        boolean isKept = false;
        try {
            Socket tls = reused == null ? route.connect(channel.socket(), context) : reused.tls();
            write(tls, request, exchange);
            Response response = new Http1(tls.getInputStream()).readResponse(request.method());
            isKept = !response.header("Connection").equalsIgnoreCase("close")
                && idle.offerFirst(new Tunnel(channel, tls, Time.now()));
            return response;
        } catch (IOException failure) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            throw failure;
        } finally {
            if (!isKept) {
                close(channel);
            }
        }
    }

    @Override
    public void close() {
        idle.forEach(tunnel -> close(tunnel.channel()));
    }

    private void write(Socket tls, HttpRequest request, Exchange exchange) throws IOException, InterruptedException {
        exchange.connected().complete(null);
        byte[] body = exchange.message().body();
        if (body.length > 0 && !exchange.beginWrite()) {
            throw new InterruptedException();
        }
        var headers = new HashMap<>(Map.of("Host", route.hostHeader(), "Content-Length", "" + body.length));
        request.headers().map().forEach((name, values) -> headers.put(name, values.get(0)));
        String target = request.uri().toASCIIString().replaceAll("^https://[^/]*|#.*", "");
        Http1.write(tls.getOutputStream(), request.method() + " " + target, headers, body);
    }

    /** Returns null if none is usable. Only this method removes tunnels. */
    private synchronized Tunnel takeIdle() {
        while (!idle.isEmpty() && Time.now() - idle.getLast().idleSince() > ConnectionPool.MAX_IDLE) {
            close(idle.removeLast().channel());
        }
        Tunnel tunnel = idle.pollFirst();
        for (; tunnel != null && !tunnel.isSilent(); tunnel = idle.pollFirst()) {
            close(tunnel.channel());
        }
        return tunnel;
    }

    private static void close(SocketChannel channel) {
        try {
            channel.close();
        } catch (IOException ignored) {
            // The channel is closed all the same.
        }
    }
}
