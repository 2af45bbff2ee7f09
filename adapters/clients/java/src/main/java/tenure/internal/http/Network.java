package tenure.internal.http;

import java.net.InetAddress;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import tenure.internal.base.Threads;
import tenure.internal.settings.Address;
import tenure.internal.settings.ForwardProxy;

/** What the endpoints of a client share. */
public final class Network {
    private final Trust trust;
    private final Threads threads;
    private final Set<Exchange> open = ConcurrentHashMap.newKeySet();
    private volatile boolean isClosed;

    public Network(Trust trust, Threads threads) {
        this.trust = trust;
        this.threads = threads;
    }

    public Endpoint endpoint(Address address, InetAddress ip) {
        return new Endpoint(address, Optional.empty(), ip, trust, threads);
    }

    public Endpoint endpoint(Address address, ForwardProxy proxy, InetAddress proxyIp) {
        return new Endpoint(address, Optional.of(proxy), proxyIp, trust, threads);
    }

    public Exchange start(Endpoint endpoint, Message message) {
        Exchange exchange = new Exchange(message);
        open.add(exchange);
        exchange.response().whenComplete((response, failure) -> open.remove(exchange));
        if (isClosed) {
            exchange.cancel();
        }
        exchange.start(threads, () -> endpoint.send(exchange));
        return exchange;
    }

    public CompletableFuture<Response> send(Endpoint endpoint, Message message, long timeout) {
        Exchange exchange = start(endpoint, message);
        Future<?> timer = threads.schedule(exchange::cancel, timeout);
        exchange.response().whenComplete((response, failure) -> timer.cancel(false));
        return exchange.response();
    }

    public void close() {
        isClosed = true;
        open.forEach(Exchange::cancel);
    }
}
