package tenure.testing;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import tenure.Client;
import tenure.internal.settings.Isolation;
import tenure.internal.testing.DevServer;

/**
 * An empty server for one test of a {@link TenureTest}. If {@code @BeforeAll} or the constructor takes it, the tests of
 * the class share it. The program is the one that {@code TENURE} names, or {@code tenure} in the {@code PATH}.
 */
public final class TestServer {
    private final List<Client> clients = new CopyOnWriteArrayList<>();
    private final DevServer server;

    private TestServer() {
        try {
            server = DevServer.start(Path.of(System.getProperty("java.io.tmpdir")));
        } catch (IOException cause) {
            throw new UncheckedIOException(cause);
        }
        Isolation.addServer(url());
    }

    /** Returns the address for {@link tenure.ClientBuilder#urls}. Such a client ignores variables and files. */
    public String url() {
        return "http://127.0.0.1:" + server.port();
    }

    /**
     * Returns a new client, which is closed with the server. A lock that is still renewed then delays
     * {@link Client#close} by up to 4 s.
     */
    public Client client() {
        Client client = Client.builder().urls(url()).build();
        clients.add(client);
        return client;
    }

    /** JUnit closes it by the first interface, or from version 5.13 by the second. */
    private record Running(TestServer test) implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        @Override
        public void close() throws IOException {
            try (test.server) {
                test.clients.forEach(Client::close);
                Isolation.removeServer(test.url());
            }
        }
    }

    static final class Resolver implements ParameterResolver {
        Resolver() {
            Isolation.begin();
        }

        @Override
        public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
            return parameter.getParameter().getType() == TestServer.class;
        }

        @Override
        public TestServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
            return context.getStore(ExtensionContext.Namespace.GLOBAL)
                .getOrComputeIfAbsent(Running.class, key -> new Running(new TestServer()), Running.class).test();
        }
    }
}
