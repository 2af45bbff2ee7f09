package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.Test;
import tenure.errors.ClientClosedException;

class ShutdownTest extends ServerFixture {
    @Test
    void closeLeavesNoLockTicketConnectionOrThread() throws Exception {
        Set<Thread> before = ThreadsTest.clientThreads();
        Relay relay = relay();
        Client client = client(relay);
        HeldLock lock = client.lock(name, LONG);
        Task<HeldLock> waiter = new Task<>(() -> client.lock(name, LONG));
        until(() -> client.request("GET", "/v1/locks/" + name, Map.of()).get("waiting").equals(1L));
        client.close();
        until(() -> before.containsAll(ThreadsTest.clientThreads()) && !relay.hasConnections());
        assertInstanceOf(ClientClosedException.class, waiter.failure());
        assertTrue(lock.lost().isDone() && isFree());
        assertThrows(ClientClosedException.class, () -> client.lock(name));
    }

    @Test
    void closeReleasesALockOnlyAfterItsWorkHasHadTimeToStop() throws Exception {
        Client client = client();
        HeldLock lock = client.lock(name, LONG);
        lock.interruptOnLoss();
        Task<Object> closing = new Task<>(Executors.callable(client::close));
        assertThrows(InterruptedException.class, closing::get);
        assertEquals(Optional.empty(), client().tryLock(name, LONG.maxWait(Duration.ofMillis(500))));
        lock.close();
        closing.get();
        assertTrue(isFree());
    }

    @Test
    void evenALockWithAnOwnerIsRenewedDuringTheGrace() throws Exception {
        Client client = builder(port()).closeGrace(Duration.ofHours(1)).build();
        HeldLock lock = client.lock(name, SHORT.owner("ann"));
        Task<Object> closing = new Task<>(Executors.callable(client::close));
        outlastShortTtl(lock);
        lock.close();
        closing.get();
    }

    @Test
    void closeLeavesTheLocksThatAreMeantToOutliveIt() throws Exception {
        for (LockOptions options : List.of(LONG.owner("ann"), LONG.withoutRenewal(), LONG.withoutTtl())) {
            Client client = client();
            HeldLock lock = client.lock(name, options);
            client.close();
            client().adopt(name, lock.token()).release();
        }
    }

    @Test
    void theHookReleasesAtSigterm() throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String classes = System.getProperty("java.class.path");
        Process holder = new ProcessBuilder(java, "-cp", classes, Holder.class.getName(), "" + port(), name).start();
        closeLater(holder::destroyForcibly);
        assertEquals("held", holder.inputReader().readLine());
        holder.destroy();
        holder.waitFor();
        assertTrue(isFree());
    }

    static final class Holder {
        private Holder() { }

        public static void main(String[] arguments) throws InterruptedException {
            builder(Integer.parseInt(arguments[0])).build().lock(arguments[1], LONG);
            System.out.println("held");
            Thread.currentThread().join();
        }
    }
}
