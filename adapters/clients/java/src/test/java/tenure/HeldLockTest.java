package tenure;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tenure.internal.base.Time.SECOND;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import tenure.errors.LockLostException;
import tenure.errors.NotAcquiredException;
import tenure.internal.base.Time;
import tenure.internal.cluster.IdempotencyKey;
import tenure.internal.cluster.Request;

class HeldLockTest extends ServerFixture {
    private static final LockOptions EXPIRING = new LockOptions().ttl(Duration.ofSeconds(1)).withoutRenewal();

    @Test
    void aRefusalDescribesItsHolders() throws Exception {
        HeldLock lock = client().lock(name, LONG.owner("qa"));
        Executable claim = () -> client().request("POST", "/v1/locks/" + name, Map.of());
        NotAcquiredException.Blocker blocker = assertThrows(NotAcquiredException.class, claim).blockers().get(0);
        assertEquals(lock.fence(), blocker.fence());
        assertEquals("qa", blocker.owner());
        assertTrue(blocker.remaining().orElseThrow().toMinutes() > 5);
    }

    @Test
    void onlyVerifyAcceptsARevokedGrant() throws Exception {
        Client client = client();
        long fence = client.lock(name, LONG).fence();
        assertTrue(client.verifyUnlessRevoked(name, fence));
        assertFalse(client.verifyUnlessRevoked(name, fence + 1));
        client.request("POST", "/v1/locks/" + name + ":revoke", Map.of("fence", fence, "after", "1h", "reason", "a"));
        assertFalse(client.verifyUnlessRevoked(name, fence));
        assertTrue(client.verify(name, fence));
    }

    @Test
    void closeClearsTheInterruptOfALoss() throws Exception {
        HeldLock lock = client().lock(name, EXPIRING);
        lock.interruptOnLoss();
        while (!Thread.currentThread().isInterrupted()) {
            LockSupport.park();
        }
        assertThrows(LockLostException.class, lock::close);
        assertFalse(Thread.interrupted());
    }

    @Test
    void aReportOnAnItemOutlastsItsKeyInTheBackground() throws Exception {
        Client client = client();
        client.push(name, "a");
        Item item = client.take(name, LONG.withoutTtl());
        Request done = item.lease().request(Request.Kind.CHANGE, "POST", ":done")
            .withKey(new IdempotencyKey(name, Time.now() - 50 * SECOND));
        item.lease().ending().sendInBackground(done).get();
        assertEquals(List.of(), get("/v1/queues/" + name + "/items").objects("items"));
    }

    @Test
    void aCloseInAnOutageSucceedsAndReleasesAfterIt() throws Exception {
        Relay relay = relay();
        HeldLock lock = closeLater(builder(relay.port()).patience(Duration.ofSeconds(5)).build()).lock(name, LONG);
        relay.dropAll();
        lock.close();
        assertFalse(isFree());
        relay.restore();
        until(this::isFree);
    }

    @Test
    void aLostLockKeepsItsLockDelay() throws Exception {
        HeldLock lock = client().lock(name, EXPIRING.lockDelay(Duration.ofMinutes(1)));
        lock.lost().get();
        assertThrows(LockLostException.class, lock::close);
        until(() -> view().objects("holders").isEmpty());
        assertEquals("delayed", view().text("state"));
    }

    @Test
    void anItemThatIsOnlyClosedHasFailed() throws Exception {
        Client client = client();
        byte[] data = {0, -1, -128};
        client.push(name, data, new PushOptions().attempts(Client.UNLIMITED).retryAtBack().priority(3));
        client.take(name).close();
        try (Item again = client.take(name)) {
            assertEquals(2, again.attempt());
            assertArrayEquals(data, again.data());
            again.done();
        }
        assertEquals(List.of(), get("/v1/queues/" + name + "/items").objects("items"));
    }

    @Test
    @SuppressWarnings("serial")
    void aFieldCanBeAnAnonymousMap() throws Exception {
        Client client = client();
        client.setLimit("one", "kind", 1);
        closeLater(client.admit(Map.of("kind", name)));
        Map<String, String> pairs = new HashMap<>(Map.of("kind", name)) { };
        assertEquals(Optional.empty(), client.tryLock(name, LONG.field("limits", pairs)));
    }

    @Test
    void wrongArgumentsAreRefusedWithoutARequest() throws Exception {
        Relay relay = relay();
        Client client = client(relay);
        for (Executable call : List.<Executable>of(
            () -> client.lock(""),
            () -> client.lock("a\ud83d"),
            () -> client.lock("a".repeat(1 << 20)),
            () -> client.lockAll(List.of("a", "b\ud83d"), LONG),
            () -> client.lockAll(List.of(), LONG),
            () -> client.lock(name, LONG.modeOf("other", Mode.SHARED)),
            () -> client.lock(name, LONG.withoutTtl().atLeast(Duration.ofMinutes(1))),
            () -> client.lock(name, LONG.field("TTL", "1s")),
            () -> client.adopt(name, "a\nb"),
            () -> client.push(name, "a".repeat(20_000)),
            () -> client.request("GET", "/v1/locks/a b", Map.of()))) {
            assertThrows(IllegalArgumentException.class, call);
        }
        assertEquals("", relay.requests());
    }
}
