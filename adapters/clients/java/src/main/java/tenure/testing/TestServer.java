package tenure.testing;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import tenure.Client;
import tenure.internal.cluster.Isolation;
import tenure.internal.testing.DevServer;

/**
 * Runs an empty server for each test, in a field with {@code @RegisterExtension}. If the field is static, the tests of
 * the class share one server. The program is the one that {@code TENURE} names, or {@code tenure} in the {@code PATH}.
 *
 * <p>While it runs, a client whose builder got no address fails with {@code forbidden}, so that no test reaches the
 * cluster of your login.
 */
public final class TestServer implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private final List<Client> clients = new CopyOnWriteArrayList<>();
    private volatile DevServer server;
    /** The test or class that has started the server. */
    private String owner;

    /** Creates the extension. JUnit starts its server. */
    public TestServer() { }

    /** Returns the address for {@link tenure.ClientBuilder#urls}. */
    public String url() {
        if (server == null) {
            throw new IllegalStateException("the server is not running: annotate its field with @RegisterExtension, "
                + "and use it in a test or in @BeforeEach");
        }
        return "http://127.0.0.1:" + server.port();
    }

    /**
     * Returns a new client, which ignores variables and files, and is closed with the server. A lock that is still
     * renewed then delays {@link Client#close} by up to 4 s.
     */
    public Client client() {
        Client client = Client.builder().ignoreEnvironment().urls(url()).build();
        clients.add(client);
        return client;
    }

    @Override
    public void beforeAll(ExtensionContext context) throws IOException {
        beforeEach(context);
    }

    @Override
    public synchronized void beforeEach(ExtensionContext context) throws IOException {
        if (server == null) {
            server = DevServer.start(Path.of(System.getProperty("java.io.tmpdir")));
            owner = context.getUniqueId();
            Isolation.begin();
        }
    }

    @Override
    public synchronized void afterEach(ExtensionContext context) throws IOException {
        if (server != null && context.getUniqueId().equals(owner)) {
            DevServer ending = server;
            server = null;
            try (ending) {
                Isolation.end();
                clients.forEach(Client::close);
                clients.clear();
            }
        }
    }

    @Override
    public void afterAll(ExtensionContext context) throws IOException {
        afterEach(context);
    }
}
