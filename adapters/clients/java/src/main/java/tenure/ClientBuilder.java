package tenure;

import static tenure.internal.base.Time.SECOND;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.cluster.Cleanups;
import tenure.internal.cluster.Transport;
import tenure.internal.settings.Settings;
import tenure.internal.settings.Text;

/**
 * Configures a {@link Client}. What it leaves out comes from the environment, else from {@code tenure login}, else
 * from {@code /etc/tenure/client.toml}. Without any address, the client uses loopback.
 */
public final class ClientBuilder {
    private final Map<String, Object> settings = new HashMap<>();
    private Optional<Map<String, String>> environment = Optional.of(System.getenv());
    private String holder = "";
    private long patience = 30 * SECOND;
    private long closeGrace;
    private boolean hasShutdownHook = true;

    ClientBuilder() { }

    /** Sets the servers: URLs, bare hosts, or HOST:PORT with either port. Default: {@code TENURE_ENDPOINTS}. */
    public ClientBuilder endpoints(String... addresses) {
        return set("endpoints", List.of(addresses));
    }

    /** Sets the servers' HTTP addresses, which go before the endpoints. Default: {@code TENURE_URLS}. */
    public ClientBuilder urls(String... addresses) {
        return set("urls", List.of(addresses));
    }

    /** Sets an API key, or "@FILE", which can be replaced while the client runs. Default: {@code TENURE_API_KEY}. */
    public ClientBuilder apiKey(String key) {
        return set("api_key", key);
    }

    /**
     * Sets the only authorities to trust, as a file or PEM text. Default: {@code TENURE_CA}, else those of the JVM and
     * the one that the API key names.
     */
    public ClientBuilder ca(String fileOrPem) {
        return set("ca", fileOrPem);
    }

    /** Sets the zone of all locks, limits and queues. Default: {@code TENURE_ZONE}, else {@code default}. */
    public ClientBuilder zone(String zone) {
        return set("zone", zone);
    }

    /** Sets whether the client may use servers that others name. Default: {@code TENURE_DISCOVERY}, else true. */
    public ClientBuilder discovery(boolean isOn) {
        return set("discovery", isOn);
    }

    /**
     * Sets a forward proxy for connections with TLS: a URL such as {@code http://USER:PASSWORD@HOST:PORT}, "env" for
     * {@code HTTPS_PROXY} and {@code NO_PROXY}, or "none". Default: {@code TENURE_PROXY}, else none. The JVM's
     * properties for proxies do not apply.
     */
    public ClientBuilder proxy(String proxy) {
        return set("proxy", proxy);
    }

    /** Keeps the client from reading the variables and both files. */
    public ClientBuilder ignoreEnvironment() {
        environment = Optional.empty();
        return this;
    }

    /** Lets the client use its cluster in a JVM that {@code @TenureTest} has isolated. */
    public ClientBuilder ignoreIsolation() {
        return set("ignore_isolation", true);
    }

    /** Sets the name that others see as the holder of locks. Default: the host and the process ID. */
    public ClientBuilder holder(String name) {
        holder = Objects.requireNonNull(name);
        return this;
    }

    /** Sets how long a request tries to reach a server. Default: 30 s. */
    public ClientBuilder patience(Duration duration) {
        if (Time.nanos(duration) == 0) {
            throw new IllegalArgumentException("the patience must be positive");
        }
        patience = Time.nanos(duration);
        return this;
    }

    /** Sets how long {@link Client#close} and the hook let the work under renewed locks go on. Default: zero. */
    public ClientBuilder closeGrace(Duration duration) {
        closeGrace = Time.nanos(duration);
        return this;
    }

    /**
     * Sets whether the JVM's shutdown withdraws waiting claims, and waits for the grace and for releases that are under
     * way. It releases no lock. Default: true. Turn it off if a container closes the client.
     */
    public ClientBuilder shutdownHook(boolean isOn) {
        hasShutdownHook = isOn;
        return this;
    }

    /**
     * Returns a client. It connects when it is first used.
     *
     * @throws IllegalArgumentException if a setting or one of its files is wrong
     */
    public Client build() {
        Settings merged = Settings.load(settings, environment);
        Threads threads = new Threads();
        Log log = new Log(threads);
        merged.warnings().forEach(log::warn);
        Transport transport = new Transport(merged, patience, threads, log);
        Leases leases = new Leases(transport, threads, log);
        Services services = new Services(transport, new Cleanups(transport), leases, threads, log);
        String name = holder.isBlank() ? "%.100s:%s".formatted(hostName(), ProcessHandle.current().pid()) : holder;
        return new Client(services, name, new Shutdown(services, closeGrace, hasShutdownHook));
    }

    private ClientBuilder set(String key, Object value) {
        settings.put(key, Objects.requireNonNull(value, key));
        return this;
    }

    private static String hostName() {
        Path onLinux = Path.of("/proc/sys/kernel/hostname"); // getLocalHost may wait for a name server
        try {
            return Files.isReadable(onLinux) ? Text.read(onLinux).strip() : InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException unknown) {
            return "";
        }
    }
}
