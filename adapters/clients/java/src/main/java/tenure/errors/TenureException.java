package tenure.errors;

import java.util.List;

/** A server has refused a request, or the client cannot complete it. */
public class TenureException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The cause, for programs. */
    private final String code;

    /** Creates an exception with a code for programs, and a message for people. */
    public TenureException(String code, String message) {
        super(message + " (" + code + ")");
        this.code = code;
    }

    /** Returns a code of the HTTP API, such as {@code forbidden}, or that of a subclass. */
    public String code() {
        return code;
    }

    /** Returns whether the code is one of these. */
    public boolean hasCode(String... codes) {
        return List.of(codes).contains(code);
    }
}
