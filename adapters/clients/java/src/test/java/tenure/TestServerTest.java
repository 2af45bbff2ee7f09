package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import tenure.errors.TenureException;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Transport;
import tenure.internal.settings.Settings;
import tenure.testing.TestServer;

class TestServerTest {
    @RegisterExtension static final TestServer SHARED = new TestServer();
    @RegisterExtension final TestServer server = new TestServer();

    @Test
    void locks() throws Exception {
        try (HeldLock lock = server.client().lock("deploy/prod")) {
            assertTrue(lock.isHeld());
        }
    }

    @RepeatedTest(2)
    void onlyAStaticServerKeepsItsLocks(RepetitionInfo run) throws InterruptedException {
        LockOptions kept = ServerFixture.LONG.withoutRenewal();
        assertTrue(server.client().tryLock("a", kept).isPresent());
        assertEquals(run.getCurrentRepetition() == 1, SHARED.client().tryLock("a", kept).isPresent());
    }

    @Test
    void aClientWhoseAddressIsFromTheEnvironmentFails() {
        Map<String, String> variables =
            Map.of("TENURE_URLS", SHARED.url(), "XDG_CONFIG_HOME", "/nonexistent", "TENURE_CLIENT_FILE", "/dev/null");
        Threads threads = new Threads();
        Settings settings = Settings.load(Map.of(), Optional.of(variables));
        Transport transport = new Transport(settings, 30 * Time.SECOND, threads, new Log(threads));
        Request request = Request.raw(Request.Kind.READ, "GET", "/v1/me");
        assertEquals("forbidden", assertThrows(TenureException.class, () -> transport.send(request)).code());
        transport.close();
    }

    @Test
    void aServerThatIsNotRegisteredHasNoClient() {
        assertThrows(IllegalStateException.class, new TestServer()::client);
    }

    @Test
    void theExampleOfTheReadmeIsInThisFile() throws Exception {
        String example = Files.readString(Path.of("README.md")).split("```java junit\n")[1].split("```")[0];
        String source = Files.readString(Path.of("src/test/java/tenure/TestServerTest.java"));
        assertTrue(source.replace(" ", "").contains(example.replace(" ", "")));
    }
}
