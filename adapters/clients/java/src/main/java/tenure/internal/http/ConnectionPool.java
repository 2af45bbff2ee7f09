package tenure.internal.http;

import static tenure.internal.base.Time.SECOND;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpRequest;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;

/** The connections of one route. An HttpClient cannot close only its idle ones, so a pool is retired as a whole. */
final class ConnectionPool {
    /** A server closes an idle connection after 60 s. */
    static final long MAX_IDLE = 50 * SECOND;

    private final Route route;
    private final String baseUrl;
    private final Connections connections;
    private int users = 1;
    private long lastUsed = Time.now();
    private boolean isRetired;

    /** The caller is its first user. */
    ConnectionPool(Route route, Trust trust, Threads threads) throws IOException {
        this.route = route;
        baseUrl = route.baseUrl();
        connections = route.proxy().isPresent()
            ? new ProxiedConnections(route, trust)
            : new DirectConnections(route, trust, threads);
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

    Response send(Exchange exchange) throws IOException, InterruptedException {
        Message message = exchange.message();
        HttpRequest.Builder request =
            route.newRequest().uri(URI.create(baseUrl + message.path())).method(message.method(), exchange);
        message.headersFor(route.address()).forEach(request::header);
        return connections.send(request.build(), exchange);
    }

    private void closeIfUnused() {
        if (isRetired && users == 0) {
            connections.close();
        }
    }
}
