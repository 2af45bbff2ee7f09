package tenure.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import tenure.internal.base.Threads;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;

class EndpointTest {
    private static final Message CHECK = Message.readinessCheck(ApiKey.NONE, false);

    private static void readRequest(Socket peer) throws IOException {
        peer.setSoTimeout(60_000);
        BufferedReader input = new BufferedReader(new InputStreamReader(peer.getInputStream(), UTF_8));
        List<String> head = input.lines().takeWhile(line -> !line.isEmpty()).toList();
        assertEquals(Optional.of("GET /readyz HTTP/1.1"), head.stream().findFirst());
    }

    private static void answer(Socket peer) throws IOException {
        peer.getOutputStream().write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}".getBytes(UTF_8));
    }

    @Test
    void aConnectionThatBringsALateAnswerIsUsedAgain() throws Exception {
        Threads threads = new Threads();
        Network network = new Network(new Trust(Optional.empty()), threads);
        try (ServerSocket slow = new ServerSocket(0, 100, InetAddress.getLoopbackAddress())) {
            Address address = new Address("http", "127.0.0.1", slow.getLocalPort(), 0, "", false);
            Endpoint endpoint = network.endpoint(address, slow.getInetAddress());
            Exchange late = network.start(endpoint, CHECK);
            try (Socket peer = slow.accept()) {
                readRequest(peer);
                late.markLate();
                endpoint.reconnect();
                answer(peer);
                late.response().get();
                network.start(endpoint, CHECK);
                readRequest(peer);
            }
            endpoint.close();
        } finally {
            network.close();
            threads.close();
        }
    }

    @Test
    void aTimeoutLeavesTheConnectionsOfACrowdThatGetsAnswers() throws Exception {
        Threads threads = new Threads();
        Network network = new Network(new Trust(Optional.empty()), threads);
        List<Socket> usual = new ArrayList<>();
        try (ServerSocket slow = new ServerSocket(0, 100, InetAddress.getLoopbackAddress())) {
            Address address = new Address("http", "127.0.0.1", slow.getLocalPort(), 0, "", false);
            Endpoint endpoint = network.endpoint(address, slow.getInetAddress());
            Message claim = new Message("GET", "/readyz", Map.of(), new byte[0], ApiKey.NONE, false, true);
            while (usual.size() < 16) {
                network.start(endpoint, claim);
                usual.add(slow.accept());
            }
            Exchange further = network.start(endpoint, claim);
            try (Socket peer = slow.accept()) {
                readRequest(peer);
                answer(peer);
                further.response().get();
                endpoint.onTimeout(false);
                network.start(endpoint, claim);
                readRequest(peer);
            }
            endpoint.close();
        } finally {
            network.close();
            threads.close();
            for (Socket socket : usual) {
                socket.close();
            }
        }
    }

    /** HttpClient does not document when it asks for the length of a body. */
    @Test
    void aRequestWithoutABodyIsConnectedAfterItsHandshakeAndBeforeItsAnswer() throws Exception {
        Threads threads = new Threads();
        Network network = new Network(new Trust(Optional.empty()), threads);
        try (ServerSocket silent = new ServerSocket(0, 100, InetAddress.getLoopbackAddress())) {
            for (String scheme : List.of("http", "https")) {
                Address address = new Address(scheme, "127.0.0.1", silent.getLocalPort(), 0, "", false);
                Endpoint endpoint = network.endpoint(address, silent.getInetAddress());
                Exchange exchange = network.start(endpoint, CHECK);
                try (Socket peer = silent.accept()) {
                    peer.getInputStream().read();
                    assertEquals(scheme.equals("http"), exchange.connected().isDone());
                    assertFalse(exchange.response().isDone());
                }
                endpoint.close();
            }
        } finally {
            network.close();
            threads.close();
        }
    }
}
