package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketException;
import java.nio.file.Path;
import java.security.KeyStore;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import javax.net.ssl.SSLSocket;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tenure.internal.base.Threads;
import tenure.internal.http.AttachmentSocket;
import tenure.internal.http.Endpoint;
import tenure.internal.http.Message;
import tenure.internal.http.Network;
import tenure.internal.http.Trust;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;

class ReleaseOnExitTest extends ServerFixture {
    private static final LockOptions ATTACHED = LONG.releaseOnExit();
    private static final Message CHECK = Message.readinessCheck(ApiKey.NONE, false);

    @Test
    void aLockEndsWhenItsProgramReturnsFromMain() throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        Process program = new ProcessBuilder(
            java, "-cp", System.getProperty("java.class.path"), Holder.class.getName(), "" + port(), name).start();
        closeLater(program::destroyForcibly);
        assertEquals(0, program.waitFor());
        until(this::isFree);
    }

    @Test
    void closingTheClientLeavesEvenAStaticLockButNoThread() throws Exception {
        Set<Thread> before = ThreadsTest.clientThreads();
        Client client = client();
        HeldLock lock = client.lock(name, ATTACHED.withoutTtl());
        until(lock::isAttached);
        client.close();
        assertFalse(lock.isAttached());
        until(() -> before.containsAll(ThreadsTest.clientThreads()));
        assertEquals(Optional.empty(), client().tryLock(name, LONG.maxWait(Duration.ofMillis(500))));
    }

    @Test
    void onlyAHeldLockWithTheOptionIsAttached() throws Exception {
        Client client = client();
        try (HeldLock plain = client.lock(name, LONG)) {
            assertFalse(plain.isAttached());
        }
        client.push(name, "work");
        List<HeldLock> locks = List.of(
            client.take(name, ATTACHED),
            client.admit(Map.of("job", name), ATTACHED),
            client.lockAll(List.of(name + "/a b", name + "/c"), ATTACHED.atLeast(Duration.ofSeconds(1))));
        for (HeldLock lock : locks) {
            until(lock::isAttached);
            lock.release();
            assertFalse(lock.isAttached());
        }
        assertThrows(
            IllegalArgumentException.class, () -> client.bookWhenFree(name, "ann", Duration.ofHours(1), ATTACHED));
    }

    @Test
    void behindAProxyLocksArePlainLeasesWithOneWarning() throws Exception {
        List<String> warnings = new CopyOnWriteArrayList<>();
        Logger logger = Logger.getLogger("tenure");
        logger.setFilter(entry -> warnings.add(entry.getMessage()));
        closeLater(() -> logger.setFilter(null));
        Client client = client(relay());
        for (int claim = 0; claim < 2; claim++) {
            try (HeldLock lock = client.lock(name, ATTACHED)) {
                until(() -> !warnings.isEmpty());
                assertFalse(lock.isAttached());
            }
        }
        assertEquals(1, warnings.size(), warnings::toString);
        assertTrue(warnings.get(0).matches("releaseOnExit.*plain lease.*proxy.*"), warnings::toString);
    }

    @Test
    void aServerThatRefusesIsPassedOver() throws Exception {
        try (HeldLock lock = closeLater(builder(relay().port(), port()).build()).lock(name, ATTACHED)) {
            until(lock::isAttached);
        }
    }

    /** With TLS 1.2, an SSLSocket answers a close_notify with its own. */
    @Test
    void theCloseOfAServerIsAnsweredOnlyByAReset(@TempDir Path folder) throws Exception {
        KeyStore store = AddressesTest.selfSigned(folder, "ip:127.0.0.1");
        Threads threads = new Threads();
        closeLater(threads::close);
        Network network = new Network(new Trust(Optional.of(AddressesTest.pem(store))), threads);
        ServerSocket listener = closeLater(new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1")));
        Address address = new Address("https", "127.0.0.1", listener.getLocalPort(), 0, "", false);
        Endpoint endpoint = network.endpoint(address, listener.getInetAddress());
        closeLater(endpoint::close);
        var check = network.start(endpoint, CHECK).response();
        answer(closeLater(listener.accept()), store, "TLSv1.3", "Content-Length: 0\r\n\r\n");
        check.get();
        for (String protocol : List.of("TLSv1.2", "TLSv1.3")) {
            new Task<>(() -> {
                try (AttachmentSocket socket = new AttachmentSocket()) {
                    endpoint.attach(socket, ownAddress -> CHECK);
                    socket.awaitEnd();
                }
                return null;
            });
            Socket peer = closeLater(listener.accept());
            answer(peer, store, protocol, "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n").shutdownOutput();
            assertThrows(SocketException.class, peer.getInputStream()::read, protocol);
        }
    }

    private SSLSocket answer(Socket peer, KeyStore store, String protocol, String rest) throws Exception {
        var tls = (SSLSocket) AddressesTest.serverContext(store).getSocketFactory().createSocket(peer, null, true);
        closeLater(tls).setEnabledProtocols(new String[] {protocol});
        assertTrue(tls.getInputStream().read(new byte[4096]) > 0);
        tls.getOutputStream().write(("HTTP/1.1 200 OK\r\n" + rest).getBytes(UTF_8));
        return tls;
    }

    static final class Holder {
        private Holder() { }

        public static void main(String[] arguments) throws Exception {
            until(builder(Integer.parseInt(arguments[0])).build().lock(arguments[1], ATTACHED)::isAttached);
        }
    }
}
