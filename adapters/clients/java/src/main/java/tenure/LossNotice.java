package tenure;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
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
        Map<Boolean, List<CompletableFuture<LockLostException>>> byUse =
            futures.stream().collect(Collectors.partitioningBy(future -> future.getNumberOfDependents() > 0));
        byUse.get(true).forEach(future -> deliver(() -> future.complete(cause)));
        if (!byUse.get(false).isEmpty()) {
            deliver(() -> byUse.get(false).forEach(future -> future.complete(cause)));
        }
    }

    /**
     * Only other threads are still interrupted for an earlier loss. This may wait for an interrupt, so the caller must
     * not have the lease's monitor.
     */
    void onEnd() {
        boolean isLost;
        synchronized (this) {
            hasEnded = true;
            isLost = loss != null;
        }
        interrupters.stream().filter(it -> !isLost || it.isOfCurrentThread()).forEach(it -> it.onEnd(this));
    }

    private synchronized boolean hasEnded() {
        return hasEnded;
    }

    private void deliver(Runnable notice) {
        try {
            workers.execute(notice);
        } catch (OutOfMemoryError noFurtherThread) { // which may be why the renewals have failed
            notice.run();
        }
    }
}
