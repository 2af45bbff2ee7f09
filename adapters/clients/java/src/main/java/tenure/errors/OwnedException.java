package tenure.errors;

/** The owner that a claim names already holds the lock. */
public final class OwnedException extends TenureException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with the code {@code owned}. */
    public OwnedException(String message) {
        super("owned", message);
    }
}
