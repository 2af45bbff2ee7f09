package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Which configured server gets new requests: one that was clearly quicker twice in a row, else the last to answer. */
final class Preference {
    /** It precedes the first measurement, and the one that confirms a quicker server. */
    private static final long EARLY_PAUSE = 10 * SECOND;
    private static final long PAUSE = 300 * SECOND;
    /** A quicker server saves this time and a fifth, so that clients stay spread over a site's servers. */
    private static final long MIN_GAIN = 2 * MILLISECOND;

    /** Chosen servers that have served nothing since. A quorum-only server passes checks too. */
    private final Set<Server> unproven = new HashSet<>();
    private volatile Server server;
    /** It was measured to be quickest. Answers to claims that still wait at another server must not undo that. */
    private boolean isChosen;
    private List<Server> winners = List.of();
    private long nextMeasurement = FOREVER;

    /** The result of a server's checks. Without a group, it has failed them. */
    record Timing(Server server, String group, long roundTrip) {
        /** Another cluster would grant the same locks again. */
        boolean beats(Timing other) {
            return !group.isEmpty() && group.equals(other.group)
                && other.roundTrip - roundTrip >= Math.max(MIN_GAIN, other.roundTrip / 5);
        }
    }

    Preference(Server first) {
        server = first;
    }

    Server server() {
        return server;
    }

    /** Returns whether to measure the servers. So an idle client measures nothing. */
    synchronized boolean onServed(Server served, long now) {
        server = isChosen ? server : served;
        unproven.remove(served);
        boolean isDue = now >= nextMeasurement;
        if (isDue || nextMeasurement == FOREVER) {
            nextMeasurement = now + (isDue ? PAUSE : EARLY_PAUSE);
        }
        return isDue;
    }

    synchronized void failOverTo(Server next, long now) {
        nextMeasurement = isChosen ? now + EARLY_PAUSE : nextMeasurement;
        server = next;
        isChosen = false;
        winners = List.of();
    }

    /** Takes a measurement, at whose beginning the first server was preferred. */
    synchronized void compare(List<Timing> timings, long now) {
        List<Server> earlier = winners;
        winners = timings.stream().filter(it -> it.beats(timings.get(0)) && !unproven.contains(it.server()))
            .sorted(Comparator.comparingLong(Timing::roundTrip)).map(Timing::server).toList();
        winners.stream().filter(earlier::contains).findFirst().ifPresent(quickest -> {
            server = quickest;
            unproven.add(quickest);
            isChosen = true;
            winners = List.of();
        });
        if (!winners.isEmpty()) {
            nextMeasurement = now + EARLY_PAUSE;
        }
    }
}
