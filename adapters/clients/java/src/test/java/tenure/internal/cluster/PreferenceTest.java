package tenure.internal.cluster;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tenure.internal.cluster.Preference.Timing;

class PreferenceTest {
    private final List<Server> servers = Stream.generate(() -> new Server(null, null, null)).limit(3).toList();
    private final Preference preference = new Preference(servers.get(0));
    private final List<Timing> win = timings("Home", 80, 20, 10);

    private List<Timing> timings(String groupOfOthers, long... millis) {
        return IntStream.range(0, 3)
            .mapToObj(at -> new Timing(servers.get(at), at == 0 ? "Home" : groupOfOthers, millis[at] * MILLISECOND))
            .toList();
    }

    @Test
    void onlyTwoClearWinsInARowMoveAClient() {
        for (var noWin : List.of(timings("Home", 2, 1, 1), timings("Home", 80, 65, 65), timings("Other", 80, 1, 1))) {
            preference.compare(win, 0);
            preference.compare(noWin, 0);
            assertEquals(0, servers.indexOf(preference.server()));
        }
        preference.compare(win, 0);
        preference.compare(win, 0);
        preference.onServed(servers.get(0), 0); // a claim still waits there
        assertEquals(2, servers.indexOf(preference.server()));
        preference.failOverTo(servers.get(0), 0);
        preference.onServed(servers.get(1), 0);
        assertEquals(1, servers.indexOf(preference.server()));
    }

    @Test
    void aQuickServerThatServesNothingIsChosenOnce() {
        for (int expected : List.of(2, 1)) {
            preference.compare(win, 0);
            preference.compare(win, 0);
            assertEquals(expected, servers.indexOf(preference.server()));
            preference.failOverTo(servers.get(0), 0);
        }
    }

    @Test
    void onlyTheFirstMeasurementAndAConfirmationComeEarly() {
        IntStream due = IntStream.range(0, 400).filter(time -> preference.onServed(servers.get(0), time * SECOND));
        assertEquals(List.of(10, 310), due.boxed().toList());
        preference.compare(win, 400 * SECOND);
        assertTrue(preference.onServed(servers.get(0), 410 * SECOND));
        preference.compare(win, 410 * SECOND);
        assertFalse(preference.onServed(servers.get(0), 700 * SECOND));
    }
}
