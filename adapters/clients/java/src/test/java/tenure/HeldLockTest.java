package tenure;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import tenure.errors.LockLostException;

class HeldLockTest extends ServerFixture {
    private static final LockOptions EXPIRING = new LockOptions().ttl(Duration.ofSeconds(1)).withoutRenewal();

    @Test
    void closeClearsTheInterruptOfALossAndNoOther() throws Exception {
        for (boolean hasOther : List.of(false, true)) {
            HeldLock lock = client().lock(name, EXPIRING);
            if (hasOther) {
                Thread.currentThread().interrupt();
            }
            lock.interruptOnLoss();
            while (lock.isHeld()) {
                Thread.yield();
            }
            assertTrue(Thread.currentThread().isInterrupted());
            assertThrows(LockLostException.class, lock::close);
            assertEquals(hasOther, Thread.interrupted());
        }
    }

    @Test
    void aCallbackThatBlocksDelaysNoOtherLoss() throws Exception {
        Client client = client();
        CountDownLatch told = new CountDownLatch(2);
        Semaphore gate = new Semaphore(0);
        for (String lock : List.of(name, name + "/other")) {
            client.lock(lock, SHORT.withoutRenewal()).lost().thenRun(() -> {
                told.countDown();
                gate.acquireUninterruptibly();
            });
        }
        told.await();
        gate.release(2);
    }

    @Test
    void aCloseInAnOutageSucceedsAndReleasesAfterIt() throws Exception {
        Relay relay = relay();
        HeldLock lock = closeLater(builder(relay.port()).patience(Duration.ofSeconds(2)).build()).lock(name, LONG);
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
