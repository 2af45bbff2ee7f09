package tenure.internal.settings;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FilesTest {
    private static final Map<String, String> LOOPBACK = Map.of("endpoints", "localhost:7601");

    private Path home;

    @BeforeEach
    void useFolder(@TempDir Path folder) {
        home = folder;
    }

    private Settings load(Map<String, ?> options, String text) throws IOException {
        Path file = Files.writeString(home.resolve("machine.toml"), text);
        return Settings.load(
            options, Optional.of(Map.of("XDG_CONFIG_HOME", "" + home, "TENURE_CLIENT_FILE", "" + file)));
    }

    @Test
    void anUnlistedLoopbackAddressGetsTheZoneButNotTheKey() throws IOException {
        Settings settings = load(LOOPBACK, "zone = 'prod'\napi_key = 'tnr_1'");
        assertEquals(Optional.of("prod"), settings.zone());
        assertFalse(settings.apiKey().isPresent());
        assertTrue(settings.devServerWarning().orElseThrow().contains("zone prod"));
    }

    @Test
    void anyOtherZoneAlsoAppliesToADevServer() throws IOException {
        for (Settings settings : List.of(
            load(LOOPBACK, "zone = 'prod'\nendpoints = 'localhost:7600'"),
            load(Map.of("endpoints", "localhost locks.example"), "zone = 'prod'"),
            load(Map.of("zone", "prod"), "zone = 'prod'"))) {
            assertEquals(Optional.empty(), settings.devServerWarning());
        }
    }

    @Test
    void theZoneOfAnotherClusterIsSkippedWithAWarning() throws IOException {
        Map<String, String> options = Map.of("endpoints", "localhost", "api_key", "tnr_1_" + "a".repeat(32));
        Settings settings = load(options, "zone = 'prod'\napi_key = 'tnr_1_" + "b".repeat(32) + "'");
        assertEquals(Optional.empty(), settings.zone());
        assertTrue(settings.warnings().get(0).contains("zone prod"));
    }

    @Test
    void anUnreadableLoginIsAnErrorUnlessAddressesAndZoneAreKnown() throws IOException {
        Files.createDirectories(home.resolve("tenure/client.toml"));
        assertThrows(IllegalArgumentException.class, () -> load(LOOPBACK, ""));
        load(Map.of("endpoints", "localhost", "zone", "prod"), "");
    }

    @Test
    void onWindowsTheDefaultFileGetsAWarningUnlessItIsNamed() throws IOException {
        Path file = home.resolve("machine.toml");
        var windows = new Settings.Machine(file, "Windows 11");
        var unnamed = Optional.of(Map.of("XDG_CONFIG_HOME", "" + home));
        var named = Optional.of(Map.of("XDG_CONFIG_HOME", "" + home, "TENURE_CLIENT_FILE", "" + file));
        assertEquals(List.of(), Settings.load(LOOPBACK, unnamed, windows).warnings());

        Files.writeString(file, "zone = 'prod'");
        Settings settings = Settings.load(LOOPBACK, unnamed, windows);
        assertEquals(Optional.of("prod"), settings.zone());
        assertTrue(settings.warnings().toString().contains("any user may have created"));
        assertEquals(List.of(), Settings.load(LOOPBACK, named, windows).warnings());
        assertEquals(List.of(), Settings.load(LOOPBACK, unnamed, new Settings.Machine(file, "Linux")).warnings());
    }

    @Test
    void aLoginBelowAFileIsAbsent() throws IOException {
        Files.createFile(home.resolve("tenure"));
        assertEquals(List.of(), load(LOOPBACK, "").warnings());
    }

    @Test
    void whatIsUnknownOrEmptyGetsAWarning() throws IOException {
        for (String text : List.of("a = 30", "a = -1.5e3", "a = [1, ['b']]", "a.b = true", "[x]\na = 1", "zone = ''")) {
            Settings settings = load(Map.of(), text);
            assertTrue(settings.zone().isEmpty() && settings.warnings().get(0).contains("machine.toml"), text);
        }
    }

    @Test
    void aSettingInATableOrOfAnotherTypeIsAnError() {
        for (String text : List.of(
            "[default]\nzone = 'a'", "default . zone = 'a'", "[zone]", "zone = 1", "urls = [1]", "discovery = 2")) {
            String message = assertThrows(IllegalArgumentException.class, () -> load(Map.of(), text)).getMessage();
            assertTrue(message.contains("machine.toml"), message);
        }
    }

    @Test
    void discoveryCanBeTurnedOffInEachUsualWay() throws IOException {
        for (String value : List.of("false", "0", "'No'", "'OFF'", "'0'")) {
            assertFalse(load(Map.of(), "discovery = " + value).hasDiscovery(), value);
        }
    }
}
