package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tenure.errors.TenureException;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Transport;
import tenure.internal.settings.Settings;

class ZoneTest extends ServerFixture {
    @Test
    void aDevServerThatTheFileDoesNotListServesTheDefaultZone(@TempDir Path folder) throws Exception {
        claimWithFile(folder, "zone = 'prod'");
        assertFalse(isFree());
    }

    @Test
    void aDevServerThatTheFileListsMustHaveTheZone(@TempDir Path folder) {
        String text = "zone = 'prod'\nurls = '127.0.0.1:" + port() + "'";
        assertEquals("unknown-zone", assertThrows(TenureException.class, () -> claimWithFile(folder, text)).code());
    }

    private void claimWithFile(Path folder, String text) throws Exception {
        Path file = Files.writeString(folder.resolve("machine.toml"), text);
        Settings settings = Settings.load(Map.of("urls", "127.0.0.1:" + port()),
            Optional.of(Map.of("XDG_CONFIG_HOME", "" + folder, "TENURE_CLIENT_FILE", "" + file)));
        Threads threads = new Threads();
        closeLater(threads::close);
        Transport transport = new Transport(settings, 30 * Time.SECOND, threads, new Log(threads));
        closeLater(transport::close);
        transport.send(new Request(Request.Kind.CLAIM, "POST", Routes.lock(name, "")).withBody(Map.of("holder", "a")));
    }
}
