package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;
import tenure.errors.ClientClosedException;

class WatchTest extends ServerFixture {
    @Test
    void inspectTellsOfHoldersWaitersAndTheValue() throws Exception {
        Client client = closeLater(builder(port()).holder("ann").build());
        assertEquals(new LockState(name, "free", List.of(), 0, ""), client.inspect(name));
        HeldLock lock = client.campaign(name, "here", LONG.withoutRenewal());
        new Task<>(() -> client.lock(name));
        awaitWaiters(1);
        LockState.Holder holder = new LockState.Holder("ann", lock.fence(), "exclusive", 0);
        assertEquals(new LockState(name, "held", List.of(holder), 1, "here"), client.inspect(name));
    }

    @Test
    void inspectTellsOfPermits() throws Exception {
        Client client = client();
        closeLater(client.lock(name, LONG.capacity(5).permits(2)));
        closeLater(client.lock(name, LONG.capacity(5)));
        List<LockState.Holder> holders = client.inspect(name).holders();
        assertEquals(List.of(1, 2), holders.stream().map(LockState.Holder::permits).sorted().toList());
    }

    @Test
    void aWatcherWaitsForEachChangeButNotForARenewal() throws Exception {
        LockWatcher watcher = client().watch(name);
        assertFalse(watcher.next().isLocked());
        Task<LockState> taken = new Task<>(watcher::next);
        HeldLock lock = client().lock(name, LONG);
        assertTrue(taken.get().isLocked());
        Task<LockState> released = new Task<>(watcher::next);
        lock.renew();
        lock.release();
        assertFalse(released.get().isLocked());
    }

    @Test
    void closingTheClientEndsAWatch() throws Exception {
        Client client = client();
        LockWatcher watcher = client.watch(name);
        watcher.next();
        Task<LockState> waiting = new Task<>(watcher::next);
        client.close();
        assertInstanceOf(ClientClosedException.class, waiting.failure());
    }
}
