package tenure.internal.cluster;

import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** Bounds the attempts that run at once. A burst of handshakes would make all time out. */
final class Turns {
    private static final int MAX = 32;

    private final Set<CompletableFuture<Void>> urgent = new LinkedHashSet<>();
    private final Set<CompletableFuture<Void>> ordinary = new LinkedHashSet<>();
    private int taken;

    /** The result completes at the caller's turn. Pass it to {@link #leave} once, even before that. */
    synchronized CompletableFuture<Void> enter(boolean isUrgent) {
        CompletableFuture<Void> turn = new CompletableFuture<>();
        (isUrgent ? urgent : ordinary).add(turn);
        admitNext();
        return turn;
    }

    synchronized void leave(CompletableFuture<Void> turn) {
        if (!urgent.remove(turn) && !ordinary.remove(turn)) {
            taken--;
            admitNext();
        }
    }

    synchronized boolean isBusy() {
        return taken > MAX / 2;
    }

    private void admitNext() {
        var queue = (urgent.isEmpty() ? ordinary : urgent).iterator();
        if (taken < MAX && queue.hasNext()) {
            taken++;
            queue.next().complete(null);
            queue.remove();
        }
    }
}
