package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.security.cert.Certificate;
import java.util.Base64;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import javax.net.ServerSocketFactory;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tenure.errors.UnavailableException;

class AddressesTest extends ServerFixture {
    private static final char[] PASSWORD = "password".toCharArray();

    /** A proxy that ends TLS, and its certificate. */
    private record TlsProxy(Relay relay, String pem) {
        ClientBuilder clientBuilder() {
            return builder().urls("https://localhost:" + relay.port()).ca(pem);
        }
    }

    @Test
    void eitherPortOfAServerWorksInEachForm() throws Exception {
        String nativeAddress = "localhost:" + (port() + 1);
        for (String address : List.of("localhost:" + port(), nativeAddress, "http://" + nativeAddress)) {
            assertFalse(closeLater(builder().endpoints(address).build()).verify(name, 1), address);
        }
    }

    @Test
    void aProxyGetsItsNameInTheHeaderHost(@TempDir Path folder) throws Exception {
        Relay plain = relay();
        closeLater(builder().urls("http://localhost:" + plain.port()).build()).lock(name).close();
        TlsProxy secure = tlsProxy(selfSigned(folder, "dns:localhost"));
        closeLater(secure.clientBuilder().build()).lock(name).close();
        for (Relay relay : List.of(plain, secure.relay)) {
            assertTrue(relay.requests().contains("Host: localhost:") && !relay.requests().contains("Host: 127"));
        }
    }

    @Test
    void aCertificateForTheIpAddressDoesNotProveTheName(@TempDir Path folder) throws Exception {
        TlsProxy proxy = tlsProxy(selfSigned(folder, "ip:127.0.0.1,dns:tenure.internal"));
        Client client = closeLater(proxy.clientBuilder().build());
        String message = assertThrows(UnavailableException.class, () -> client.lock(name)).getMessage();
        assertTrue(message.contains("trusted certificate"), message);
        assertEquals("", proxy.relay.requests());
    }

    @Test
    void theAuthorityOfTheKeyMustHaveSignedTheCertificate(@TempDir Path folder) throws Exception {
        Certificate authority = selfSigned(folder, "dns:authority").getCertificate("mykey");
        KeyStore store = selfSigned(folder, "dns:tenure.internal");
        Certificate[] chain = {store.getCertificate("mykey"), authority};
        store.setKeyEntry("mykey", store.getKey("mykey", PASSWORD), PASSWORD, chain);
        TlsProxy proxy = tlsProxy(store);
        byte[] hash = MessageDigest.getInstance("SHA-256").digest(authority.getPublicKey().getEncoded());
        String key = "tnr_1_" + HexFormat.of().formatHex(hash, 0, 16);
        Client client = closeLater(proxy.clientBuilder().ca("").apiKey(key).build());
        assertThrows(UnavailableException.class, () -> client.lock(name));
        assertEquals("", proxy.relay.requests());
    }

    @Test
    void aForwardProxyGetsItsPasswordAndChangesNoTrust(@TempDir Path folder) throws Exception {
        TlsProxy ingress = tlsProxy(selfSigned(folder, "dns:locks.invalid,ip:127.0.0.1"));
        Relay gate = closeLater(new Relay(ServerSocketFactory.getDefault(), ingress.relay.port(), "200 OK"));
        ClientBuilder behind = ingress.clientBuilder().proxy("http://ann:secret@localhost:" + gate.port());
        Client misled = closeLater(behind.urls("https://other.invalid").build());
        String message = assertThrows(UnavailableException.class, () -> misled.lock(name)).getMessage();
        assertTrue(message.contains("trusted certificate") && ingress.relay.requests().isEmpty(), message);

        Client client = closeLater(behind.urls("https://locks.invalid").build());
        HeldLock lock = client.lock(name);
        for (int request = 0; request < 20; request++) {
            assertTrue(client.verify(name, lock.fence()));
        }
        assertTrue(gate.connections() < 20, "tunnels are used again");
        assertTrue(gate.requests().contains("CONNECT locks.invalid:443 HTTP/1.1\n"));
        assertTrue(gate.requests().contains("Proxy-Authorization: Basic YW5uOnNlY3JldA==\n"));
        String inner = ingress.relay.requests();
        assertTrue(inner.contains("Host: locks.invalid\r\n") && !inner.contains("Proxy-Authorization"), inner);

        gate.dropAnswers();
        Task<Boolean> stuck = new Task<>(() -> client.verify("stuck", 1));
        until(() -> ingress.relay.requests().contains("stuck"));
        stuck.thread.interrupt();
        assertTrue(stuck.failure() instanceof InterruptedException);
        client.close();
        until(() -> !gate.hasConnections());
    }

    @Test
    void aWrongPasswordForAForwardProxyIsTriedOnce() throws Exception {
        Relay gate = closeLater(new Relay(ServerSocketFactory.getDefault(), port(), "407 secret is wrong"));
        Client client = closeLater(builder().urls("locks.invalid").proxy("a:secret@127.0.0.1:" + gate.port()).build());
        String message = assertThrows(UnavailableException.class, () -> client.verify(name, 1)).getMessage();
        assertTrue(message.contains("TENURE_PROXY") && !message.contains("secret"), message);
        assertEquals(1, gate.requests().lines().filter(line -> line.startsWith("CONNECT")).count());
    }

    static KeyStore selfSigned(Path folder, String names) throws Exception {
        Path file = folder.resolve(UUID.randomUUID() + ".p12");
        Process keytool = new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "keytool").toString(), "-genkeypair", "-keyalg", "EC",
            "-dname", "CN=proxy", "-ext", "san=" + names, "-keystore", "" + file, "-storepass", new String(PASSWORD))
            .start();
        assertEquals(0, keytool.waitFor());
        return KeyStore.getInstance(file.toFile(), PASSWORD);
    }

    static SSLContext serverContext(KeyStore store) throws Exception {
        KeyManagerFactory keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keys.init(store, PASSWORD);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), null, null);
        return context;
    }

    static String pem(KeyStore store) throws Exception {
        String encoded = Base64.getMimeEncoder().encodeToString(store.getCertificate("mykey").getEncoded());
        return "-----BEGIN CERTIFICATE-----\n" + encoded + "\n-----END CERTIFICATE-----\n";
    }

    private TlsProxy tlsProxy(KeyStore store) throws Exception {
        return new TlsProxy(closeLater(new Relay(serverContext(store).getServerSocketFactory(), port())), pem(store));
    }
}
