package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;

class RawPathTest extends ServerFixture {
    private Client clientIn(String zone) throws InterruptedException {
        Client client = closeLater(builder(port()).zone(zone).build());
        client.request("PUT", "/v1/zones/" + zone, Map.of());
        return client;
    }

    @Test
    void aRelativePathIsInTheZoneOfTheClient() throws Exception {
        Client client = clientIn("prod");
        client.request("POST", "locks/-?name=" + name, Map.of());
        assertTrue(client.tryLock(name).isEmpty());
        assertEquals("free", client.request("GET", "/v1/locks/" + name, Map.of()).get("state"));
        for (String path : List.of("", "cluster", "v1/locks", "locks/a b", "locks/a#b")) {
            assertThrows(IllegalArgumentException.class, () -> client.request("GET", path, Map.of()));
        }
    }

    @Test
    void onlyAPathThatMissesTheZoneGetsAWarning() throws Exception {
        List<String> warnings = new CopyOnWriteArrayList<>();
        Logger logger = Logger.getLogger("tenure");
        logger.setFilter(entry -> warnings.add(entry.getMessage()));
        closeLater(() -> logger.setFilter(null));
        List<String> paths = List.of("/v1/cluster", "/v1/zones/default/limits", "queues", "/v1/locks", "/v1/locks/a");
        for (Client client : List.of(client(), clientIn("default"), clientIn("prod"))) {
            for (String path : paths) {
                client.request("GET", path, Map.of());
            }
        }
        assertEquals(1, warnings.size(), warnings::toString);
        assertTrue(warnings.get(0).contains("/v1/locks is in the zone default, not in the client's zone prod"));
    }
}
