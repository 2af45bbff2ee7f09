package tenure.internal.settings;

import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import tenure.errors.TenureException;

/** Confines the clients of a JVM to test servers. */
public final class Isolation {
    /** A parent puts this before TENURE_CLIENT_FILE, to stop clients that know no isolation. */
    static final String BLOCKED = "/blocked-in-isolated-tests/";

    private static final String INHERITED = System.getenv().getOrDefault("TENURE_TEST_SERVERS", "");
    private static final Set<String> TEST_SERVERS = new CopyOnWriteArraySet<>(List.of(INHERITED.split(" ")));
    private static volatile boolean isIsolated = !INHERITED.isBlank();

    private Isolation() { }

    public static void begin() {
        isIsolated = true;
    }

    public static void addServer(String url) {
        TEST_SERVERS.add(url);
    }

    public static void removeServer(String url) {
        TEST_SERVERS.remove(url);
    }

    public static void check(Settings settings) {
        if (isIsolated && !settings.ignoresIsolation() && !areTestServers(settings.addresses())) {
            throw new TenureException("forbidden", "a test's client is configured for "
                + settings.addresses().get(0).host()
                + ", not for a test server: use TestServer.client() or url(), or ClientBuilder.ignoreIsolation()");
        }
    }

    static boolean areTestServers(List<Address> addresses) {
        return isIsolated && !addresses.isEmpty()
            && addresses.stream().allMatch(it -> TEST_SERVERS.contains("http://" + it.host() + ":" + it.port()));
    }
}
