package tenure.internal.http;

import java.io.IOException;
import java.io.InputStream;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.util.List;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import tenure.internal.settings.Address;

/**
 * One way to connect to an IP address of a host.
 *
 * <p>HttpClient takes both the address and the header Host from the URL, and uses only a name's first address. So the
 * URL has the IP address if the peer proves to be a Tenure server. A proxy may choose its backend by Host, so it gets
 * the name: without TLS by the absolute form of RFC 9112, and with TLS by the JVM's own lookup, unless the JVM lets
 * programs set that header.
 *
 * @param authority that of the API key for which connections are checked
 * @param isOverflow it is for the waiting claims that exceed the usual number
 */
record Route(Address address, InetAddress ip, int port, PeerCheck check, String authority, boolean isOverflow) {
    private static final boolean MAY_SET_HOST = maySetHost();

    static boolean needsNameInUrl(Address address) {
        return !MAY_SET_HOST && isUrlName(address);
    }

    /** A request without a URL. */
    HttpRequest.Builder newRequest() {
        HttpRequest.Builder request = HttpRequest.newBuilder();
        boolean isUsualPort = port == (address.hasTls() ? 443 : 80);
        return MAY_SET_HOST ? request.header("Host", address.host() + (isUsualPort ? "" : ":" + port)) : request;
    }

    String baseUrl() {
        String literal = ip instanceof Inet6Address ? "[" + ip.getHostAddress() + "]" : ip.getHostAddress();
        return address.scheme() + "://" + (hasNameInUrl() ? address.host() : literal) + ":" + port + address.prefix();
    }

    ProxySelector proxy() {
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
            socket.connect(new InetSocketAddress(ip, port), timeoutMillis);
            socket.setSoTimeout(timeoutMillis);
            InputStream input = socket.getInputStream();
            if (address.hasTls()) {
                var tls = (SSLSocket) tlsContext(trust).getSocketFactory().createSocket(socket, tlsName(), port, true);
                tls.setSSLParameters(tlsParameters());
                input = tls.getInputStream();
            }
            int first = input.read();
            return first >= 0 && first != 'H';
        } catch (IOException silent) {
            return false;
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
