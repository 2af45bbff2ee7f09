package tenure.errors;

/** No trusted server has answered in time. The request may have taken effect. */
public final class UnavailableException extends TenureException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with the code {@code unavailable}. */
    public UnavailableException(String message) {
        super("unavailable", message);
    }
}
