package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.cluster.Target;

/** The paths of the HTTP API, below a zone. */
final class Routes {
    static final Target LOCKS = Target.withoutName("/locks");
    static final Target BOOKINGS = Target.withoutName("/bookings");
    static final Target WITHDRAWAL = Target.withoutName("/claims:withdraw");

    /** Far above the servers' limit, whose refusal states it. A longer one would only break the connection. */
    private static final int MAX_NAME_LENGTH = 16_384;

    private Routes() { }

    static Target lock(String name, String verb) {
        return named("/locks/", lockName(name), verb, name);
    }

    static Target queue(String name, String rest) {
        return named("/queues/", name, rest, "");
    }

    static Target limit(String name) {
        String escaped = escape(name);
        String route = escaped.contains("%2F") ? "/limits/-/overrides/-" : "/limits/-";
        return new Target(route + "?name=" + escaped.replaceFirst("%2F", "&name="),
            "/limits/" + escaped.replaceFirst("%2F", "/overrides/"), "");
    }

    static Target events(String lock, long since, long wait) {
        return Target.withoutName(
            "/events?lock=" + escape(lockName(lock)) + "&since=" + since + "&wait=" + Time.format(wait));
    }

    /** Older servers take the names "." and ".." only in quotes. */
    static String lockName(String name) {
        return name.equals(".") || name.equals("..") ? Names.quote(name) : name;
    }

    private static Target named(String start, String name, String rest, String lock) {
        return new Target(start + "-" + rest + "?name=" + escape(name), start + escape(name) + rest, lock);
    }

    private static String escape(String name) {
        if (name.isEmpty() || Json.utf8(name).length > MAX_NAME_LENGTH) {
            throw new IllegalArgumentException(name.isEmpty() ? "a name must not be empty" : "the name is too long");
        }
        return URLEncoder.encode(name, UTF_8).replace("+", "%20");
    }
}
