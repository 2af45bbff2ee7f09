package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tenure.errors.TenureException;
import tenure.internal.settings.Isolation;
import tenure.internal.settings.Settings;
import tenure.internal.testing.DevServer;
import tenure.testing.TenureTest;
import tenure.testing.TestServer;

@TenureTest
class TestServerTest {
    private static final LockOptions KEPT = ServerFixture.LONG.withoutRenewal();
    private static DevServer cluster;

    @BeforeAll
    static void isIsolatedBeforeAll(@TempDir Path folder) throws Exception {
        cluster = DevServer.start(folder);
        assertIsolated();
    }

    @AfterAll
    static void isIsolatedAfterAll() throws Exception {
        try {
            assertIsolated();
        } finally {
            cluster.close();
            Field flag = Isolation.class.getDeclaredField("isIsolated"); // the other classes share this JVM
            flag.setAccessible(true);
            flag.set(null, false);
        }
    }

    private static void assertIsolated() throws InterruptedException {
        ClientBuilder builder = ServerFixture.builder(cluster.port());
        try (Client stray = builder.build(); Client deliberate = builder.ignoreIsolation().build()) {
            assertEquals("forbidden", assertThrows(TenureException.class, () -> stray.tryLock("a", KEPT)).code());
            deliberate.tryLock("a", KEPT).orElseThrow().close();
        }
    }

    @Test
    void locks(TestServer server) throws Exception {
        try (HeldLock lock = server.client().lock("deploy/prod")) {
            assertTrue(lock.isHeld());
        }
    }

    @RepeatedTest(2)
    void eachTestHasAnEmptyServer(TestServer server) throws InterruptedException {
        assertTrue(server.client().tryLock("a", KEPT).isPresent());
    }

    @Nested
    class Shared {
        @BeforeAll
        static void seed(TestServer server) throws InterruptedException {
            server.client().tryLock("a", KEPT).orElseThrow();
        }

        @RepeatedTest(2)
        void theServerOfTheClassKeepsItsLocks(TestServer server) throws InterruptedException {
            assertTrue(server.client().tryLock("a", KEPT).isEmpty());
        }
    }

    @Test
    void variablesApplyOnlyToOtherServers(TestServer server) {
        Optional<Map<String, String>> variables = Optional.of(Map.of("TENURE_ZONE", "prod",
            "XDG_CONFIG_HOME", "/nonexistent", "TENURE_CLIENT_FILE", "/blocked-in-isolated-tests//dev/null"));
        assertEquals(Optional.empty(), Settings.load(Map.of("urls", List.of(server.url())), variables).zone());
        assertEquals(Optional.of("prod"), Settings.load(Map.of(), variables).zone());
    }

    @Test
    void theExampleOfTheReadmeIsInThisFile() throws Exception {
        String example = Files.readString(Path.of("README.md")).split("```java junit\n")[1].split("```")[0];
        String source = Files.readString(Path.of("src/test/java/tenure/TestServerTest.java"));
        assertTrue(source.replace(" ", "").contains(example.replace(" ", "")));
    }
}
