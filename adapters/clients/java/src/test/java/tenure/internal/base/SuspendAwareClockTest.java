package tenure.internal.base;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static tenure.internal.base.Time.SECOND;

import java.util.OptionalLong;
import org.junit.jupiter.api.Test;

class SuspendAwareClockTest {
    private long monotonic = -7 * SECOND;
    private long wallMillis = 1_800_000_000_000L;
    private long uptime = 99 * SECOND;

    @Test
    void onLinuxASuspendCountsAndAStepOfTheWallClockDoesNot() {
        SuspendAwareClock clock =
            new SuspendAwareClock(() -> monotonic, () -> wallMillis, () -> OptionalLong.of(uptime));
        wallMillis += 3_600_000;
        assertEquals(0, clock.now());
        monotonic += SECOND;
        wallMillis += 60_000;
        uptime += 60 * SECOND;
        assertEquals(60 * SECOND, clock.now());
    }

    @Test
    void elsewhereOnlyAJumpForwardCounts() {
        SuspendAwareClock clock = new SuspendAwareClock(() -> monotonic, () -> wallMillis, OptionalLong::empty);
        wallMillis -= 3_600_000;
        assertEquals(0, clock.now());
        wallMillis += 60_000;
        assertEquals(60 * SECOND, clock.now());
    }
}
