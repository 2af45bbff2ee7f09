package tenure.internal.cluster;

import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import tenure.errors.UnavailableException;

/** The last failure of each configured server in one call, and what they mean together. */
final class FailureReport {
    private final Directory directory;
    private final Map<Server, Outcome> failures = new LinkedHashMap<>();

    FailureReport(Directory directory) {
        this.directory = directory;
    }

    /** An attempt that the deadline has cut short says less about its server than the one before it. */
    void add(Server server, Outcome failure, boolean isCutShort) {
        failures.merge(server, failure, (earlier, later) -> isCutShort ? earlier : later);
    }

    void clear() {
        failures.clear();
    }

    boolean isEmpty() {
        return failures.isEmpty();
    }

    boolean hasTimedOut(Server server) {
        return failures.get(server) == Outcome.TIMEOUT;
    }

    /** Fails the call if no further round would change its outcome. */
    void throwIfLasting(Request request) {
        if (!failures.keySet().containsAll(directory.configured())) {
            return;
        }
        for (Outcome failure : failures.values()) {
            if (failure.kind() == Outcome.Kind.UNKNOWN_KEY) {
                throw failure.refusal();
            }
        }
        // If the settings have worked, an untrusted server has probably got a former address of the cluster.
        Set<Outcome.Kind> lasting = directory.lastServed() != 0
            ? EnumSet.of(Outcome.Kind.REFUSED_BY_PROXY)
            : EnumSet.of(Outcome.Kind.REFUSED_BY_PROXY, Outcome.Kind.UNTRUSTED);
        if (lasting.containsAll(kinds()) && !request.is(Request.Kind.RENEWAL)) {
            throw unavailable();
        }
    }

    UnavailableException unavailable() {
        StringJoiner message = new StringJoiner("; ");
        if (kinds().equals(Set.of(Outcome.Kind.UNREACHABLE))) {
            message.add(directory.hosts().stream().anyMatch(host -> host.proxy().isPresent())
                ? "no server is reachable (check the option proxy or TENURE_PROXY)"
                : "no server listens (set endpoints or TENURE_ENDPOINTS, or run `tenure serve --dev`)");
        } else if (kinds().equals(Set.of(Outcome.Kind.UNTRUSTED))) {
            message.add("no server has a trusted certificate (check the API key, and the option ca or TENURE_CA)");
        } else {
            message.add("no server has served the request in time");
        }
        failures.forEach((server, failure) -> message.add(server + ": " + failure.description()));
        if (directory.mayNeedProxy() && failures.values().stream().allMatch(failure -> failure.answer() == null)) {
            message.add("HTTPS_PROXY is set but ignored: to use it, set TENURE_PROXY=env");
        }
        return new UnavailableException(message.toString());
    }

    /** Leaves out the unreachable addresses of a name, such as ::1, if another one was reached. */
    private Set<Outcome.Kind> kinds() {
        Set<Outcome.Kind> all = EnumSet.noneOf(Outcome.Kind.class);
        for (Host host : directory.hosts()) {
            Set<Outcome.Kind> ofHost = EnumSet.noneOf(Outcome.Kind.class);
            host.servers().forEach(server -> ofHost.add(failures.getOrDefault(server, Outcome.TIMEOUT).kind()));
            if (ofHost.size() > 1) {
                ofHost.remove(Outcome.Kind.UNREACHABLE);
            }
            all.addAll(ofHost);
        }
        return all;
    }
}
