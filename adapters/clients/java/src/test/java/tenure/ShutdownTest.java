package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import tenure.errors.ClientClosedException;
import tenure.errors.LockLostException;

class ShutdownTest extends ServerFixture {
    @Test
    void closeLeavesItsLockButNoTicketConnectionOrThread() throws Exception {
        Set<Thread> before = ThreadsTest.clientThreads();
        Relay relay = relay();
        Client client = client(relay);
        HeldLock lock = client.lock(name, LONG);
        Task<HeldLock> waiter = new Task<>(() -> client.lock(name, LONG));
        until(() -> client.request("GET", "/v1/locks/" + name, Map.of()).get("waiting").equals(1L));
        client.close();
        until(() -> before.containsAll(ThreadsTest.clientThreads()) && !relay.hasConnections());
        assertInstanceOf(ClientClosedException.class, waiter.failure());
        assertTrue(lock.lost().isDone());
        assertThrows(LockLostException.class, lock::release);
        assertEquals(0, view().number("waiting"));
        assertTrue(client().verify(name, lock.fence()));
        assertThrows(ClientClosedException.class, () -> client.lock(name));
    }

    @Test
    void closeGivesTheWorkTimeToStopAndToReleaseItsLock() throws Exception {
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
    void onlyRunningWorkGetsLocksDuringTheGrace() throws Exception {
        Client client = builder(port()).closeGrace(Duration.ofHours(1)).build();
        HeldLock first = client.lock(name + "/first", LONG);
        Task<Object> closing = new Task<>(Executors.callable(client::close));
        assertThrows(ClientClosedException.class, () -> client.take(name));
        assertInstanceOf(ClientClosedException.class, new Task<>(() -> client.lock(name)).failure());
        HeldLock second = client.lock(name, LONG);
        first.release();
        assertEquals(Optional.empty(), client.tryLock(name));
        second.check();
        second.release();
        closing.get();
    }

    @Test
    void theEndOfTheGraceEndsTheWaitOfRunningWork() throws Exception {
        Client client = builder(port()).closeGrace(Duration.ofMillis(300)).build();
        Task<HeldLock> work = new Task<>(() -> {
            try (HeldLock own = client.lock(name, LONG)) {
                return client.lock(own.name(), LONG);
            }
        });
        awaitWaiters(1);
        client.close();
        assertInstanceOf(ClientClosedException.class, work.failure());
        assertEquals(0, view().number("waiting"));
    }

    @Test
    void runningWorkGetsALockThatBecomesFreeDuringTheGraceOfTheHook() throws Exception {
        HeldLock other = client().lock(name, LONG);
        Relay relay = relay();
        Process program = start(Nested.class, relay.port());
        awaitWaiters(1);
        program.toHandle().destroy();
        awaitWaiters(0);
        int claims = relay.requests().split("POST /v1/locks").length;
        until(() -> relay.requests().split("POST /v1/locks").length >= claims + 2);
        other.release();
        assertEquals("finished", program.inputReader().readLine());
        program.waitFor();
    }

    @Test
    void aClaimDuringTheGraceKeepsItsPositionInTheQueue() throws Exception {
        for (String ending : List.of("close", "exit")) {
            HeldLock other = client().lock(name, LONG);
            Process program = start(Queuer.class, port(), ending, "PT1H");
            awaitWaiters(1);
            Task<HeldLock> later = new Task<>(() -> client().lock(name, LONG));
            awaitWaiters(2);
            other.release();
            assertEquals("finished", program.inputReader().readLine());
            later.get().release();
            program.waitFor();
        }
    }

    @Test
    void theEndOfTheGraceOfTheHookLeavesNoTicket() throws Exception {
        client().lock(name, LONG);
        assertEquals(0, start(Queuer.class, port(), "exit", "PT1S").waitFor());
        assertEquals(0, view().number("waiting"));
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
    void sigtermWithdrawsAClaimAndReleasesNothing() throws Exception {
        Process program = start(Waiter.class, port());
        awaitWaiters(1);
        program.toHandle().destroy();
        program.waitFor();
        assertEquals(0, view().number("waiting"));
        assertEquals("held", view().text("state"));
    }

    @Test
    void workAfterSigtermKeepsItsLockAndGetsAnother() throws Exception {
        HeldLock other = client().lock(name, LONG);
        Process program = start(Graceful.class, port());
        awaitWaiters(1);
        program.toHandle().destroy();
        String own = "/v1/locks/" + name + "/own";
        long signalled = get(own).objects("holders").get(0).number("held_ms");
        until(() -> get(own).objects("holders").get(0).number("held_ms") > signalled + SHORT_MILLIS);
        other.release();
        assertEquals("finished", program.inputReader().readLine());
    }

    @Test
    void aWaitAfterSigtermEndsByItsTimeOrAnInterrupt() throws Exception {
        client().lock(name, LONG);
        Process program = start(Impatient.class, port());
        awaitWaiters(1);
        program.toHandle().destroy();
        assertEquals("interrupted", program.inputReader().readLine());
        assertEquals("closed", program.inputReader().readLine());
        program.waitFor();
    }

    @Test
    void theExitWaitsForTheGraceAndForARelease() throws Exception {
        Relay relay = relay();
        Process program = start(Finisher.class, relay.port());
        assertEquals("held", program.inputReader().readLine());
        program.toHandle().destroy();
        assertEquals("ending", program.inputReader().readLine());
        relay.dropAll();
        program.getOutputStream().close();
        until(() -> relay.requests().contains("DELETE"));
        relay.restore();
        program.waitFor();
        assertTrue(isFree());
    }

    private Process start(Class<?> main, int port, String... more) throws IOException {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String classes = System.getProperty("java.class.path");
        String quick = "-XX:TieredStopAtLevel=1";
        ProcessBuilder builder = new ProcessBuilder(java, quick, "-cp", classes, main.getName(), "" + port, name);
        builder.command().addAll(List.of(more));
        Process program = builder.start();
        closeLater(program::destroyForcibly);
        return program;
    }

    static final class Waiter {
        private Waiter() { }

        public static void main(String[] arguments) throws InterruptedException {
            Client client = builder(Integer.parseInt(arguments[0])).build();
            client.lock(arguments[1], LONG);
            client.lock(arguments[1], LONG);
        }
    }

    static final class Graceful {
        private Graceful() { }

        public static void main(String[] arguments) {
            Client client = builder(Integer.parseInt(arguments[0])).build();
            Task<Void> work = new Task<>(() -> {
                try (HeldLock own = client.lock(arguments[1] + "/own", SHORT)) {
                    client.lock(arguments[1], LONG).release();
                    own.check();
                }
                System.out.println("finished");
                return null;
            });
            Runtime.getRuntime().addShutdownHook(new Thread(new FutureTask<>(work::get)));
        }
    }

    /** Its lock keeps the client's hook running, and so its claims suspended. */
    static final class Impatient {
        private Impatient() { }

        public static void main(String[] arguments) throws InterruptedException {
            Client client = builder(Integer.parseInt(arguments[0])).closeGrace(Duration.ofHours(1)).build();
            Thread main = Thread.currentThread();
            Runtime.getRuntime().addShutdownHook(new Thread(new FutureTask<>(() -> {
                while (!client.request("GET", "/v1/locks/" + arguments[1], Map.of()).get("waiting").equals(0L)) {
                    Thread.yield();
                }
                main.interrupt();
                return null;
            })));
            try (HeldLock own = client.lock(arguments[1] + "/own", LONG)) {
                try {
                    client.lock(arguments[1], LONG);
                } catch (InterruptedException interrupt) {
                    System.out.println("interrupted");
                }
                try {
                    client.lock(arguments[1], LONG.maxWait(Duration.ofMillis(100)));
                } catch (ClientClosedException closed) {
                    System.out.println(closed.code());
                }
                own.check();
            }
        }
    }

    static final class Nested {
        private Nested() { }

        public static void main(String[] arguments) throws InterruptedException {
            Client client = builder(Integer.parseInt(arguments[0])).closeGrace(Duration.ofHours(1)).build();
            HeldLock own = client.lock(arguments[1] + "/own", LONG);
            client.lock(arguments[1], LONG).release();
            System.out.println("finished");
            own.release();
        }
    }

    /** Claims a second lock after its grace has begun. */
    static final class Queuer {
        private Queuer() { }

        public static void main(String[] arguments) throws Exception {
            Client client = builder(Integer.parseInt(arguments[0])).closeGrace(Duration.parse(arguments[3])).build();
            HeldLock own = client.lock(arguments[1] + "/own", LONG);
            new Thread(arguments[2].equals("close") ? client::close : () -> System.exit(0)).start();
            LockOptions brief = LONG.maxWait(Duration.ofMillis(10));
            until(() -> new Task<>(() -> client.take(arguments[1], brief)).failure() instanceof ClientClosedException);
            client.lock(arguments[1], LONG).release();
            System.out.println("finished");
            own.release();
        }
    }

    static final class Finisher {
        private Finisher() { }

        public static void main(String[] arguments) throws Exception {
            Client client = builder(Integer.parseInt(arguments[0])).closeGrace(Duration.ofHours(1)).build();
            Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("ending")));
            HeldLock lock = client.lock(arguments[1], LONG);
            System.out.println("held");
            System.in.readAllBytes();
            lock.release();
        }
    }
}
