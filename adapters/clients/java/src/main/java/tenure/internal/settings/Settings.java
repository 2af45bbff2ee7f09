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
    private Source zoneSource;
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
        return Optional.ofNullable(zoneSource).flatMap(source -> source.text("zone"));
    }

    /** Present if the client is to use the zone "default" at a server with --dev that lacks its own. */
    public Optional<String> devServerWarning() {
        return Optional.ofNullable(zoneSource)
            .filter(source -> addresses.stream().allMatch(source::omitsLoopback))
            .flatMap(Source::file)
            .map(file -> "the server runs with --dev and lacks the zone " + zone().orElseThrow() + " of " + file
                + ", so this client uses the zone default. Set TENURE_ZONE to choose the zone");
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
        Path configured = Path.of(environment.getOrDefault("XDG_CONFIG_HOME", ""));
        Path home = configured.isAbsolute() ? configured : Text.path("~/");
        Path login = home.resolve(configured.isAbsolute() ? "tenure/client.toml" : ".config/tenure/client.toml");
        if (login.isAbsolute() && !Text.isAbsent(login)) {
            if (Files.isExecutable(home)) {
                addFile(login);
            } else if (!hasAddressesAndZone()) { // HOME may be that of another account
                warnings.add(login + " is skipped, with any zone in it, because this user may not enter " + home
                    + ". Set HOME or XDG_CONFIG_HOME to a folder of this user");
            }
        }
        variables.text("client_file").map(Text::path)
            .or(() -> Optional.of(MACHINE_FILE).filter(file -> !Text.isAbsent(file)))
            .ifPresent(this::addFile);
    }

    private boolean hasAddressesAndZone() {
        return !addresses.isEmpty() && zoneSource != null;
    }

    private void addFile(Path path) {
        if (hasAddressesAndZone() && !Text.isAbsent(path) && (!Files.isReadable(path) || Files.isDirectory(path))) {
            return;
        }
        Source file = Source.ofFile(path, warnings::add);
        // While the token key is rotated, the keys of one cluster name two authorities.
        if (addresses.stream().noneMatch(file::lists) && hasAnotherAuthority(file)) {
            file.text("zone").filter(zone -> zoneSource == null).ifPresent(zone -> warnings.add(
                path + " is skipped, because its API key is of another cluster: its zone " + zone
                    + " does not apply. Set TENURE_ZONE to choose the zone"));
        } else if (addresses.stream().anyMatch(file::omitsLoopback)) { // a test's own server must not get the key
            addZone(file);
        } else {
            add(file);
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
        discovery = discovery.or(source::discovery);
        addZone(source);
    }

    private void addZone(Source source) {
        if (zoneSource == null && source.text("zone").isPresent()) {
            zoneSource = source;
        }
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
