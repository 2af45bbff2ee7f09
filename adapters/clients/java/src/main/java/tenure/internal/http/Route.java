package tenure.internal.http;

import java.io.IOException;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import tenure.internal.settings.Address;
import tenure.internal.settings.ForwardProxy;

/**
 * One way to connect to an IP address of a host.
 *
 * <p>HttpClient takes both the address and the header Host from the URL, and uses only a name's first address. So the
 * URL has the IP address if the peer proves to be a Tenure server. A proxy may choose its backend by Host, so it gets
 * the name: without TLS by the absolute form of RFC 9112, and with TLS by the JVM's own lookup, unless the JVM lets
 * programs set that header.
 *
 * @param ip that of the forward proxy, if there is one
 * @param authority that of the API key for which connections are checked
 * @param isOverflow it is for the requests that exceed the usual number
 */
record Route(
        Address address, Optional<ForwardProxy> proxy, InetAddress ip, int port,
        PeerCheck check, String authority, boolean isOverflow) {
    private static final boolean MAY_SET_HOST = maySetHost();

    static boolean needsNameInUrl(Address address) {
        return !MAY_SET_HOST && isUrlName(address);
    }

    /** A request without a URL. */
    HttpRequest.Builder newRequest() {
        HttpRequest.Builder request = HttpRequest.newBuilder();
        return MAY_SET_HOST ? request.header("Host", hostHeader()) : request;
    }

    String hostHeader() {
        return address.host() + (port == (address.hasTls() ? 443 : 80) ? "" : ":" + port);
    }

    String baseUrl() {
        String literal = ip instanceof Inet6Address ? "[" + ip.getHostAddress() + "]" : ip.getHostAddress();
        return address.scheme() + "://" + (hasNameInUrl() ? address.host() : literal) + ":" + port + address.prefix();
    }

    ProxySelector proxySelector() {
        return !address.hasTls() && hasNameInUrl()
            ? ProxySelector.of(new InetSocketAddress(ip, port))
            : HttpClient.Builder.NO_PROXY;
    }

    SSLContext tlsContext(Trust trust) throws SSLException {
        return NamedTlsContext.create(tlsName(), new PeerVerifier(trust, check, authority));
    }

    SSLParameters tlsParameters() {
        SSLParameters parameters = new SSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        if (check == PeerCheck.KEY_AUTHORITY || isUrlName(address)) {
            parameters.setServerNames(List.of(new SNIHostName(tlsName())));
        }
        return parameters;
    }

    /** Whether the peer speaks first, as a server's native port does. HttpClient would only time out there. */
    boolean isNativePort(Trust trust, int timeoutMillis) {
        try (Socket socket = new Socket(Proxy.NO_PROXY)) {
            socket.setSoTimeout(timeoutMillis);
            int first = connect(socket, tlsContext(trust)).getInputStream().read();
            return first >= 0 && first != 'H';
        } catch (IOException silent) {
            return false;
        }
    }

    /** Connects a new socket, within its timeout for each step. Returns the socket for requests. */
    Socket connect(Socket socket, SSLContext context) throws IOException {
        int firstPort = proxy.map(it -> it.address().port()).orElse(port);
        socket.connect(new InetSocketAddress(ip, firstPort), socket.getSoTimeout());
        socket.setTcpNoDelay(true);
        if (!address.hasTls()) {
            return socket;
        }
        if (proxy.isPresent()) {
            requestTunnel(socket);
        }
        var tls = (SSLSocket) context.getSocketFactory().createSocket(socket, tlsName(), port, true);
        tls.setSSLParameters(tlsParameters());
        tls.startHandshake();
        return tls;
    }

    /** The reader's buffer takes no byte of the tunnel, since in TLS the client speaks first. */
    private void requestTunnel(Socket socket) throws IOException {
        String target = address.host() + ":" + port;
        Map<String, String> headers = new HashMap<>(Map.of("Host", target));
        proxy.flatMap(ForwardProxy::authorization).ifPresent(it -> headers.put("Proxy-Authorization", it));
        Http1.write(socket.getOutputStream(), "CONNECT " + target, headers, new byte[0]);
        int status = new Http1(socket.getInputStream()).readHead().status();
        if (status / 100 != 2) {
            throw new ProxyRefusal(status);
        }
    }

    private String tlsName() {
        return check == PeerCheck.KEY_AUTHORITY ? Trust.CLUSTER_NAME : address.host().replaceFirst("\\.$", "");
    }

    private boolean hasNameInUrl() {
        return (check == PeerCheck.NONE || check == PeerCheck.HOST_NAME) && needsNameInUrl(address);
    }

    private static boolean isUrlName(Address address) {
        return address.literal().isEmpty() && URI.create("//" + address.host()).getHost() != null;
    }

    private static boolean maySetHost() {
        try {
            HttpRequest.newBuilder().header("Host", Trust.CLUSTER_NAME);
            return true;
        } catch (IllegalArgumentException restricted) {
            return false;
        }
    }
}
