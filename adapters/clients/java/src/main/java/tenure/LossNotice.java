package tenure;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import tenure.errors.LockLostException;
import tenure.internal.base.Threads;

/** Tells the program of a loss: by a future, and by interrupting the threads that have asked for it. */
final class LossNotice {
    private final Threads threads;
    private final Set<Thread> toInterrupt = new HashSet<>();
    private CompletableFuture<LockLostException> future;
    private LockLostException loss;
    private boolean hasEnded;

    LossNotice(Threads threads) {
        this.threads = threads;
    }

    synchronized CompletableFuture<LockLostException> future() {
        if (loss != null) {
            return CompletableFuture.completedFuture(loss);
        }
        if (future == null || future.isDone()) { // the program may have cancelled it
            future = new CompletableFuture<>();
        }
        return future;
    }

    synchronized void interruptOnLoss(Thread thread) {
        if (!hasEnded && toInterrupt.add(thread) && loss != null) {
            thread.interrupt();
        }
    }

    synchronized void onLoss(LockLostException cause) {
        loss = cause;
        toInterrupt.removeIf(Thread::isInterrupted); // that interrupt has another reason, so onEnd must keep it
        toInterrupt.forEach(Thread::interrupt);
        CompletableFuture<LockLostException> awaited = future;
        if (awaited != null) { // on a thread of its own, since a callback may block
            threads.start(() -> awaited.complete(cause));
        }
    }

    /** Takes back an interrupt that the work has not noticed, so that it does not hit the thread's next task. */
    synchronized void onEnd() {
        hasEnded = true;
        if (loss != null && toInterrupt.remove(Thread.currentThread())) {
            Thread.interrupted();
        }
    }
}
