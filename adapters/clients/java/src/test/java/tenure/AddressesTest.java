package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.security.KeyStore;
import java.util.Base64;
import java.util.List;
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
        TlsProxy secure = tlsProxy(folder, "dns:localhost");
        closeLater(secure.clientBuilder().build()).lock(name).close();
        for (Relay relay : List.of(plain, secure.relay)) {
            assertTrue(relay.requests().contains("Host: localhost:") && !relay.requests().contains("Host: 127"));
        }
    }

    @Test
    void aCertificateForTheIpAddressDoesNotProveTheName(@TempDir Path folder) throws Exception {
        TlsProxy proxy = tlsProxy(folder, "ip:127.0.0.1,dns:tenure.internal");
        Client client = closeLater(proxy.clientBuilder().build());
        String message = assertThrows(UnavailableException.class, () -> client.lock(name)).getMessage();
        assertTrue(message.contains("trusted certificate"), message);
        assertEquals("", proxy.relay.requests());
    }

    private TlsProxy tlsProxy(Path folder, String names) throws Exception {
        Path file = folder.resolve("keys.p12");
        Process keytool = new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "keytool").toString(), "-genkeypair", "-keyalg", "EC",
            "-dname", "CN=proxy", "-ext", "san=" + names, "-keystore", "" + file, "-storepass", new String(PASSWORD))
            .start();
        assertEquals(0, keytool.waitFor());
        KeyStore store = KeyStore.getInstance(file.toFile(), PASSWORD);
        KeyManagerFactory keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keys.init(store, PASSWORD);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), null, null);
        String encoded = Base64.getMimeEncoder().encodeToString(store.getCertificate("mykey").getEncoded());
        return new TlsProxy(closeLater(new Relay(context.getServerSocketFactory(), port())),
            "-----BEGIN CERTIFICATE-----\n" + encoded + "\n-----END CERTIFICATE-----\n");
    }
}
