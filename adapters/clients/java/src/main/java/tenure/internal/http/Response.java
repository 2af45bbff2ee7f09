package tenure.internal.http;

import java.net.http.HttpHeaders;
import java.util.OptionalLong;

/** A whole HTTP response. */
public record Response(int status, HttpHeaders headers, String body) {
    public String header(String name) {
        return headers.firstValue(name).orElse("");
    }

    public boolean isServerError() {
        return status >= 500;
    }

    /** The position in the log, which only Tenure's answers have. */
    public OptionalLong index() {
        try {
            return headers.firstValueAsLong("Lock-Index");
        } catch (NumberFormatException foreign) {
            return OptionalLong.empty();
        }
    }
}
