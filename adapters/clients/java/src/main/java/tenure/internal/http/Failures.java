package tenure.internal.http;

import java.net.ConnectException;
import java.security.cert.CertificateException;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;

/** Classifies the exceptions of HttpClient, which wraps them in various ways. */
public final class Failures {
    private Failures() { }

    public static boolean isUntrusted(Throwable failure) {
        return causes(failure).anyMatch(CertificateException.class::isInstance);
    }

    public static boolean isUnreachable(Throwable failure) {
        return !isUntrusted(failure) && causes(failure).anyMatch(ConnectException.class::isInstance);
    }

    public static boolean needsProxyCredentials(Throwable failure) {
        return causes(failure).anyMatch(it -> it instanceof ProxyRefusal refusal && refusal.needsCredentials());
    }

    public static String describe(Throwable failure) {
        Optional<String> message = causes(failure).map(Throwable::getMessage).filter(Objects::nonNull).findFirst();
        return message.orElse(isUnreachable(failure) ? "cannot connect" : failure.toString());
    }

    private static Stream<Throwable> causes(Throwable failure) {
        return Stream.iterate(failure, Objects::nonNull, Throwable::getCause).limit(16);
    }
}
