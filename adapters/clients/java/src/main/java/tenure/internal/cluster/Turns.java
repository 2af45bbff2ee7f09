package tenure.internal.cluster;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** Bounds the attempts that connect, or have no spare file. A burst of handshakes would make all time out. */
final class Turns {
    private static final int MAX = 32;
    private static final long SPARE_FILES = fileLimit() / 4;
    /** The turns of all clients whose attempt has a spare file. */
    private static final Set<CompletableFuture<Void>> WITH_SPARE_FILE = ConcurrentHashMap.newKeySet();

    private final Set<CompletableFuture<Void>> urgent = new LinkedHashSet<>();
    private final Set<CompletableFuture<Void>> ordinary = new LinkedHashSet<>();
    private final Set<CompletableFuture<Void>> taken = new HashSet<>();

    private static long fileLimit() {
        try {
            String limits = Files.readString(Path.of("/proc/self/limits"));
            return Long.parseLong(limits.replaceFirst("(?s).*open files +(\\d+).*", "$1"));
        } catch (IOException | NumberFormatException notLinux) {
            return 8192; // macOS and Windows let Java open more
        }
    }

    static boolean tryTakeSpareFile(CompletableFuture<Void> turn) {
        return WITH_SPARE_FILE.size() < SPARE_FILES && WITH_SPARE_FILE.add(turn) || WITH_SPARE_FILE.contains(turn);
    }

    /** The result completes at the caller's turn. Pass it to {@link #leave}, even before that. */
    synchronized CompletableFuture<Void> enter(boolean isUrgent) {
        CompletableFuture<Void> turn = new CompletableFuture<>();
        (isUrgent ? urgent : ordinary).add(turn);
        admitNext();
        return turn;
    }

    void leave(CompletableFuture<Void> turn) {
        WITH_SPARE_FILE.remove(turn);
        passOn(turn);
    }

    synchronized void passOn(CompletableFuture<Void> turn) {
        if (!urgent.remove(turn) && !ordinary.remove(turn) && taken.remove(turn)) {
            admitNext();
        }
    }

    private void admitNext() {
        var queue = (urgent.isEmpty() ? ordinary : urgent).iterator();
        if (taken.size() < MAX && queue.hasNext()) {
            CompletableFuture<Void> turn = queue.next();
            queue.remove();
            taken.add(turn);
            turn.complete(null);
        }
    }
}
