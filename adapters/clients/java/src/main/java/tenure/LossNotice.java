package tenure;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import tenure.errors.LockLostException;

/** Tells the program of a loss: by futures, and by interrupting the threads that have asked for it. */
final class LossNotice {
    private final Executor workers;
    private final Set<LossInterrupter> interrupters = new CopyOnWriteArraySet<>();
    private final List<CompletableFuture<LockLostException>> futures = new ArrayList<>();
    private LockLostException loss;
    private boolean hasEnded;

    LossNotice(Executor workers) {
        this.workers = workers;
    }

    /** Each caller gets its own, so that cancelling it affects no other. */
    synchronized CompletableFuture<LockLostException> newFuture() {
        if (loss != null) {
            return CompletableFuture.completedFuture(loss);
        }
        if (Integer.bitCount(futures.size()) == 1) { // whenever the list has doubled
            futures.removeIf(Future::isDone);
        }
        CompletableFuture<LockLostException> future = new CompletableFuture<>();
        futures.add(future);
        return future;
    }

    void interruptOnLoss() {
        LossInterrupter interrupter = LossInterrupter.register(this);
        synchronized (this) {
            interrupters.add(interrupter);
            if (loss == null && !hasEnded) {
                return;
            }
        }
        if (hasEnded()) {
            interrupter.onEnd(this);
        } else {
            interrupter.onLoss(this);
        }
    }

    /** A callback may block, and so may an interrupt, which closes the channel that its thread is using. */
    synchronized void onLoss(LockLostException cause) {
        loss = cause;
        interrupters.forEach(interrupter -> deliver(() -> interrupter.onLoss(this)));
        if (!futures.isEmpty()) {
            deliver(() -> futures.forEach(future -> complete(future, cause)));
        }
    }

    /** No interrupt follows this call. It may wait for one, so the caller must not have the lease's monitor. */
    void onEnd() {
        synchronized (this) {
            hasEnded = true;
        }
        interrupters.forEach(interrupter -> interrupter.onEnd(this));
    }

    private synchronized boolean hasEnded() {
        return hasEnded;
    }

    private void complete(CompletableFuture<LockLostException> future, LockLostException cause) {
        if (future.getNumberOfDependents() == 0) {
            future.complete(cause);
        } else {
            deliver(() -> future.complete(cause));
        }
    }

    private void deliver(Runnable notice) {
        try {
            workers.execute(notice);
        } catch (OutOfMemoryError noFurtherThread) { // which may be why the renewals have failed
            notice.run();
        }
    }
}
