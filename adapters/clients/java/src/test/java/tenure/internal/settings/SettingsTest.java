package tenure.internal.settings;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The conformance suite tests the files, and the order of the sources. */
class SettingsTest {
    private static Settings withEndpoints(String text) {
        return Settings.load(Map.of("endpoints", text), Optional.empty());
    }

    @Test
    void anAddressCanBeWrittenInEachUsualWay() {
        Map.of(
            "locks.example", "[https://locks.example:7600]",
            "\ufeff 'Lock_1:7601, [::1]:7601' \r\n", "[https://lock_1:7600, http://[::1]:7600]",
            "HTTPS://locks.example/tenure/", "[https://locks.example:443/tenure]",
            "127.0.0.1.example", "[https://127.0.0.1.example:7600]")
            .forEach((text, expected) -> assertEquals(expected, withEndpoints(text).addresses().toString()));
    }

    @Test
    void aWrongAddressIsRefusedWithoutItsSecret() {
        for (String text : List.of(",", "a:0", "a:70000", "::1", "[1:2]", "ftp://a", "a/%", "https://tnr_secret@a")) {
            String message = assertThrows(IllegalArgumentException.class, () -> withEndpoints(text)).getMessage();
            assertTrue(message.contains("endpoints") && !message.contains("secret"), message);
        }
    }

    @Test
    void aLearnedAddressWithoutTlsMustBeOnLoopback() {
        Address plain = withEndpoints("localhost").addresses().get(0);
        assertTrue(plain.learn("127.0.0.2:7600").isPresent());
        assertEquals(Optional.empty(), plain.learn("192.0.2.1:7600"));
    }

    @Test
    void theFileOfTheKeyCanBeReplaced(@TempDir Path folder) throws IOException {
        Path file = Files.writeString(folder.resolve("key"), "\ufefftnr_1\r\n");
        Settings settings = Settings.load(Map.of("api_key", "@" + file), Optional.empty());
        Files.writeString(file, "");
        assertEquals("tnr_1", settings.apiKey().text());
        Files.writeString(file, "\"tnr_2\"");
        assertEquals("tnr_2", settings.apiKey().text());
    }
}
