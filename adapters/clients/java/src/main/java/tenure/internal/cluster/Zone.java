package tenure.internal.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;

/** The zone of a client's requests. */
final class Zone {
    private static final String DEFAULT_ROOT = "/v1";

    private final Context context;
    private volatile String root;

    Zone(Context context) {
        this.context = context;
        root = DEFAULT_ROOT + context.settings().zone()
            .map(name -> "/zones/" + URLEncoder.encode(name, UTF_8).replace("+", "%20"))
            .orElse("");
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
