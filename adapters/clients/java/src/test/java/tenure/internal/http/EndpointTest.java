package tenure.internal.http;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tenure.internal.base.Threads;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;

class EndpointTest {
    /** The peer finishes no handshake, so no claim is ever written. */
    @Test
    void waitingClaimsTakeTurnsToConnectAndOtherRequestsPassThem() throws Exception {
        Threads threads = new Threads();
        Network network = new Network(new Trust(Optional.empty()), threads);
        List<Socket> accepted = new ArrayList<>();
        try (ServerSocket silent = new ServerSocket(0, 100, InetAddress.getLoopbackAddress())) {
            Address address = new Address("https", "127.0.0.1", silent.getLocalPort(), 0, "", false);
            Endpoint endpoint = network.endpoint(address, silent.getInetAddress());
            Message claim = new Message("POST", "/", Map.of(), new byte[1], ApiKey.NONE, false, true);
            Stream.generate(() -> claim).limit(60).forEach(it -> network.start(endpoint, it));
            silent.setSoTimeout(60_000);
            while (accepted.size() < 32) {
                accepted.add(silent.accept());
            }
            network.start(endpoint, Message.readinessCheck(ApiKey.NONE, false));
            accepted.add(silent.accept());
            silent.setSoTimeout(500);
            assertThrows(SocketTimeoutException.class, silent::accept);
            endpoint.close();
        } finally {
            network.close();
            threads.close();
            for (Socket socket : accepted) {
                socket.close();
            }
        }
    }
}
