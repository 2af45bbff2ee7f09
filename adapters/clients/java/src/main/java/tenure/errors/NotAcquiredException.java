package tenure.errors;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/** The lock is held, a limit is full or no item is ready: at once, or until the wait ended. */
public final class NotAcquiredException extends TenureException {
    private static final long serialVersionUID = 1;

    private final transient List<Blocker> blockers;

    /**
     * A holder that has blocked the claim. Servers before version 0.4 tell only its name and fencing token.
     *
     * @param holder the name of its client
     * @param fence its fencing token
     * @param user the user who claimed the lock, or an empty string
     * @param owner the owner that its claim named, or an empty string
     * @param remaining the time until it expires, unless it is renewed
     */
    public record Blocker(String holder, long fence, String user, String owner, Optional<Duration> remaining) {
    }

    /** Creates an exception with the server's code, such as {@code held} or {@code wait-timeout}. */
    public NotAcquiredException(String code, String message) {
        this(code, message, List.of());
    }

    /** Creates an exception that names the holders. */
    public NotAcquiredException(String code, String message, List<Blocker> blockers) {
        super(code, message);
        this.blockers = List.copyOf(blockers);
    }

    /** Returns up to three holders. A deserialized exception has none. */
    public List<Blocker> blockers() {
        return blockers == null ? List.of() : blockers;
    }
}
