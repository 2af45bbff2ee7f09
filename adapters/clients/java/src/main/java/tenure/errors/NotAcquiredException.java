package tenure.errors;

/** The lock is held, a limit is full or no item is ready: at once, or until the wait ended. */
public final class NotAcquiredException extends TenureException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with the server's code, such as {@code held} or {@code wait-timeout}. */
    public NotAcquiredException(String code, String message) {
        super(code, message);
    }
}
