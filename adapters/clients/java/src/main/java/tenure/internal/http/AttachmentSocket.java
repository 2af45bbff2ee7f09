package tenure.internal.http;

import java.io.FilterOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.Proxy;
import java.net.Socket;
import java.net.SocketOption;
import java.net.URI;
import java.util.Map;
import java.util.function.Function;

/**
 * The connection of one attach request. A server takes a FIN or a close_notify on it for the end of the process. An
 * SSLSocket sends both by itself, after an error or its peer's close, so the socket below it must rule them out.
 */
public final class AttachmentSocket extends Socket {
    /** By name, since a JVM may lack the module jdk.net, which declares these options. */
    private static final Map<String, Integer> KEEPALIVE =
        Map.of("TCP_KEEPIDLE", 5, "TCP_KEEPINTERVAL", 2, "TCP_KEEPCOUNT", 3);

    private volatile boolean isRequestSent;
    private Http1 reader;

    public AttachmentSocket() {
        super(Proxy.NO_PROXY);
    }

    /** Reads until an accepted attachment ends. With unread data, the kernel would reset it at the process's end. */
    public void awaitEnd() throws IOException {
        setSoTimeout(0);
        reader.readChunks();
    }

    /** Resets the connection. If SO_LINGER were set earlier, the end of the process would be a reset too. */
    @Override
    public void close() {
        try {
            try {
                setSoLinger(true, 0);
            } finally {
                super.close();
            }
        } catch (IOException alreadyEnded) {
            // Nothing can be sent any more.
        }
    }

    @Override
    public void shutdownOutput() {
        // It would send a FIN.
    }

    @Override
    public OutputStream getOutputStream() throws IOException {
        return new FilterOutputStream(super.getOutputStream()) {
            @Override
            public void write(byte[] bytes, int offset, int length) throws IOException {
                if (!isRequestSent) {
                    out.write(bytes, offset, length);
                }
            }
        };
    }

    /** Returns a refusal, or the head of a response that stays open. */
    Response send(Route route, Trust trust, Function<String, Message> messageForAddress) throws IOException {
        enableKeepalive();
        Socket connection = route.connect(this, route.tlsContext(trust));
        String ip = getLocalAddress().getHostAddress().replaceFirst("%.*", "");
        Message message = messageForAddress.apply((ip.contains(":") ? "[" + ip + "]" : ip) + ":" + getLocalPort());
        Map<String, String> headers = message.headersFor(route.address());
        headers.putAll(Map.of("Host", route.hostHeader(), "Content-Length", Integer.toString(message.body().length)));
        String target = URI.create(route.address().prefix() + message.path()).toASCIIString();
        Http1.write(connection.getOutputStream(), message.method() + " " + target, headers, message.body());
        isRequestSent = true;
        reader = new Http1(connection.getInputStream());
        Response head = reader.readHead();
        if (head.status() != 200) {
            return reader.readRest(head);
        }
        reader.readChunk();
        return head;
    }

    @SuppressWarnings("unchecked")
    private void enableKeepalive() throws IOException {
        setKeepAlive(true);
        for (SocketOption<?> option : supportedOptions()) {
            if (KEEPALIVE.containsKey(option.name())) {
                setOption((SocketOption<Integer>) option, KEEPALIVE.get(option.name()));
            }
        }
    }
}
