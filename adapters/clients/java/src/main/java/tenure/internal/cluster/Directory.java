package tenure.internal.cluster;

import static tenure.internal.base.Time.SECOND;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.http.Response;
import tenure.internal.settings.Address;

/** The servers that a client knows, and which of them comes first. */
final class Directory {
    private static final int MAX_ADDRESSES = 64;
    private static final long MAX_LIST_AGE = 60 * SECOND;
    private static final Pattern HEADER_VALUE = Pattern.compile("[!-~]{1,256}");

    private final Context context;
    private final List<Host> hosts;
    private final LearnedGroup owner;
    private final LearnedGroup members;
    private final Preference preference;
    private final AtomicLong membersCurrentUntil = new AtomicLong();
    /** No cluster is configured, and no server has answered. */
    private final AtomicBoolean needsDevServer;
    private volatile String membersVersion = "0";
    private volatile long lastServed;
    private volatile boolean isDev;

    Directory(Context context) {
        this.context = context;
        hosts = context.settings().addresses().stream().map(address -> new Host(address, "", context)).toList();
        owner = new LearnedGroup(context, true);
        members = new LearnedGroup(context, false);
        needsDevServer = new AtomicBoolean(context.settings().hasDefaultAddresses());
        preference = new Preference(hosts.get(0).servers().get(0));
    }

    List<Host> hosts() {
        return hosts;
    }

    /** The servers of all configured hosts, the preferred one first. */
    List<Server> configured() {
        Server first = preference.server();
        List<Server> all = new ArrayList<>();
        int start = 0;
        for (Host host : hosts) {
            List<Server> servers = host.servers();
            if (host == first.host()) { // a lookup may have replaced the server itself
                start = all.size() + Math.max(0, servers.indexOf(first));
            }
            all.addAll(servers);
        }
        Collections.rotate(all, -start);
        return all;
    }

    /** A raw request may concern another zone, so it never goes to the owner of the client's. */
    Optional<Server> learned(Request request) {
        return request.isAbsolute() ? members.current() : owner.current().or(members::current);
    }

    /** All known servers, beginning with the one that gets this request first. */
    List<Server> all(Request request) {
        return Stream.of(learned(request).stream().toList(), configured(), owner.servers(), members.servers())
            .flatMap(List::stream).distinct().toList();
    }

    boolean hasSeveralServers() {
        return hosts.size() > 1 || hosts.get(0).servers().size() > 1 || !owner.isEmpty() || !members.isEmpty();
    }

    boolean mayNeedProxy() {
        return context.settings().ignoresHttpsProxy();
    }

    /** When a server last told the outcome of a request, or 0. */
    long lastServed() {
        return lastServed;
    }

    /** Whether the last list of members was that of a server with --dev. */
    boolean isDev() {
        return isDev;
    }

    /** The header Tenure-Members for a server, unless that is of another group. */
    Optional<String> membersVersionFor(Server server) {
        return !server.isLearned() || members.contains(server) ? Optional.of(membersVersion) : Optional.empty();
    }

    void onServed(Server server) {
        lastServed = Time.now();
        owner.onServed(server);
        members.onServed(server);
        if (!server.isLearned() && preference.onServed(server, lastServed)) {
            context.threads().start(() -> new Measurement(context).run(this, preference));
        }
    }

    /** Lets later requests begin at another server, and looks for further ones. */
    void onFailure(Server server) {
        server.host().refresh();
        owner.onFailure(server);
        members.onFailure(server);
        List<Server> all = configured();
        if (all.get(0) == server) {
            preference.failOverTo(all.get(1 % all.size()), Time.now());
        }
    }

    void learnOwner(Server from, Response response) {
        String addresses = response.header("Tenure-Owner");
        if (!addresses.isEmpty()) {
            learn(owner, response.header("Tenure-Group"), parse(from, List.of(addresses.split(","))));
        }
    }

    void learnMembers(Server from, Response response) {
        response.headers().firstValue("Tenure-Members").flatMap(Json::parse)
            .filter(list -> HEADER_VALUE.matcher(list.text("version")).matches())
            .ifPresent(list -> {
                isDev = list.isTrue("dev");
                membersVersion = list.text("version");
                learn(members, list.text("group"), parse(from, list.texts("addresses")).filter(this::isNotConfigured));
            });
    }

    /** Takes note of an answer that would have had a newer list. */
    void onMembersConfirmed() {
        membersCurrentUntil.set(Time.now() + MAX_LIST_AGE);
        if (needsDevServer.getAndSet(false) && !isDev) {
            context.log().warn("no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may"
                + " exclude no other machine: set TENURE_ENDPOINTS, or `endpoints` in /etc/tenure/client.toml");
        }
    }

    /** True for one caller, when no answer has told of the members for a minute. */
    boolean shouldAskForMembers() {
        long until = membersCurrentUntil.get();
        return context.settings().hasDiscovery() && Time.now() >= until
            && membersCurrentUntil.compareAndSet(until, Time.now() + MAX_LIST_AGE);
    }

    void close() {
        hosts.forEach(Host::close);
        owner.close();
        members.close();
    }

    private void learn(LearnedGroup list, String group, Stream<Address> addresses) {
        if (context.settings().hasDiscovery() && HEADER_VALUE.matcher(group).matches()) {
            list.learn(group, addresses.toList());
        }
    }

    private static Stream<Address> parse(Server from, List<String> addresses) {
        return addresses.stream().limit(MAX_ADDRESSES).flatMap(text -> from.host().address().learn(text).stream());
    }

    private boolean isNotConfigured(Address address) {
        return hosts.stream().noneMatch(host -> host.address().toString().equals(address.toString()));
    }
}
