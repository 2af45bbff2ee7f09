package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.util.Optional;
import tenure.internal.base.Json;
import tenure.internal.base.Time;

/** The paths of one zone in the HTTP API. */
final class Routes {
    /** Far above the servers' limit, whose refusal states it. A longer one would only break the connection. */
    private static final int MAX_NAME_LENGTH = 16_384;

    private final String root;

    Routes(Optional<String> zone) {
        root = "/v1" + zone.map(name -> "/zones/" + escape(name)).orElse("");
    }

    String locks() {
        return root + "/locks";
    }

    String lock(String name) {
        return locks() + "/" + escape(lockName(name));
    }

    String withdrawal() {
        return root + "/claims:withdraw";
    }

    String queue(String name) {
        return root + "/queues/" + escape(name);
    }

    String limit(String name) {
        return root + "/limits/" + escape(name).replaceFirst("%2F", "/overrides/");
    }

    String events(String lock, long since, long wait) {
        return root + "/events?lock=" + escape(lockName(lock)) + "&since=" + since + "&wait=" + Time.format(wait);
    }

    /** Proxies would remove the paths "." and "..". */
    static String lockName(String name) {
        return name.equals(".") || name.equals("..") ? Names.quote(name) : name;
    }

    private static String escape(String name) {
        if (name.isEmpty() || Json.utf8(name).length > MAX_NAME_LENGTH) {
            throw new IllegalArgumentException(name.isEmpty() ? "a name must not be empty" : "the name is too long");
        }
        return URLEncoder.encode(name, UTF_8).replace("+", "%20");
    }
}
