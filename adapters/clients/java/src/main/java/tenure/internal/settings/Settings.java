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
    private boolean ignoresIsolation;
    private Source keySource;
    private Supplier<ApiKey> apiKey = () -> ApiKey.NONE;
    private Optional<String> ca = Optional.empty();
    private Source zoneSource;
    private final List<Source> files = new ArrayList<>();
    private Optional<Boolean> discovery = Optional.empty();
    private Optional<Source> proxySource = Optional.empty();
    private Optional<ForwardProxy> proxy;
    private boolean hasHttpsProxy;

    /** The default file for all users, and the name of the operating system. */
    record Machine(Path file, String system) { }

    private Settings() { }

    /** The options have the keys of a file, "ca" and "ignore_isolation". Without an environment, no file is read. */
    public static Settings load(Map<String, ?> options, Optional<Map<String, String>> environment) {
        return load(options, environment, new Machine(MACHINE_FILE, System.getProperty("os.name", "")));
    }

    static Settings load(Map<String, ?> options, Optional<Map<String, String>> environment, Machine machine) {
        try {
            Settings settings = new Settings();
            Source given = Source.ofOptions(options);
            settings.add(given);
            settings.ignoresIsolation = options.containsKey("ignore_isolation");
            settings.addZone(given);
            environment.filter(variables -> !Isolation.areTestServers(settings.addresses))
                .ifPresent(variables -> settings.addEnvironmentAndFiles(variables, machine));
            settings.completeAddresses();
            settings.proxy = settings.proxySource.flatMap(it -> it.proxy(environment.orElseGet(System::getenv)));
            settings.hasHttpsProxy = environment.flatMap(ForwardProxy::httpsProxy).isPresent();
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

    public boolean ignoresIsolation() {
        return ignoresIsolation;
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

    public Optional<ForwardProxy> proxyFor(Address address) {
        return proxy.filter(it -> it.serves(address));
    }

    public boolean ignoresHttpsProxy() {
        return hasHttpsProxy && proxySource.isEmpty();
    }

    public List<String> warnings() {
        return warnings.stream().map(Text::withoutSecrets).toList();
    }

    private void addEnvironmentAndFiles(Map<String, String> environment, Machine machine) {
        Source variables = Source.ofEnvironment(environment);
        add(variables);
        addZone(variables);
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
        boolean isWindows = machine.system().startsWith("Windows");
        if (isWindows && variables.text("client_file").isEmpty() && !Text.isAbsent(machine.file())) {
            warnings.add("on Windows, any user may have created " + machine.file()
                + ": name a file that you trust in TENURE_CLIENT_FILE");
        }
        variables.text("client_file").map(Text::path)
            .or(() -> Optional.of(machine.file()).filter(file -> !Text.isAbsent(file)))
            .ifPresent(this::addFile);
        files.forEach(this::addZoneOfFile); // only the key in use tells which file is about another cluster
    }

    private boolean hasAddressesAndZone() {
        return !addresses.isEmpty() && (zoneSource != null
            || files.stream().anyMatch(file -> file.text("zone").isPresent() && !isOfAnotherCluster(file)));
    }

    private void addFile(Path path) {
        if (hasAddressesAndZone() && !Text.isAbsent(path) && (!Files.isReadable(path) || Files.isDirectory(path))) {
            return;
        }
        Source file = Source.ofFile(path, warnings::add);
        files.add(file);
        // A test's own server must not get the key.
        if (!isOfAnotherCluster(file) && addresses.stream().noneMatch(file::omitsLoopback)) {
            add(file);
        }
    }

    private void addZoneOfFile(Source file) {
        if (!isOfAnotherCluster(file)) {
            addZone(file);
        } else if (zoneSource == null) {
            file.text("zone").ifPresent(zone -> warnings.add(
                file.file().orElseThrow() + " is skipped, because its API key is of another cluster: its zone " + zone
                    + " does not apply. Set TENURE_ZONE to choose the zone"));
        }
    }

    /** While the token key is rotated, the keys of one cluster name two authorities. So an address counts for more. */
    private boolean isOfAnotherCluster(Source file) {
        if (addresses.stream().anyMatch(file::lists)) {
            return false;
        }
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
        proxySource = proxySource.or(() -> source.text("proxy").map(it -> source));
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
        return new Address(
            scheme, given.host(), given.port(), given.fallbackPort(), given.prefix(), isUnlisted, given.mayBeIngress());
    }
}
