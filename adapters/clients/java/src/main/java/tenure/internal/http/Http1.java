package tenure.internal.http;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static tenure.internal.http.Connections.MAX_BODY_BYTES;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.http.HttpHeaders;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** One request and its response in HTTP/1.1 (RFC 9112). Errors quote nothing, since a proxy may repeat a password. */
final class Http1 {
    private static final int MAX_HEAD_BYTES = 256 << 10;

    private final InputStream input;
    private final ByteArrayOutputStream body = new ByteArrayOutputStream();
    private int headBytes;

    Http1(InputStream input) {
        this.input = new BufferedInputStream(input);
    }

    /** The caller has checked that no text has a line end. */
    static void write(OutputStream output, String methodAndTarget, Map<String, String> headers, byte[] content)
            throws IOException {
        StringBuilder head = new StringBuilder(methodAndTarget + " HTTP/1.1\r\n");
        headers.forEach((name, value) -> head.append(name + ": " + value + "\r\n"));
        ByteArrayOutputStream whole = new ByteArrayOutputStream();
        whole.write((head + "\r\n").getBytes(ISO_8859_1));
        whole.write(content);
        whole.writeTo(output);
    }

    /** Reads a response up to its body. */
    Response readHead() throws IOException {
        while (true) {
            int status = Integer.parseInt(expect(readLine(), "HTTP/1\\.[01] \\d{3}( .*)?").split(" ")[1]);
            HttpHeaders headers = readHeaders();
            if (status / 100 != 1) {
                return new Response(status, headers, "");
            }
        }
    }

    Response readResponse(String method) throws IOException {
        Response head = readHead();
        if (method.equals("HEAD") || head.status() == 204 || head.status() == 304) {
            return head;
        }
        return readRest(head);
    }

    Response readRest(Response head) throws IOException {
        if (head.header("Transfer-Encoding").equalsIgnoreCase("chunked")) {
            readChunks();
        } else if (!head.header("Content-Length").isEmpty()) {
            readBody(Long.parseLong(expect(head.header("Content-Length"), "\\d{1,15}")));
        } else {
            body.write(input.readNBytes(MAX_BODY_BYTES + 1));
            Connections.checkSize(body.size());
        }
        return new Response(head.status(), head.headers(), body.toString(UTF_8));
    }

    /** Reads the rest of a chunked body. */
    void readChunks() throws IOException {
        for (long size = readChunkSize(); size > 0; size = readChunkSize()) {
            readChunkData(size);
        }
        readHeaders();
    }

    void readChunk() throws IOException {
        readChunkData(readChunkSize());
    }

    private void readChunkData(long size) throws IOException {
        readBody(size);
        expect(readLine(), "");
    }

    private HttpHeaders readHeaders() throws IOException {
        Map<String, List<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        for (String line = readLine(); !line.isEmpty(); line = readLine()) {
            String[] parts = expect(line, "(?s)[!-9;-~]+:.*").split(":", 2);
            headers.computeIfAbsent(parts[0], name -> new ArrayList<>()).add(parts[1]);
        }
        return HttpHeaders.of(headers, (name, value) -> true);
    }

    private long readChunkSize() throws IOException {
        headBytes = 0;
        return Long.parseLong(expect(readLine().split(";", 2)[0].strip(), "\\p{XDigit}{1,15}"), 16);
    }

    private void readBody(long length) throws IOException {
        long total = body.size() + length;
        Connections.checkSize(total);
        body.write(input.readNBytes((int) length));
        if (body.size() < total) {
            throw new EOFException("the connection was closed");
        }
    }

    private String readLine() throws IOException {
        StringBuilder line = new StringBuilder();
        for (int next = input.read(); next != '\n'; next = input.read()) {
            if (next < 0 || ++headBytes > MAX_HEAD_BYTES) {
                throw new IOException(next < 0 ? "the connection was closed" : "its headers are larger than 256 KiB");
            }
            line.append((char) next);
        }
        return line.toString().stripTrailing();
    }

    private static String expect(String text, String form) throws IOException {
        if (!text.matches(form)) {
            throw new IOException("its answer is not HTTP: check the port");
        }
        return text;
    }
}
