package tenure.errors;

/** Another client may have the lock. */
public final class LockLostException extends TenureException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with the code {@code lost}. */
    public LockLostException(String lock, String reason) {
        super("lost", "the lock " + lock + " is lost: " + reason);
    }
}
