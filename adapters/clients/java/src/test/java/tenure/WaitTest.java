package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tenure.errors.UnavailableException;

class WaitTest extends ServerFixture {
    private static void awaitAttempts(Relay relay, int further) throws Exception {
        int count = relay.requests().split("ask_again").length + further;
        until(() -> relay.requests().split("ask_again").length >= count);
    }

    @Test
    void aWaitOutlastsThePatienceOnOneConnection() throws Exception {
        HeldLock first = client().lock(name, LONG);
        Relay relay = relay();
        Client client = closeLater(builder(relay.port()).patience(Duration.ofSeconds(3)).build());
        Task<HeldLock> waiter = new Task<>(() -> client.lock(name));
        awaitWaiters(1);
        awaitAttempts(relay, 3);
        assertEquals(1, relay.connections());
        assertFalse(relay.requests().contains("readyz"));
        first.release();
        waiter.get().release();
    }

    @Test
    void manyWaitersKeepTheirConnections() throws Exception {
        HeldLock first = client().lock(name, LONG);
        Relay relay = relay();
        Client client = client(relay);
        List<Task<Void>> waiters = Stream.generate(() -> new Task<Void>(() -> {
            client.lock(name).release();
            return null;
        })).limit(40).toList();
        awaitWaiters(40);
        awaitAttempts(relay, 120);
        // Up to 16 can change between the two pools.
        assertTrue(relay.connections() <= 56, () -> relay.connections() + " connections");
        first.release();
        for (Task<Void> waiter : waiters) {
            waiter.get();
        }
    }

    @Test
    void aWaitAtASilentServerFailsAfterThePatience() throws Exception {
        closeLater(client().lock(name, LONG));
        Relay relay = relay();
        Client client = closeLater(builder(relay.port()).patience(Duration.ofSeconds(3)).build());
        Task<HeldLock> waiter = new Task<>(() -> client.lock(name));
        awaitWaiters(1);
        relay.dropAll();
        assertInstanceOf(UnavailableException.class, waiter.failure());
        relay.restore();
    }
}
