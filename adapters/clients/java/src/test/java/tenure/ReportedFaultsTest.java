package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import tenure.errors.LockLostException;

/** Situations from the public reports of other libraries. */
class ReportedFaultsTest extends ServerFixture {
    /** https://github.com/redisson/redisson/issues/2714: an interrupted try left a lock that was renewed for ever. */
    @Test
    void anInterruptBeforeTheGrantArrivesLeavesNoLock() throws Exception {
        Relay relay = relay();
        Client client = client(relay);
        client.lock(name).close();
        relay.dropAnswers();
        Task<Boolean> attempt = new Task<>(() -> client.reentrantLock(name, LONG).tryLock(1, TimeUnit.MINUTES));
        until(() -> !isFree());
        attempt.thread.interrupt();
        assertInstanceOf(InterruptedException.class, attempt.failure());
        relay.restore();
        until(this::isFree);
    }

    /** https://github.com/redisson/redisson/issues/1593: after an interrupt, lock() returned without the lock. */
    @Test
    void lockOutlastsAnInterruptAndKeepsItsPosition() throws Exception {
        HeldLock first = client().lock(name);
        DistributedLock lock = client().reentrantLock(name);
        Task<Long> second = new Task<>(() -> {
            lock.lock();
            long fence = lock.grant().fence();
            lock.unlock();
            assertTrue(Thread.interrupted());
            return fence;
        });
        awaitWaiters(1);
        Task<HeldLock> third = new Task<>(() -> client().lock(name));
        awaitWaiters(2);
        second.thread.interrupt();
        until(() -> !second.thread.isInterrupted());
        first.close();
        assertTrue(first.fence() < second.get() && second.get() < closeLater(third.get()).fence());
    }

    /** https://github.com/redisson/redisson/issues/3521: the lock of a crashed thread was still renewed. */
    @Test
    void theLockOfAThreadThatHasEndedIsReleased() throws Exception {
        assertTrue(new Task<>(client().reentrantLock(name, LONG)::tryLock).get());
        until(this::isFree);
    }

    /** https://github.com/redisson/redisson/issues/3714: a lock that was taken again after a loss was not renewed. */
    @Test
    void aLockThatIsTakenAgainAfterALossIsRenewed() throws Exception {
        DistributedLock lock = client().reentrantLock(name, SHORT);
        lock.lock();
        forceUnlock(lock.grant());
        lock.grant().lost().get();
        assertThrows(LockLostException.class, lock::lock);
        assertThrows(LockLostException.class, lock::unlock);
        lock.lock();
        outlastShortTtl(lock.grant());
        lock.unlock();
    }

    /** https://github.com/apache/curator/issues/727: a holder without a network worked on beside its successor. */
    @Test
    void aHolderWithoutANetworkIsInterruptedBeforeItsSuccessorBegins() throws Exception {
        Relay relay = relay();
        HeldLock lock = client(relay).lock(name, SHORT);
        lock.interruptOnLoss();
        relay.dropAll();
        Task<HeldLock> successor = new Task<>(() -> client().lock(name));
        assertThrows(InterruptedException.class, successor::get);
        closeLater(successor.get());
        relay.restore();
        assertThrows(LockLostException.class, lock::close);
    }

    /** https://github.com/lukas-krecan/ShedLock/issues/1932: a shutdown's interrupt made the unlock fail. */
    @Test
    void anInterruptedThreadReleasesItsLockAndStaysInterrupted() throws Exception {
        HeldLock lock = client().lock(name, LONG);
        Thread.currentThread().interrupt();
        lock.close();
        assertTrue(Thread.interrupted());
        assertTrue(isFree());
    }

    /** https://github.com/lukas-krecan/ShedLock/issues/1461: a job with a long minimum time did not start. */
    @Test
    void aJobWithAMinimumTimeAboveItsTtlRunsOnce() throws Exception {
        LockOptions options = SHORT.atLeast(Duration.ofMinutes(10));
        client().tryLock(name, options).orElseThrow().close();
        assertEquals(Optional.empty(), client().tryLock(name, options));
        assertTrue(view().objects("lost").get(0).number("lock_delay_remaining_ms") > 300_000);
    }
}
