package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import tenure.errors.LockLostException;
import tenure.internal.base.Json;

class ThreadsTest extends ServerFixture {
    static Set<Thread> clientThreads() {
        return Thread.getAllStackTraces().keySet().stream()
            .filter(thread -> thread.getName().matches("tenure-.*|HttpClient-.*"))
            .collect(Collectors.toSet());
    }

    @Test
    void aThousandLocksNeedAFixedNumberOfThreadsAlsoWhenTheirServerFails() throws Exception {
        Relay first = relay();
        Client client = client(first, relay());
        List<HeldLock> locks = new ArrayList<>();
        for (int number = 0; number < 1000; number++) {
            locks.add(client.lock(name + "/" + number, new LockOptions().ttl(Duration.ofSeconds(20))));
        }
        first.dropAll();
        until(() -> {
            // 16 renewals with two attempts each, those that are just ending, and the timer and selectors.
            assertTrue(clientThreads().size() <= 80, () -> clientThreads().toString());
            Json last = get("/v1/locks/" + name + "/999").objects("holders").get(0);
            return last.number("held_ms") + last.number("remaining_ms") > 21_000;
        });
        locks.forEach(HeldLock::release);
    }

    @Test
    void renewalsFailoverAndLossNeedNoCommonPool() throws Exception {
        int workers = ForkJoinPool.getCommonPoolParallelism();
        CountDownLatch blocked = new CountDownLatch(workers);
        Semaphore gate = new Semaphore(0);
        closeLater(() -> gate.release(workers));
        for (int worker = 0; worker < workers; worker++) {
            ForkJoinPool.commonPool().execute(() -> {
                blocked.countDown();
                gate.acquireUninterruptibly();
            });
        }
        blocked.await();
        Relay first = relay();
        HeldLock lock = client(first, relay()).lock(name, SHORT);
        CompletableFuture<LockLostException> lost = lock.lost();
        first.close();
        outlastShortTtl(lock);
        forceUnlock(lock);
        lost.get();
        assertEquals(0, ForkJoinPool.commonPool().getQueuedSubmissionCount());
    }

    @Test
    void anInterruptAtAnyMomentLeavesNoLock() throws Exception {
        Client client = client();
        Random random = new Random(7);
        for (int turn = 0; turn < 200; turn++) {
            Task<Void> cycles = new Task<>(() -> {
                while (true) {
                    client.lock(name, LONG).close();
                }
            });
            LockSupport.parkNanos(random.nextInt(5_000_000));
            cycles.thread.interrupt();
            assertInstanceOf(InterruptedException.class, cycles.failure());
        }
        client.close();
        assertTrue(isFree());
    }
}
