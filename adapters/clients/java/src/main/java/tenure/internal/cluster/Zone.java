package tenure.internal.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import java.net.URLEncoder;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The zone of a client's requests. */
public final class Zone {
    private static final String DEFAULT_ROOT = "/v1";
    private static final Pattern ROUTE =
        Pattern.compile("(?:/v1/)?(locks|tickets|bookings|claims|events|history|sessions|limits|queues)\\b");

    private final Context context;
    private volatile String root;

    Zone(Context context) {
        this.context = context;
        root = DEFAULT_ROOT + context.settings().zone()
            .map(name -> "/zones/" + URLEncoder.encode(name, UTF_8).replace("+", "%20"))
            .orElse("");
    }

    /** Refuses a malformed path, and warns of one that misses the zone. */
    public void checkRawPath(String path) {
        Matcher route = ROUTE.matcher(path);
        boolean isAbsolute = path.startsWith("/");
        if (!isAbsolute && !route.lookingAt() || URI.create(isAbsolute ? path : "/" + path).getRawFragment() != null) {
            throw new IllegalArgumentException("the path must be escaped, and either be in the zone, like locks/a%20b,"
                + " or begin with a slash, like /v1/cluster");
        }
        String name = root.equals(DEFAULT_ROOT) ? "default" : context.settings().zone().orElseThrow();
        if (isAbsolute && route.lookingAt() && !name.equals("default")) {
            context.log().warnOnce(("/v1/%1$s is in the zone default, not in the client's zone %2$s:"
                + " begin the path with %1$s, or with /v1/zones/default/%1$s").formatted(route.group(1), name));
        }
    }

    /** How the paths of the zone begin. */
    String root() {
        return root;
    }

    /** A file's zone is not meant for a server with --dev at an address that the file does not list. */
    void onUnknownAtDevServer() {
        context.settings().devServerWarning().ifPresent(warning -> {
            root = DEFAULT_ROOT;
            context.log().warnOnce(warning);
        });
    }
}
