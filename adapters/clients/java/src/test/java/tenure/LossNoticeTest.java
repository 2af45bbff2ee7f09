package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.Phaser;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;

@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class LossNoticeTest {
    private static final LockLostException LOSS = new LockLostException("a", "a test");

    private static LossNotice lostLock(Executor workers) {
        LossNotice notice = new LossNotice(workers);
        notice.interruptOnLoss();
        notice.onLoss(LOSS);
        return notice;
    }

    @Test
    void theEndOfTheLastLostLockClearsTheInterrupt() {
        LossNotice inner = lostLock(Runnable::run);
        LossNotice outer = lostLock(Runnable::run);
        inner.onEnd();
        assertTrue(Thread.currentThread().isInterrupted());
        outer.onEnd();
        assertFalse(Thread.interrupted());
    }

    @Test
    void anEarlierInterruptStays() {
        Thread.currentThread().interrupt();
        lostLock(Runnable::run).onEnd();
        assertTrue(Thread.interrupted());
    }

    @Test
    void aWorkerDeliversTheInterruptAndNoneAfterTheEnd() {
        List<Runnable> tasks = new ArrayList<>();
        LossNotice notice = lostLock(tasks::add);
        assertFalse(Thread.interrupted());
        notice.onEnd();
        tasks.get(0).run();
        assertFalse(Thread.interrupted());
    }

    @Test
    void anotherThreadThatEndsALostLockLeavesTheInterrupt() throws Exception {
        List<Runnable> tasks = new ArrayList<>();
        new ServerFixture.Task<>(Executors.callable(lostLock(tasks::add)::onEnd)).get();
        tasks.get(0).run();
        assertTrue(Thread.interrupted());
    }

    @Test
    void aLossIsToldAlthoughTheWorkersAcceptNoLaterTask() {
        List<Runnable> tasks = new ArrayList<>();
        LossNotice notice = new LossNotice(tasks::add);
        CompletableFuture<String> told = notice.newFuture().thenApply(TenureException::code);
        notice.onLoss(LOSS);
        List.copyOf(tasks).forEach(Runnable::run);
        assertEquals("lost", told.getNow(""));
    }

    @Test
    void aLossIsToldAlthoughNoThreadCanStart() {
        lostLock(task -> {
            throw new OutOfMemoryError("unable to create native thread");
        });
        assertTrue(Thread.interrupted());
    }

    @Test
    void aFutureThatIsCancelledOrBlocksAffectsNoOther() {
        LossNotice notice = new LossNotice(task -> new Thread(task).start());
        Phaser both = new Phaser(2);
        CompletableFuture<Void> first = notice.newFuture().thenRun(both::arriveAndAwaitAdvance);
        notice.newFuture().cancel(true);
        notice.newFuture().thenRun(both::arriveAndAwaitAdvance);
        notice.onLoss(LOSS);
        first.join();
        assertEquals(LOSS, notice.newFuture().getNow(null));
    }
}
