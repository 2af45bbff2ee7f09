package tenure.internal.http;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.stream.Collectors;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;
import tenure.internal.settings.ForwardProxy;

/** One IP address of a host, or of its proxy. It finds the HTTP port, and the check that the peer passes. */
public final class Endpoint {
    private static final long PROBE_INTERVAL = 5 * SECOND;
    private static final int PROBE_TIMEOUT_MILLIS = 900;
    private static final int USUAL_REQUESTS = 16;
    /** A healthy server answers each waiting claim every 2 s. */
    private static final long MAX_CROWD_SILENCE = 3 * SECOND;

    private final Address address;
    private final Optional<ForwardProxy> proxy;
    private final InetAddress ip;
    private final Trust trust;
    private final Threads threads;
    private final boolean needsNameInUrl;
    private final Map<Route, ConnectionPool> pools = new ConcurrentHashMap<>();
    private final Semaphore usual = new Semaphore(USUAL_REQUESTS);
    private final AtomicLong nextProbe = new AtomicLong();
    /** The last route that has given a response, or null. */
    private volatile Route working;
    /** The port that is known to be right, or 0. */
    private volatile int httpPort;
    private volatile long crowdServedUntil;
    private volatile boolean isClosed;

    Endpoint(Address address, Optional<ForwardProxy> proxy, InetAddress ip, Trust trust, Threads threads) {
        this.address = address;
        this.proxy = proxy;
        this.ip = ip;
        this.trust = trust;
        this.threads = threads;
        needsNameInUrl = proxy.isEmpty() && Route.needsNameInUrl(address);
    }

    /** The same server, with connections of its own. */
    public Endpoint withOwnConnections() {
        Endpoint copy = new Endpoint(address, proxy, ip, trust, threads);
        copy.httpPort = httpPort;
        return copy;
    }

    /** Gives later requests new connections: the idle ones may be broken too, and a balancer chooses only once. */
    public void reconnect() {
        pools.values().forEach(ConnectionPool::retire);
    }

    /**
     * Reconnects, but not for a crowd of claims that still gets answers. Their server is only slow, and hundreds of
     * handshakes would cause the next timeout.
     */
    public void onTimeout(boolean isOfWaitingClaim) {
        boolean isCrowdServed = Time.now() < crowdServedUntil;
        pools.forEach((route, pool) -> {
            if (!isCrowdServed || !isOfWaitingClaim && !route.isOverflow()) {
                pool.retire();
            }
        });
    }

    /** Only after this endpoint has given a response. The message is made from the socket's own address. */
    public Response attach(AttachmentSocket socket, Function<String, Message> messageForAddress) throws IOException {
        return socket.send(working, trust, messageForAddress);
    }

    /** Closes the idle connections, and the others after their use. */
    public void close() {
        isClosed = true;
        reconnect();
    }

    @Override
    public String toString() {
        String url = address.scheme() + "://" + address.host() + ":" + (httpPort == 0 ? address.port() : httpPort);
        boolean showsIp = address.literal().isEmpty() && proxy.isEmpty();
        return url + address.prefix() + (showsIp ? " at " + ip.getHostAddress() : "");
    }

    /** A pool has one thread for all its handshakes. So that a crowd delays no renewal, it has a pool of its own. */
    Response send(Exchange exchange) throws IOException, InterruptedException {
        boolean isOverflow = exchange.message().mayOverflow() && !usual.tryAcquire();
        if (exchange.message().mayOverflow() && !isOverflow) {
            exchange.response().whenComplete((response, failure) -> usual.release());
        }
        if (httpPort != 0) {
            return sendToPort(httpPort, exchange, isOverflow);
        }
        if (address.mayBeIngress() && proxy.isEmpty() && PortRace.isOnlyLowerOpen(ip, address.port(), threads)) {
            return sendToPort(address.fallbackPort(), exchange, isOverflow);
        }
        try {
            return sendToPort(address.port(), exchange, isOverflow);
        } catch (IOException failure) {
            boolean isGuess = address.fallbackPort() > address.port(); // the user has not named the first port
            if (isGuess && Failures.isUnreachable(failure)) {
                return sendToPort(address.fallbackPort(), exchange, isOverflow);
            }
            throw failure;
        }
    }

    private Response sendToPort(int port, Exchange exchange, boolean isOverflow)
            throws IOException, InterruptedException {
        ApiKey key = exchange.message().key();
        Route known = working;
        List<PeerCheck> checks = new ArrayList<>(trust.checks(address, key, needsNameInUrl));
        if (known != null && checks.get(0) != known.check()) {
            Collections.reverse(checks);
        }
        List<IOException> failures = new ArrayList<>();
        for (PeerCheck check : checks) {
            try {
                return sendBy(new Route(address, proxy, ip, port, check, key.authority(), isOverflow), exchange);
            } catch (IOException failure) {
                // A proxy may also hang up when it is asked for the cluster's name.
                boolean mayBeRejected = known == null && exchange.writtenAt() == FOREVER;
                if (Failures.isUnreachable(failure) || !mayBeRejected && !Failures.isUntrusted(failure)) {
                    throw failure;
                }
                failures.add(failure);
            }
        }
        // A check that has failed for another reason may pass next time.
        String reasons = failures.stream().map(Failures::describe).distinct().collect(Collectors.joining(", and "));
        throw new IOException(reasons, failures.stream().allMatch(Failures::isUntrusted) ? failures.get(0) : null);
    }

    private Response sendBy(Route route, Exchange exchange) throws IOException, InterruptedException {
        ConnectionPool pool = enterPool(route);
        try {
            Response response = pool.send(exchange);
            working = route;
            if (httpPort == 0 && response.index().isPresent()) {
                httpPort = route.port();
            }
            if (response.isServerError()) {
                pool.retire();
            } else if (exchange.isLate()) {
                reinstate(route, pool);
            } else if (route.isOverflow()) {
                crowdServedUntil = Time.now() + MAX_CROWD_SILENCE;
            }
            return response;
        } catch (IOException failure) {
            pool.retire();
            if (!Failures.isUnreachable(failure) && !Failures.isUntrusted(failure)) {
                probePort(route);
            }
            throw failure;
        } catch (InterruptedException cancelled) {
            probePort(route);
            throw cancelled;
        } finally {
            pool.leave();
        }
    }

    private synchronized ConnectionPool enterPool(Route route) throws IOException {
        ConnectionPool pool = pools.get(route);
        if (pool == null || !pool.tryEnter()) {
            pool = new ConnectionPool(route, trust, threads);
            pools.put(route, pool);
        }
        if (isClosed) {
            pool.retire();
        }
        return pool;
    }

    /** A late answer shows that the network is slow, and there a new handshake could cost a lease. */
    private synchronized void reinstate(Route route, ConnectionPool pool) {
        pools.put(route, pool).retire();
        pool.reinstate();
        if (isClosed) {
            pool.retire();
        }
    }

    /** Finds out whether a port that has never answered is the native one. */
    private void probePort(Route route) {
        long due = nextProbe.get();
        boolean isInDoubt = working == null && route.port() == address.port() && address.fallbackPort() != 0;
        if (isInDoubt && !isClosed && Time.now() >= due && nextProbe.compareAndSet(due, Time.now() + PROBE_INTERVAL)) {
            threads.start(() -> {
                if (route.isNativePort(trust, PROBE_TIMEOUT_MILLIS)) {
                    httpPort = address.fallbackPort();
                }
            });
        }
    }
}
