package tenure.internal.settings;

import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** An API key of the form tnr_SECRET_AUTHORITY, or none. */
public record ApiKey(String text, String authority) {
    public static final ApiKey NONE = new ApiKey("", "");

    // A server ignores credentials of another form, and on loopback it then allows everything.
    private static final Pattern FORM = Pattern.compile("tnr_\\w+?(?:_(\\p{XDigit}{32}))?");

    /** Returns a source of the given key, or of the current one in "@FILE". */
    static Supplier<ApiKey> open(String given) {
        AtomicReference<ApiKey> last = new AtomicReference<>(read(given));
        if (!given.startsWith("@")) {
            return last::get;
        }
        return () -> {
            tryRead(given).ifPresent(last::set); // while the file is being replaced, the last key serves
            return last.get();
        };
    }

    static Optional<ApiKey> tryRead(String given) {
        try {
            return Optional.of(read(given));
        } catch (IllegalArgumentException unusable) {
            return Optional.empty();
        }
    }

    private static ApiKey read(String given) {
        String text = given.startsWith("@") ? Text.unquoted(Text.read(Text.path(given.substring(1)))) : given;
        Matcher parts = FORM.matcher(text);
        if (!parts.matches()) {
            throw new IllegalArgumentException("the API key is not one of Tenure's, which begin with tnr_");
        }
        return new ApiKey(text, Objects.toString(parts.group(1), "").toLowerCase(Locale.ROOT));
    }

    public boolean isPresent() {
        return !text.isEmpty();
    }

    boolean wasIssuedWithTls() {
        return text.startsWith("tnr_715c1a55");
    }

    @Override
    public String toString() {
        return Text.withoutSecrets(text);
    }
}
