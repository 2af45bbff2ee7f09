package tenure.internal.settings;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;

/** Takes each setting from the first source that has it. */
public final class Settings {
    private static final List<String> DEV_SERVERS = List.of("127.0.0.1:7600", "127.0.0.1:7610", "127.0.0.1:7620");
    private static final Path MACHINE_FILE = Path.of("/etc/tenure/client.toml");

    private final List<String> warnings = new ArrayList<>();
    private List<Address> addresses = List.of();
    private boolean hasDefaultAddresses;
    private Source keySource;
    private Supplier<ApiKey> apiKey = () -> ApiKey.NONE;
    private Optional<String> ca = Optional.empty();
    private Optional<String> zone = Optional.empty();
    private Optional<Boolean> discovery = Optional.empty();

    private Settings() { }

    /** The options have the keys of a file, and "ca". Without an environment, no file is read either. */
    public static Settings load(Map<String, ?> options, Optional<Map<String, String>> environment) {
        try {
            Settings settings = new Settings();
            settings.add(Source.ofOptions(options));
            environment.ifPresent(settings::addEnvironmentAndFiles);
            settings.completeAddresses();
            return settings;
        } catch (IllegalArgumentException cause) {
            throw new IllegalArgumentException(Text.withoutSecrets(cause.getMessage()));
        }
    }

    public List<Address> addresses() {
        return addresses;
    }

    public boolean hasDefaultAddresses() {
        return hasDefaultAddresses;
    }

    public ApiKey apiKey() {
        return apiKey.get();
    }

    public Optional<String> ca() {
        return ca;
    }

    public Optional<String> zone() {
        return zone;
    }

    public boolean hasDiscovery() {
        return discovery.orElse(true);
    }

    public List<String> warnings() {
        return warnings.stream().map(Text::withoutSecrets).toList();
    }

    private void addEnvironmentAndFiles(Map<String, String> environment) {
        Source variables = Source.ofEnvironment(environment);
        add(variables);
        Path folder = Path.of(environment.getOrDefault("XDG_CONFIG_HOME", ""));
        Path login = (folder.isAbsolute() ? folder : Text.path("~/.config")).resolve("tenure/client.toml");
        if (login.isAbsolute() && Files.isReadable(login)) { // HOME may be that of another account
            addFile(login);
        }
        variables.text("client_file").map(Text::path)
            .or(() -> Optional.of(MACHINE_FILE).filter(Files::exists))
            .ifPresent(this::addFile);
    }

    /** Skips a file about another cluster, so that a test's server gets neither its key nor its zone. */
    private void addFile(Path path) {
        Source file = Source.ofFile(path, warnings::add);
        if (addresses.stream().anyMatch(address -> address.isLoopback() && !file.lists(address))) {
            return;
        }
        // While the token key is rotated, the keys of one cluster name two authorities.
        if (addresses.stream().anyMatch(file::lists) || !hasAnotherAuthority(file)) {
            add(file);
        } else if (zone.isEmpty() && file.text("zone").isPresent()) {
            warnings.add(path + " is skipped, because its API key is of another cluster: its zone does not apply."
                + " Set TENURE_ZONE to choose the zone");
        }
    }

    private boolean hasAnotherAuthority(Source file) {
        String own = apiKey().authority();
        return !own.isEmpty() && file.apiKey().flatMap(ApiKey::tryRead).map(ApiKey::authority)
            .filter(other -> !other.isEmpty() && !other.equals(own))
            .isPresent();
    }

    private void add(Source source) {
        if (addresses.isEmpty()) {
            addresses = source.addresses();
        }
        if (keySource == null && source.apiKey().isPresent()) {
            keySource = source;
            apiKey = source.openApiKey();
        }
        ca = ca.or(() -> source.text("ca"));
        zone = zone.or(() -> source.text("zone"));
        discovery = discovery.or(source::discovery);
    }

    private void completeAddresses() {
        hasDefaultAddresses = addresses.isEmpty();
        List<Address> given = hasDefaultAddresses ? Address.parseAll(DEV_SERVERS, false) : addresses;
        addresses = given.stream().map(this::complete).toList();
    }

    private Address complete(Address given) {
        String scheme = given.scheme();
        if (ca.isPresent() && scheme.equals("http")) {
            throw new IllegalArgumentException(given + " has no TLS, but a CA is given: write https://");
        }
        if (scheme.isEmpty()) {
            scheme = ca.isPresent() || apiKey().wasIssuedWithTls() || !given.isLoopback() ? "https" : "http";
        }
        boolean isUnlisted = keySource != null && keySource.file().isPresent() && !keySource.lists(given);
        return new Address(scheme, given.host(), given.port(), given.fallbackPort(), given.prefix(), isUnlisted);
    }
}
