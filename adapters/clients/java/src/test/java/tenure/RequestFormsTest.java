package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import tenure.errors.TenureException;

/** The server is a mock of an older one, behind a proxy that merges slashes. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class RequestFormsTest {
    private final List<String> requests = new CopyOnWriteArrayList<>();
    private volatile boolean ignoresNextClaim;
    private HttpServer server;
    private Client client;

    @BeforeEach
    void start() throws IOException {
        server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.createContext("/", this::serve);
        server.start();
        client = ServerFixture.builder(server.getAddress().getPort()).patience(Duration.ofSeconds(10)).build();
    }

    @AfterEach
    void stop() {
        client.close();
        server.stop(0);
    }

    @Test
    void eachRequestBeginsWithItsNamesInTheQuery() throws Exception {
        client.lock("a/b:c").release();
        client.removeLimit("per-repo/web");
        client.push("q", "a");
        assertEquals(List.of(
            "POST /v1/locks/-?name=a%2Fb%3Ac", "POST /v1/locks/a%2Fb%3Ac",
            "DELETE /v1/locks/-?name=a%2Fb%3Ac", "DELETE /v1/locks/a%2Fb%3Ac",
            "DELETE /v1/limits/-/overrides/-?name=per-repo&name=web", "DELETE /v1/limits/per-repo/overrides/web",
            "POST /v1/queues/-/items?name=q", "POST /v1/queues/q/items"), requests);
    }

    @Test
    void aClaimWithoutANameInItsPathFallsBackToo() throws Exception {
        client.lockAll(List.of("a", "b"), new LockOptions().withoutRenewal());
        assertEquals(List.of("POST /v1/locks", "POST /v1/locks"), requests);
    }

    @Test
    void aRawRequestIsSentOnceAsItIs() {
        assertThrows(TenureException.class, () -> client.request("GET", "/v1/locks/-?name=a", Map.of()));
        assertEquals(List.of("GET /v1/locks/-?name=a"), requests);
    }

    @Test
    void theGrantOfAChangedNameIsWithdrawn() {
        String message = assertThrows(TenureException.class, () -> client.lock("s3://bucket")).getMessage();
        assertTrue(message.contains("s3://bucket to s3:/bucket"), message);
        client.close();
        assertTrue(requests.contains("POST /v1/claims:withdraw"));
    }

    @Test
    void silenceDuringAWaitUsesUpNoPatience() throws Exception {
        ignoresNextClaim = true;
        client.lock("a", new LockOptions().ttl(Duration.ofHours(1)).withoutRenewal());
        String usual = "POST /v1/locks/-?name=a";
        assertEquals(List.of(usual, "POST /v1/locks/a", usual, "POST /v1/locks/a"), requests);
    }

    private void serve(HttpExchange exchange) throws IOException {
        requests.add(exchange.getRequestMethod() + " " + exchange.getRequestURI());
        boolean asksAgain = new String(exchange.getRequestBody().readAllBytes(), UTF_8).contains("ask_again");
        boolean hasName = exchange.getRequestURI().getQuery() != null;
        if (hasName || asksAgain) {
            answer(exchange, 400, "{'code':'unknown-field','field':'" + (hasName ? "name" : "ask_again") + "'}");
        } else if (ignoresNextClaim) {
            ignoresNextClaim = false;
        } else {
            String lock = exchange.getRequestURI().getPath().replace("/v1/locks/", "").replace("//", "/");
            answer(exchange, 200, "{'lock':'" + lock + "','token':'t','fence':1}");
        }
    }

    private static void answer(HttpExchange exchange, int status, String json) throws IOException {
        byte[] body = json.replace('\'', '"').getBytes(UTF_8);
        exchange.getResponseHeaders().add("Content-Type", "application/" + (status == 200 ? "json" : "problem+json"));
        exchange.sendResponseHeaders(status, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }
}
