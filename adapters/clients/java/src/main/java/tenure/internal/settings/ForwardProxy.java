package tenure.internal.settings;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigInteger;
import java.net.InetAddress;
import java.net.URLDecoder;
import java.util.Base64;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** A forward proxy, and the addresses that it serves. No message quotes the setting, which may have a password. */
public final class ForwardProxy {
    /** It needs a scheme or a port: a word such as "true" is no host. */
    private static final Pattern FORM = Pattern.compile("(?i)(?:http://|(?=.*:\\d+/?$))"
        + "(?:(?<credentials>[^/]*)@)?(?<address>[^/@]+)/?");
    private static final Pattern EXCEPTION =
        Pattern.compile("(?<host>\\[.*]|[^:/]+|[^/]+)(?:/(?<bits>\\d{1,3}))?(?::(?<port>\\d{1,5}))?");

    private final Address address;
    private final Optional<String> credentials;
    private final Predicate<Address> isExempt;

    private ForwardProxy(String url, String advice, Predicate<Address> isExempt) {
        Matcher parts = FORM.matcher(url);
        address = Optional.of(parts).filter(Matcher::matches)
            .flatMap(it -> Address.tryParse("http://" + it.group("address"), false))
            .orElseThrow(() -> new IllegalArgumentException(
                advice + " http://[USER:PASSWORD@]HOST:PORT, and percent-encode the credentials"));
        credentials = Optional.ofNullable(parts.group("credentials")).map(it -> it.contains(":") ? it : it + ":");
        this.isExempt = isExempt;
    }

    /** Reads the setting. The result is empty for direct connections. */
    static Optional<ForwardProxy> parse(String setting, Map<String, String> environment) {
        String[] exceptions = variable("no_proxy", environment).orElse("").toLowerCase(Locale.ROOT).split("[\\s,]+");
        Predicate<Address> isExempt = to -> to.isLoopback() || Stream.of(exceptions).anyMatch(it -> covers(it, to));
        return switch (setting.toLowerCase(Locale.ROOT)) {
            case "none" -> Optional.empty();
            case "env" -> httpsProxy(environment).map(url -> new ForwardProxy(url, "set HTTPS_PROXY to", isExempt));
            default -> Optional.of(new ForwardProxy(setting, "write env, none or", to -> false));
        };
    }

    static Optional<String> httpsProxy(Map<String, String> environment) {
        return variable("https_proxy", environment);
    }

    public Address address() {
        return address;
    }

    /** The header Proxy-Authorization. ISO 8859-1 keeps each byte as it is. */
    public Optional<String> authorization() {
        return credentials.map(it -> it.replaceAll("%(?!\\p{XDigit}{2})", "%25").replace("+", "%2B"))
            .map(it -> new String(it.getBytes(UTF_8), ISO_8859_1))
            .map(it -> URLDecoder.decode(it, ISO_8859_1).getBytes(ISO_8859_1))
            .map(it -> "Basic " + Base64.getEncoder().encodeToString(it));
    }

    /** Without TLS, the proxy would see the API key. */
    boolean serves(Address target) {
        return target.hasTls() && !isExempt.test(target);
    }

    private static Optional<String> variable(String name, Map<String, String> environment) {
        return Stream.of(name, name.toUpperCase(Locale.ROOT))
            .map(it -> Text.unquoted(environment.getOrDefault(it, ""))).filter(it -> !it.isEmpty()).findFirst();
    }

    /** Whether an entry of NO_PROXY covers an address. */
    private static boolean covers(String entry, Address target) {
        Matcher parts = EXCEPTION.matcher(entry);
        if (!parts.matches() || parts.group("port") != null && !target.hasPort(Integer.parseInt(parts.group("port")))) {
            return false;
        }
        String host = parts.group("host");
        if (host.equals("*") || target.literal().isEmpty()) {
            return host.equals("*") || asDomain(target.host()).endsWith(asDomain(host));
        }
        byte[] ip = target.literal().get().getAddress();
        int hostBits = parts.group("bits") == null ? 0 : 8 * ip.length - Integer.parseInt(parts.group("bits"));
        return Address.tryParse(host.matches("[^\\[]*:.*") ? "[" + host + "]" : host, false)
            .flatMap(Address::literal).map(InetAddress::getAddress)
            .filter(it -> it.length == ip.length)
            .filter(it -> new BigInteger(1, it).xor(new BigInteger(1, ip)).bitLength() <= hostBits)
            .isPresent();
    }

    private static String asDomain(String name) {
        return "." + name.replaceAll("^\\*?\\.|\\.$", "");
    }
}
