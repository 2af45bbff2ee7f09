package tenure.internal.cluster;

import static tenure.internal.base.Time.SECOND;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import tenure.internal.base.Time;
import tenure.internal.settings.Address;
import tenure.internal.settings.ForwardProxy;
import tenure.internal.settings.Text;

/** An address, with a server for each IP address of its name. It keeps these until a lookup finds others. */
final class Host {
    private static final long LOOKUP_INTERVAL = SECOND;

    private final Address address;
    private final Optional<ForwardProxy> proxy;
    /** The address to look up: its own, or that of its proxy. */
    private final Address dialed;
    private final String group;
    private final Context context;
    private final boolean isLiteral;
    private volatile List<Server> servers;
    private CompletableFuture<Void> lookup = CompletableFuture.completedFuture(null);
    private long nextLookup;
    private int lookups;
    private boolean isClosed;

    /** The group is the one that a learned host must be in, and empty for a configured one. */
    Host(Address address, String group, Context context) {
        this.address = address;
        this.group = group;
        this.context = context;
        proxy = context.settings().proxyFor(address);
        dialed = proxy.map(ForwardProxy::address).orElse(address);
        isLiteral = dialed.literal().isPresent();
        servers = List.of(new Server(this, dialed.literal().orElse(null), context.network()));
    }

    Address address() {
        return address;
    }

    Optional<ForwardProxy> proxy() {
        return proxy;
    }

    String group() {
        return group;
    }

    List<Server> servers() {
        return servers;
    }

    boolean isResolved() {
        return servers.get(0).isResolved();
    }

    /** Looks the name up in the background, unless a lookup is running or recent. */
    synchronized CompletableFuture<Void> refresh() {
        if (!isLiteral && !isClosed && lookup.isDone() && Time.now() >= nextLookup) {
            nextLookup = Time.now() + LOOKUP_INTERVAL;
            String name = spelling(lookups++);
            lookup = CompletableFuture.runAsync(() -> lookUp(name), context.threads()::start);
        }
        return lookup;
    }

    synchronized void close() {
        isClosed = true;
        servers.forEach(Server::close);
    }

    /**
     * The JVM keeps a result for 30 s, which is longer than a lease can wait. Its cache tells upper from lower case,
     * and DNS does not (RFC 4343), so the bits of a counter choose the case of the first letters.
     */
    private String spelling(int number) {
        StringBuilder name = new StringBuilder();
        int bits = number % 64;
        for (char letter : dialed.host().toCharArray()) {
            name.append(bits % 2 == 1 ? Character.toUpperCase(letter) : letter);
            bits /= Character.isLetter(letter) ? 2 : 1;
        }
        return name.toString();
    }

    private void lookUp(String name) {
        try {
            if (update(List.of(InetAddress.getAllByName(name))) && group.isEmpty()) {
                context.onServerFound().run();
            }
        } catch (UnknownHostException failure) {
            context.log().debug(() -> "a lookup failed: " + Text.withoutSecrets(failure.toString()));
        }
    }

    /** Known servers keep their order, also if the name server rotates its result. Returns whether one is new. */
    private synchronized boolean update(List<InetAddress> found) {
        Set<InetAddress> added = new LinkedHashSet<>(found);
        List<Server> next = new ArrayList<>();
        for (Server server : servers) {
            if (added.remove(server.ip())) {
                next.add(server);
            } else {
                server.close();
            }
        }
        added.forEach(ip -> next.add(new Server(this, ip, context.network())));
        servers = List.copyOf(next);
        if (isClosed) {
            close();
        }
        return !added.isEmpty();
    }
}
