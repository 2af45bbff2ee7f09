package tenure.internal.base;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.OptionalLong;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Inside the client, all times and durations are nanoseconds. */
public final class Time {
    public static final long MILLISECOND = 1_000_000;
    public static final long SECOND = 1000 * MILLISECOND;
    /** Longer than any program runs. A sum of several still fits a long. */
    public static final long FOREVER = 50 * 365 * 86_400L * SECOND;

    private static final SuspendAwareClock CLOCK =
        new SuspendAwareClock(System::nanoTime, System::currentTimeMillis, Time::readUptime);

    private Time() { }

    /** Reads a clock that begins at 0, never steps back, and counts while the machine is suspended. */
    public static long now() {
        return CLOCK.now();
    }

    /** Converts a duration. A negative one is 0. */
    public static long nanos(Duration duration) {
        return Math.max(0, Math.min(TimeUnit.NANOSECONDS.convert(duration), FOREVER));
    }

    /** Writes a duration for a server. It rounds up, so that only 0 is "0ms". */
    public static String format(long duration) {
        return (duration + MILLISECOND - 1) / MILLISECOND + "ms";
    }

    /** Waits for a future until a time, and returns whether it is done. An interrupt stays pending. */
    public static boolean awaitUninterruptibly(Future<?> future, long until) {
        boolean isInterrupted = false;
        while (!future.isDone() && now() < until) {
            try {
                future.get(until - now(), TimeUnit.NANOSECONDS);
            } catch (InterruptedException interrupt) {
                isInterrupted = true;
            } catch (ExecutionException | TimeoutException ended) {
                break;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
        return future.isDone();
    }

    private static OptionalLong readUptime() {
        try (InputStream file = new FileInputStream("/proc/uptime")) {
            String seconds = new String(file.readNBytes(64), UTF_8).split(" ")[0];
            return OptionalLong.of((long) (Double.parseDouble(seconds) * SECOND));
        } catch (IOException | NumberFormatException notLinux) {
            return OptionalLong.empty();
        }
    }
}
