package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.logging.Logger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tenure.errors.TenureException;

class DistributedLockTest extends ServerFixture {
    private int counter;

    @Test
    void aThreadReentersThroughAnyViewAndItsLastUnlockReleases() throws Exception {
        Client client = client();
        DistributedLock lock = client.reentrantLock(name);
        lock.lock();
        assertTrue(client.reentrantLock(name).tryLock());
        assertEquals(2, lock.holdCount());
        lock.unlock();
        assertFalse(new Task<>(lock::tryLock).get());
        assertFalse(new Task<>(() -> lock.tryLock(50, TimeUnit.MILLISECONDS)).get());
        assertInstanceOf(IllegalMonitorStateException.class, new Task<>(Executors.callable(lock::unlock)).failure());
        lock.unlock();
        assertTrue(isFree());
        assertThrows(IllegalMonitorStateException.class, lock::unlock);
    }

    @Test
    void aWriterMayReadButAReaderMayNotWrite() {
        Client client = client();
        DistributedLock read = client.reentrantLock(name, LONG.mode(Mode.SHARED));
        DistributedLock write = client.reentrantLock(name);
        write.lock();
        read.lock();
        write.unlock();
        read.unlock();
        read.lock();
        assertEquals("deadlock", assertThrows(TenureException.class, write::lock).code());
        read.unlock();
    }

    @Test
    void aReentryWarnsOfALongerMinimumTimeOrLockDelay() {
        List<String> warnings = new CopyOnWriteArrayList<>();
        Logger logger = Logger.getLogger("tenure");
        logger.setFilter(entry -> warnings.add(entry.getMessage()));
        closeLater(() -> logger.setFilter(null));
        Client client = client();
        LockOptions first = LONG.atLeast(Duration.ofSeconds(1)).lockDelay(Duration.ofSeconds(1));
        client.reentrantLock(name, first).lock();
        client.reentrantLock(name, first).lock();
        assertEquals(List.of(), warnings);
        client.reentrantLock(name, LONG.atLeast(Duration.ofSeconds(2))).lock();
        client.reentrantLock(name, LONG.lockDelay(Duration.ofSeconds(2))).lock();
        assertLinesMatch(List.of(".* cannot raise atLeast: .*", ".* cannot raise lockDelay: .*"), warnings);
    }

    @Test
    void threadsOfOneClientExcludeEachOther() throws Exception {
        Lock lock = client().reentrantLock(name);
        Callable<Void> count = () -> {
            for (int turn = 0; turn < 10; turn++) {
                lock.lock();
                int before = counter;
                assertFalse(isFree());
                counter = before + 1;
                lock.unlock();
            }
            return null;
        };
        for (Task<Void> task : Stream.generate(() -> new Task<>(count)).limit(6).toList()) {
            task.get();
        }
        assertEquals(60, counter);
    }

    @Test
    void aPendingInterruptEndsOnlyTheInterruptibleCalls() {
        Lock lock = client().reentrantLock(name);
        Thread.currentThread().interrupt();
        assertTrue(lock.tryLock());
        assertThrows(InterruptedException.class, lock::lockInterruptibly);
        assertFalse(Thread.interrupted());
        lock.unlock();
    }
}
