package tenure.internal.http;

import java.io.IOException;
import java.net.http.HttpRequest;

/** Sends the requests of a pool, and keeps their connections for later ones. */
interface Connections {
    int MAX_BODY_BYTES = 64 << 20;

    static void checkSize(long bodyBytes) throws IOException {
        if (bodyBytes > MAX_BODY_BYTES) {
            throw new IOException("its answer is larger than 64 MiB");
        }
    }

    /** An interrupt closes the request's connection. */
    Response send(HttpRequest request, Exchange exchange) throws IOException, InterruptedException;

    /** Only while no request is open. */
    void close();
}
