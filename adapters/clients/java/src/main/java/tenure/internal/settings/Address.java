package tenure.internal.settings;

import java.net.InetAddress;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Where a server's HTTP port may be. Users may name either port, and the HTTP port is one below the native one.
 *
 * @param scheme empty until the other settings have decided it
 * @param host with brackets if it is an IPv6 address
 * @param prefix the path at which a proxy serves the API
 * @param fallbackPort tried second, or 0
 * @param isUnlisted the API key is from a file that does not list this address, so it may be of another cluster
 * @param mayBeIngress it was given as HOST:443, which is either an ingress or a native port
 */
public record Address(
        String scheme, String host, int port, int fallbackPort, String prefix,
        boolean isUnlisted, boolean mayBeIngress) {
    private static final int DEFAULT_PORT = 7600;
    private static final int MAX_PORT = 65_535;
    // java.net.URI refuses the underscores that the names of containers often have.
    private static final Pattern FORM = Pattern.compile("(?i)(?:(?<scheme>https?)://)?"
        + "(?<host>\\[[\\da-f:.]{2,45}]|[\\w.-]{1,254})(?::(?<port>\\d{1,5}))?(?<prefix>/[\\w/.~%+=:@-]*)?");
    private static final Pattern IPV4 = Pattern.compile("(?:(?:25[0-5]|2[0-4]\\d|1?\\d?\\d)(?:\\.(?!$)|$)){4}");

    public Address(String scheme, String host, int port, int fallbackPort, String prefix, boolean isUnlisted) {
        this(scheme, host, port, fallbackPort, prefix, isUnlisted, false);
    }

    /** Reads lists whose addresses are separated by commas or spaces. */
    static List<Address> parseAll(List<String> lists, boolean isNative) {
        List<Address> addresses = lists.stream()
            .flatMap(list -> Stream.of(Text.unquoted(list).split("(?U)[\\s,]+")))
            .filter(text -> !text.isEmpty())
            .map(text -> tryParse(text, isNative).orElseThrow(() -> new IllegalArgumentException(
                "\"" + text + "\" is not the address of a server, such as https://10.0.0.1:7600")))
            .toList();
        if (addresses.isEmpty() && !lists.isEmpty()) {
            throw new IllegalArgumentException("the list of addresses names no server");
        }
        return addresses;
    }

    static Optional<Address> tryParse(String text, boolean isNative) {
        return Optional.of(FORM.matcher(text)).filter(it -> it.matches() && hasValidParts(it))
            .map(parts -> of(parts, isNative));
    }

    private static Address of(Matcher parts, boolean isNative) {
        String scheme = Objects.toString(parts.group("scheme"), "").toLowerCase(Locale.ROOT);
        String host = parts.group("host").toLowerCase(Locale.ROOT);
        String prefix = Objects.toString(parts.group("prefix"), "").replaceAll("/+$", "");
        if (parts.group("port") == null) {
            int usual = Map.of("http", 80, "https", 443).getOrDefault(scheme, DEFAULT_PORT);
            return new Address(scheme, host, usual, 0, prefix, false);
        }
        int port = Integer.parseInt(parts.group("port"));
        return isNative && scheme.isEmpty() && port != 443 // that is a proxy's, and a firewall may drop 442
            ? new Address(scheme, host, port - 1, port, prefix, false)
            : new Address(scheme, host, port, port - 1, prefix, false, isNative && scheme.isEmpty());
    }

    private static boolean hasValidParts(Matcher parts) {
        try {
            new URI("//" + parts.group("host") + Objects.toString(parts.group("prefix"), ""));
        } catch (URISyntaxException malformed) {
            return false;
        }
        int port = parts.group("port") == null ? DEFAULT_PORT : Integer.parseInt(parts.group("port"));
        return port > 0 && port <= MAX_PORT;
    }

    /** Reads a HOST:PORT that the server at this address has named. It is trusted like this one. */
    public Optional<Address> learn(String text) {
        Matcher parts = FORM.matcher(text.strip().toLowerCase(Locale.ROOT));
        if (!parts.matches() || text.contains("/") || parts.group("port") == null || !hasValidParts(parts)) {
            return Optional.empty();
        }
        int named = Integer.parseInt(parts.group("port"));
        Address learned = new Address(scheme, parts.group("host"), named, 0, "", isUnlisted);
        return Optional.of(learned).filter(it -> it.hasTls() || it.isLoopback());
    }

    public boolean hasTls() {
        return scheme.equals("https");
    }

    /** Whether the address may get the API key. With TLS, the handshake decides that. */
    public boolean mayGetKey() {
        return hasTls() || !isUnlisted;
    }

    /** The host, if it is an IP address. */
    public Optional<InetAddress> literal() {
        try {
            boolean isLiteral = host.startsWith("[") || IPV4.matcher(host).matches();
            return isLiteral ? Optional.of(InetAddress.getByName(host)) : Optional.empty();
        } catch (UnknownHostException malformed) {
            return Optional.empty();
        }
    }

    boolean isLoopback() {
        return host.equals("localhost") || literal().filter(InetAddress::isLoopbackAddress).isPresent();
    }

    /** Whether both name the same server, by its host and either port. */
    boolean overlaps(Address other) {
        return host.equals(other.host) && (hasPort(other.port) || hasPort(other.fallbackPort));
    }

    boolean hasPort(int number) {
        return number != 0 && (number == port || number == fallbackPort);
    }

    @Override
    public String toString() {
        return scheme + "://" + host + ":" + port + prefix;
    }
}
