package tenure.errors;

/** The program has closed the client. */
public final class ClientClosedException extends TenureException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with the code {@code closed}. */
    public ClientClosedException() {
        super("closed", "the client is closed");
    }
}
