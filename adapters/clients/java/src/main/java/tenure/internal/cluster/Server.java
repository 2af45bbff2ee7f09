package tenure.internal.cluster;

import java.net.InetAddress;
import java.util.concurrent.atomic.AtomicBoolean;
import tenure.internal.base.Time;
import tenure.internal.http.Endpoint;
import tenure.internal.http.Network;
import tenure.internal.http.Response;
import tenure.internal.settings.Text;

/** One IP address of a host, or a host whose name has no result yet. */
final class Server {
    private final Host host;
    private final InetAddress ip;
    private final Endpoint endpoint;
    private final AtomicBoolean isBeingChecked = new AtomicBoolean();
    private volatile long lastHealthy = Time.now();

    Server(Host host, InetAddress ip, Network network) {
        this.host = host;
        this.ip = ip;
        endpoint = ip == null ? null : host.proxy().map(proxy -> network.endpoint(host.address(), proxy, ip))
            .orElseGet(() -> network.endpoint(host.address(), ip));
    }

    Host host() {
        return host;
    }

    InetAddress ip() {
        return ip;
    }

    Endpoint endpoint() {
        return endpoint;
    }

    boolean isResolved() {
        return ip != null;
    }

    /** Itself, or what a lookup has since found in its place. */
    Server resolved() {
        return isResolved() ? this : host.servers().get(0);
    }

    /** Whether it comes from an answer, and not from the settings. */
    boolean isLearned() {
        return !host.group().isEmpty();
    }

    long lastHealthy() {
        return lastHealthy;
    }

    void onResponse(Response response) {
        if (!response.isServerError()) {
            lastHealthy = Time.now();
        }
    }

    /** Returns false if a check is running. */
    boolean beginCheck() {
        return !isBeingChecked.getAndSet(true);
    }

    void endCheck() {
        isBeingChecked.set(false);
    }

    void close() {
        if (isResolved()) {
            endpoint.close();
        }
    }

    @Override
    public String toString() {
        String proxy = host.proxy().map(it -> " through the proxy " + it.address()).orElse("");
        return Text.withoutSecrets((isResolved() ? endpoint : host.address()) + proxy);
    }
}
