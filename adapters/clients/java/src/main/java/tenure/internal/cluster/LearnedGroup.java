package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import tenure.internal.base.Time;
import tenure.internal.http.Message;
import tenure.internal.settings.Address;

/**
 * The servers of a group that an answer has named: the other members, or those that own the client's zone.
 *
 * <p>In the client's network their addresses may belong to another cluster, which would grant the same lock again. So
 * a server gets requests, and the API key, only after it has named the same group.
 */
final class LearnedGroup {
    static final long CHECK_TIMEOUT = 5 * SECOND;

    private static final long CALM_INTERVAL = 60 * SECOND;
    private static final long URGENT_INTERVAL = SECOND;

    private final Context context;
    /** The zone's owner is preferred. Members are used only from a failure until a configured server answers. */
    private final boolean isPreferred;
    private volatile List<Host> hosts = List.of();
    /** The first server that has passed its check, unless it has failed since. */
    private volatile Server current;
    private String group = "";
    private boolean hasServed;
    private long lastCheck = -FOREVER;
    /** A check that began before this time is repeated, because requests fail. */
    private long urgentUntil;
    private boolean isClosed;

    LearnedGroup(Context context, boolean isPreferred) {
        this.context = context;
        this.isPreferred = isPreferred;
    }

    Optional<Server> current() {
        return Optional.ofNullable(current);
    }

    /** Also those that have passed no check. */
    List<Server> servers() {
        return hosts.stream().flatMap(host -> host.servers().stream()).toList();
    }

    boolean isEmpty() {
        return hosts.isEmpty();
    }

    boolean contains(Server server) {
        return hosts.contains(server.host());
    }

    /** Replaces the list. */
    synchronized void learn(String namedGroup, List<Address> addresses) {
        if (isClosed) {
            return;
        }
        Map<Address, Host> known = new HashMap<>();
        if (namedGroup.equals(group)) {
            hosts.forEach(host -> known.put(host.address(), host));
        } else {
            group = namedGroup;
            current = null;
            hasServed = false;
            lastCheck = -FOREVER;
        }
        List<Host> next = new ArrayList<>();
        addresses.forEach(address -> next.add(known.computeIfAbsent(address, it -> new Host(it, group, context))));
        if (current != null && !next.contains(current.host())) { // a server that works stays in use
            next.add(current.host());
        }
        hosts.stream().filter(host -> !next.contains(host)).forEach(Host::close);
        hosts = List.copyOf(next);
        if (isPreferred) {
            checkIfDue(CALM_INTERVAL);
        }
    }

    synchronized void onServed(Server server) {
        hasServed |= server == current;
        // The owner may have been starting, so one more check follows.
        urgentUntil = isPreferred ? Math.min(urgentUntil, Time.now()) : 0;
        if (!isPreferred && !server.isLearned()) {
            current = null;
        }
    }

    synchronized void onFailure(Server server) {
        if (server == current) {
            current = null;
        }
        // A group that passes its checks and fails every request must not cost an attempt each time.
        if (contains(server) && !hasServed) {
            checkIfDue(CALM_INTERVAL);
        } else {
            urgentUntil = Time.now() + Timeouts.MAX; // the next attempt may hang so long
            checkIfDue(URGENT_INTERVAL);
        }
    }

    synchronized void close() {
        isClosed = true;
        hosts.forEach(Host::close);
    }

    private void checkIfDue(long interval) {
        long now = Time.now();
        if (now < lastCheck + interval || current != null || hosts.isEmpty() || isClosed) {
            return;
        }
        lastCheck = now;
        for (Host host : hosts) {
            // Not on this thread, which may be the timer's: a check reads the file of the API key.
            CompletableFuture<Void> lookup =
                host.isResolved() ? CompletableFuture.completedFuture(null) : host.refresh();
            lookup.thenRunAsync(() -> host.servers().forEach(this::check), context.threads()::start);
        }
        context.threads().schedule(() -> repeatIfUrgent(now), URGENT_INTERVAL);
    }

    private synchronized void repeatIfUrgent(long began) {
        if (lastCheck == began && began < urgentUntil) {
            checkIfDue(0);
        }
    }

    private void check(Server server) {
        if (!server.isResolved() || !server.beginCheck()) {
            return;
        }
        Message withoutKey = Message.readinessCheck(context.settings().apiKey(), false);
        context.network().send(server.endpoint(), withoutKey, CHECK_TIMEOUT).whenComplete((response, failure) -> {
            server.endCheck();
            boolean isReady = response != null && response.status() == 200;
            if (isReady && response.header("Tenure-Group").equals(server.host().group())) {
                onCheckPassed(server);
            } else {
                server.endpoint().reconnect();
                server.host().refresh();
                context.log().debug(() -> server + " is not a ready server of the expected group");
            }
        });
    }

    private synchronized void onCheckPassed(Server server) {
        if (current == null && (isPreferred || urgentUntil != 0) && contains(server)) {
            current = server;
            context.onServerFound().run();
        }
    }
}
