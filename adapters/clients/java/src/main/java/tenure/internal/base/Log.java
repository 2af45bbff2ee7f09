package tenure.internal.base;

import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/** Writes to the logger "tenure". A handler may block in an outage, so renewals and timers log in the background. */
public final class Log {
    private static final int MAX_MESSAGES = 1000;
    private static final Pattern CONTROL = Pattern.compile("[\\p{Cc}\\p{Zl}\\p{Zp}]");

    private final System.Logger logger = System.getLogger("tenure");
    private final Set<String> warned = new HashSet<>();
    private final Executor background;

    public Log(Threads threads) {
        background = threads.fixedPool("log", 1, MAX_MESSAGES);
    }

    /** Keeps names from forging lines or steering a terminal. */
    public static String printable(String text) {
        return CONTROL.matcher(text).replaceAll(it -> "\\\\u" + HexFormat.of().toHexDigits(it.group().charAt(0)));
    }

    public void warn(String message) {
        logger.log(Level.WARNING, printable(message));
    }

    public void warnInBackground(String message) {
        background.execute(() -> warn(message));
    }

    public void warnOnce(String message) {
        if (isNew(message)) {
            warn(message);
        }
    }

    public void warnOnceInBackground(String message) {
        background.execute(() -> warnOnce(message));
    }

    public void debug(Supplier<String> message) {
        if (logger.isLoggable(Level.DEBUG)) {
            background.execute(() -> logger.log(Level.DEBUG, printable(message.get())));
        }
    }

    private synchronized boolean isNew(String message) {
        if (warned.size() == MAX_MESSAGES) {
            warned.clear();
        }
        return warned.add(message);
    }
}
