package tenure.internal.settings;

import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The program's options, the environment or a file. An empty setting is absent. */
final class Source {
    private static final List<String> FILE_KEYS = List.of("endpoints", "urls", "api_key", "zone", "discovery", "proxy");

    private final Map<String, ?> values;
    private final UnaryOperator<String> describeKey;
    private final Path file;

    private Source(Map<String, ?> values, UnaryOperator<String> describeKey, Path file) {
        this.values = values;
        this.describeKey = describeKey;
        this.file = file;
    }

    static Source ofOptions(Map<String, ?> options) {
        return new Source(options, key -> "the option " + key, null);
    }

    static Source ofEnvironment(Map<String, String> environment) {
        UnaryOperator<String> variable = key -> "TENURE_" + key.toUpperCase(Locale.ROOT);
        Map<String, String> values = Stream.concat(FILE_KEYS.stream(), Stream.of("ca", "client_file"))
            .collect(Collectors.toMap(key -> key,
                key -> environment.getOrDefault(variable.apply(key), "").replace(Isolation.BLOCKED, "")));
        return new Source(values, variable, null);
    }

    /** Checks the whole file, whichever of its settings apply. */
    static Source ofFile(Path file, Consumer<String> warn) {
        String text = Text.read(file);
        Map<String, Object> values = explain(file.toString(), () -> Toml.parse(text));
        for (String key : values.keySet()) {
            if (key.contains(".") && Stream.of(key.split("\\.")).anyMatch(FILE_KEYS::contains)) {
                throw new IllegalArgumentException(
                    file + ": " + key + " is in a table: write it above all tables, like zone = \"prod\"");
            }
            if (!FILE_KEYS.contains(key)) {
                warn.accept(file + ": the key " + key + " is ignored: there are " + String.join(", ", FILE_KEYS));
            }
        }
        values.keySet().retainAll(FILE_KEYS);
        Source source = new Source(values, key -> file + ": " + key, file);
        List.of("urls", "endpoints").forEach(source::addresses);
        List.of("api_key", "zone", "proxy").forEach(source::text);
        source.discovery();
        if (values.containsKey("zone") && source.text("zone").isEmpty()) {
            warn.accept(file + ": the empty zone is ignored: name a zone, or remove the line");
        }
        return source;
    }

    Optional<Path> file() {
        return Optional.ofNullable(file);
    }

    Optional<String> text(String key) {
        if (values.containsKey(key) && !(values.get(key) instanceof String)) {
            throw new IllegalArgumentException(describeKey.apply(key) + ": write a string in quotes");
        }
        return Optional.ofNullable((String) values.get(key)).map(Text::unquoted).filter(it -> !it.isEmpty());
    }

    /** The key, or "@FILE". In a file, a relative path begins at its folder. */
    Optional<String> apiKey() {
        return text("api_key")
            .map(it -> file != null && it.startsWith("@") ? "@" + file.resolveSibling(Text.path(it.substring(1))) : it);
    }

    Supplier<ApiKey> openApiKey() {
        return explain(describeKey.apply("api_key"), () -> ApiKey.open(apiKey().orElseThrow()));
    }

    Optional<ForwardProxy> proxy(Map<String, String> environment) {
        return explain(describeKey.apply("proxy"), () -> ForwardProxy.parse(text("proxy").orElseThrow(), environment));
    }

    Optional<Boolean> discovery() {
        return switch (Text.unquoted(Objects.toString(values.get("discovery"), "")).toLowerCase(Locale.ROOT)) {
            case "" -> Optional.empty();
            case "true", "yes", "on", "1" -> Optional.of(true);
            case "false", "no", "off", "0" -> Optional.of(false);
            default -> throw new IllegalArgumentException(describeKey.apply("discovery") + ": write true or false");
        };
    }

    List<Address> addresses() {
        List<Address> urls = addresses("urls");
        return urls.isEmpty() ? addresses("endpoints") : urls;
    }

    private List<Address> addresses(String key) {
        Object value = values.get(key);
        List<String> lists = value instanceof List<?> list && list.stream().allMatch(String.class::isInstance)
            ? list.stream().map(Object::toString).toList()
            : text(key).stream().toList();
        return explain(describeKey.apply(key), () -> Address.parseAll(lists, key.equals("endpoints")));
    }

    boolean lists(Address address) {
        return Stream.concat(addresses("urls").stream(), addresses("endpoints").stream()).anyMatch(address::overlaps);
    }

    boolean omitsLoopback(Address address) {
        return address.isLoopback() && !lists(address);
    }

    private static <T> T explain(String origin, Supplier<T> read) {
        try {
            return read.get();
        } catch (IllegalArgumentException cause) {
            throw new IllegalArgumentException(origin + ": " + cause.getMessage());
        }
    }
}
