package tenure;

import java.util.Map;
import java.util.WeakHashMap;

/** Interrupts one thread for all its locks, which share its one interrupt flag. */
final class LossInterrupter {
    private static final ThreadLocal<LossInterrupter> OF_THREAD = ThreadLocal.withInitial(LossInterrupter::new);

    private final Thread thread = Thread.currentThread();
    /** The locks that the program has not ended, and whether each is lost. */
    private final Map<LossNotice, Boolean> open = new WeakHashMap<>();
    private boolean hasSetFlag;

    private LossInterrupter() { }

    static LossInterrupter register(LossNotice lock) {
        LossInterrupter own = OF_THREAD.get();
        synchronized (own) {
            own.open.putIfAbsent(lock, false);
        }
        return own;
    }

    boolean isOfCurrentThread() {
        return thread == Thread.currentThread();
    }

    synchronized void onLoss(LossNotice lock) {
        if (open.replace(lock, false, true)) {
            hasSetFlag |= !thread.isInterrupted();
            thread.interrupt();
        }
    }

    /** After the last lost lock, takes back an interrupt that the work has not noticed: it would hit the next task. */
    synchronized void onEnd(LossNotice lock) {
        if (open.remove(lock) == null || open.containsValue(true)) {
            return;
        }
        if (isOfCurrentThread() && hasSetFlag) {
            Thread.interrupted();
        }
        hasSetFlag = false;
        if (isOfCurrentThread() && open.isEmpty()) {
            OF_THREAD.remove(); // or a container's thread would keep this class loaded
        }
    }
}
