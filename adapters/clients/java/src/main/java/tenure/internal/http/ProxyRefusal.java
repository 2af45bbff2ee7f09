package tenure.internal.http;

import java.net.ConnectException;

/** A forward proxy has refused a tunnel. Its text is left out, because an error page may repeat the credentials. */
final class ProxyRefusal extends ConnectException {
    private static final long serialVersionUID = 1;

    private final int status;

    ProxyRefusal(int status) {
        this.status = status;
    }

    boolean needsCredentials() {
        return status == 407 || status == 401; // Tinyproxy's answer to a wrong password
    }

    @Override
    public String getMessage() {
        return needsCredentials()
            ? "the proxy requires valid credentials (status " + status
                + "): set TENURE_PROXY to http://USER:PASSWORD@HOST:PORT"
            : "the proxy answered with status " + status + ": check that it allows and reaches this address";
    }
}
