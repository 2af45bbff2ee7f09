package tenure.internal.cluster;

import java.util.concurrent.atomic.AtomicInteger;
import tenure.errors.TenureException;
import tenure.internal.settings.Settings;

/** Keeps tests away from the cluster that variables or files name. */
public final class Isolation {
    private static final AtomicInteger TEST_SERVERS = new AtomicInteger();

    private Isolation() { }

    public static void begin() {
        TEST_SERVERS.incrementAndGet();
    }

    public static void end() {
        TEST_SERVERS.decrementAndGet();
    }

    static void check(Settings settings) {
        if (TEST_SERVERS.get() > 0 && !settings.hasAddressOption()) {
            throw new TenureException("forbidden", "a test's client is configured for "
                + settings.addresses().get(0).host()
                + ", not for a test server: use TestServer.client(), or pass an address to the builder");
        }
    }
}
