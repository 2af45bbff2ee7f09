package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import com.sun.net.httpserver.HttpServer;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import tenure.internal.base.Json;

@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class PaceTest {
    private static final Reply FAR = suggest("13999");

    private record Reply(int status, String body) { }

    @Test
    void aDistantClaimAsksRarelyExceptAfterAFailure() throws Exception {
        assertEquals(
            "2000ms 13999ms 2000ms 13999ms 2000ms 2000ms",
            askedAgain(new LockOptions(), FAR, suggest("null"), FAR, new Reply(504, "timeout"), FAR));
    }

    @Test
    void aClaimIgnoresAnUnfitSuggestion() throws Exception {
        assertEquals(
            "2000ms 2000ms 2000ms 2000ms 2000ms",
            askedAgain(new LockOptions(), suggest("1"), suggest("14001"), suggest("\"3000\""), suggest("3000.5")));
        assertEquals("2000ms 2000ms", askedAgain(new LockOptions().timeout(Duration.ofSeconds(40)), FAR));
    }

    private static Reply suggest(String millis) {
        return new Reply(202, "{\"ask_again_ms\":" + millis + "}");
    }

    /** The field ask_again of each attempt of a claim that gets these replies, and then its grant. */
    private static String askedAgain(LockOptions options, Reply... replies) throws Exception {
        Reply grant = new Reply(200, "{\"lock\":\"a\",\"token\":\"t\",\"fence\":1}");
        List<String> asked = new CopyOnWriteArrayList<>();
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.createContext("/v1/locks", exchange -> {
            Reply reply = asked.size() < replies.length ? replies[asked.size()] : grant;
            Json.parse(new String(exchange.getRequestBody().readAllBytes(), UTF_8))
                .ifPresent(claim -> asked.add(claim.text("ask_again")));
            exchange.getResponseHeaders().add("Content-Type", "application/json");
            exchange.sendResponseHeaders(reply.status(), reply.body().length());
            exchange.getResponseBody().write(reply.body().getBytes(UTF_8));
            exchange.close();
        });
        server.start();
        try (Client client = ServerFixture.builder(server.getAddress().getPort()).build()) {
            client.lock("a", options.ttl(Duration.ofHours(1)).withoutRenewal());
            return String.join(" ", asked);
        } finally {
            server.stop(0);
        }
    }
}
