package tenure.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class Http1Test {
    private static final String OK = "HTTP/1.1 200 OK\r\nlock-index:  7\r\n";
    private static final String SIZED = OK + "content-length: 3\r\n\r\na\u00e9";
    private static final String CHUNKED =
        OK + "Transfer-Encoding: chunked\r\n\r\n1;x=y\r\na\r\n2\r\n\u00e9\r\n0\r\nTrailer: 1\r\n\r\n";

    private static Response read(String method, String text) throws IOException {
        return new Http1(new ByteArrayInputStream(text.getBytes(UTF_8))).readResponse(method);
    }

    @Test
    void eachFramingGivesTheSameResponse() throws IOException {
        for (String text : List.of(SIZED + "x", CHUNKED + "x", OK + "\r\na\u00e9", "HTTP/1.1 103\r\n\r\n" + SIZED)) {
            Response response = read("GET", text);
            assertEquals("200 7 a\u00e9", response.status() + " " + response.index().orElse(0) + " " + response.body());
        }
        assertEquals("", read("HEAD", SIZED).body() + read("GET", "HTTP/1.1 204 \r\n\r\nx").body());
    }

    @Test
    void aResponseThatIsCutAnywhereFails() {
        for (String text : List.of(SIZED, CHUNKED)) {
            for (int length = 0; length < text.length(); length++) {
                String cut = text.substring(0, length);
                assertThrows(IOException.class, () -> read("GET", cut), cut);
            }
        }
    }

    @Test
    void aMalformedOrEndlessResponseFails() {
        Map.of(
            "SSH-2.0\r\n", "not HTTP",
            OK + "Content-Length: -1\r\n\r\n", "not HTTP",
            OK + "Content-Length: 4294967297\r\n\r\na", "64 MiB",
            "HTTP/1.1 100\n\n".repeat(30_000), "256 KiB")
            .forEach((text, reason) ->
                assertTrue(assertThrows(IOException.class, () -> read("GET", text)).getMessage().contains(reason)));
    }
}
