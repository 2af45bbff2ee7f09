package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import javax.net.ServerSocketFactory;

/** A TCP proxy that can drop what passes through it. */
final class Relay implements AutoCloseable {
    private final ServerSocket listener;
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private final StringBuffer requests = new StringBuffer();
    private volatile boolean dropsRequests;
    private volatile boolean dropsAnswers;

    Relay(ServerSocketFactory factory, int target) throws IOException {
        this(factory, target, "");
    }

    /** With an answer to CONNECT, it is a forward proxy whose tunnels all lead to the target. */
    Relay(ServerSocketFactory factory, int target, String connectAnswer) throws IOException {
        listener = factory.createServerSocket(0, 200, InetAddress.getLoopbackAddress());
        threads.submit(() -> {
            while (true) {
                Socket client = listener.accept();
                if (!connectAnswer.isEmpty()) {
                    new BufferedReader(new InputStreamReader(client.getInputStream(), UTF_8)).lines()
                        .takeWhile(line -> !line.isEmpty()).forEach(line -> requests.append(line + "\n"));
                    client.getOutputStream().write(("HTTP/1.0 " + connectAnswer + "\r\n\r\n").getBytes(UTF_8));
                }
                Socket server = new Socket(InetAddress.getLoopbackAddress(), target);
                sockets.addAll(List.of(client, server));
                threads.submit(() -> copy(client, server, true));
                threads.submit(() -> copy(server, client, false));
            }
        });
    }

    int port() {
        return listener.getLocalPort();
    }

    String requests() {
        return requests.toString();
    }

    int connections() {
        return sockets.size() / 2;
    }

    boolean hasConnections() {
        return !sockets.stream().allMatch(Socket::isClosed);
    }

    void dropAnswers() {
        dropsAnswers = true;
    }

    void dropAll() {
        dropsRequests = true;
        dropsAnswers = true;
    }

    void restore() {
        dropsAnswers = false;
        dropsRequests = false;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        for (Socket socket : sockets) {
            socket.close();
        }
        threads.shutdown();
    }

    private Void copy(Socket from, Socket to, boolean isRequest) throws IOException {
        try (from; to) {
            to.setTcpNoDelay(true);
            byte[] bytes = new byte[65_536];
            InputStream input = from.getInputStream();
            boolean hasDropped = false;
            for (int length = input.read(bytes); length > 0; length = input.read(bytes)) {
                hasDropped |= isRequest ? dropsRequests : dropsAnswers;
                requests.append(isRequest ? new String(bytes, 0, length, UTF_8) : "");
                if (!hasDropped) {
                    to.getOutputStream().write(bytes, 0, length);
                }
            }
        }
        return null;
    }
}
