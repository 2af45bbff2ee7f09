package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tenure.errors.TenureException;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Transport;
import tenure.internal.settings.Settings;

/** The server is a mock that has only the zone "default". */
class ZoneTest {
    @Test
    void aDevServerThatTheFileDoesNotListServesTheDefaultZone(@TempDir Path folder) throws Exception {
        assertEquals("default", zoneUsed(folder, true, false));
    }

    @Test
    void anyOtherServerMustHaveTheZone(@TempDir Path folder) {
        assertEquals("unknown-zone", assertThrows(TenureException.class, () -> zoneUsed(folder, true, true)).code());
        assertEquals("unknown-zone", assertThrows(TenureException.class, () -> zoneUsed(folder, false, false)).code());
    }

    private static String zoneUsed(Path folder, boolean isDev, boolean isListed) throws Exception {
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.createContext("/", exchange -> serve(exchange, isDev));
        server.start();
        String address = "127.0.0.1:" + server.getAddress().getPort();
        String text = "zone = 'prod'\n" + (isListed ? "urls = '" + address + "'" : "");
        Path file = Files.writeString(folder.resolve("machine.toml"), text);
        Settings settings = Settings.load(Map.of("urls", address),
            Optional.of(Map.of("XDG_CONFIG_HOME", "" + folder, "TENURE_CLIENT_FILE", "" + file)));
        Threads threads = new Threads();
        Transport transport = new Transport(settings, 30 * Time.SECOND, threads, new Log(threads));
        try {
            return transport.send(new Request(Request.Kind.READ, "GET", Routes.lock("a", ""))).body().text("zone");
        } finally {
            transport.close();
            threads.close();
            server.stop(0);
        }
    }

    private static void serve(HttpExchange exchange, boolean isDev) throws IOException {
        boolean isKnown = !exchange.getRequestURI().getPath().startsWith("/v1/zones/");
        byte[] body = (isKnown ? "{\"zone\":\"default\"}" : "{\"code\":\"unknown-zone\"}").getBytes(UTF_8);
        exchange.getResponseHeaders().add("Content-Type", "application/" + (isKnown ? "json" : "problem+json"));
        exchange.getResponseHeaders().add("Tenure-Members", "{\"version\":\"1\",\"dev\":" + isDev + "}");
        exchange.sendResponseHeaders(isKnown ? 200 : 404, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }
}
