package tenure.internal.http;

import java.security.GeneralSecurityException;
import java.security.KeyManagementException;
import java.security.SecureRandom;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLContextSpi;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLServerSocketFactory;
import javax.net.ssl.SSLSessionContext;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManager;

/** Checks certificates for one name. With an IP address in the URL, the JDK would also accept one for that address. */
final class NamedTlsContext extends SSLContextSpi {
    private final SSLContext inner;
    private final String name;

    private NamedTlsContext(SSLContext inner, String name) {
        this.inner = inner;
        this.name = name;
    }

    static SSLContext create(String name, TrustManager verifier) throws SSLException {
        try {
            SSLContext inner = SSLContext.getInstance("TLS");
            SSLContext named = new SSLContext(new NamedTlsContext(inner, name), inner.getProvider(), "TLS") { };
            named.init(null, new TrustManager[] {verifier}, null);
            return named;
        } catch (GeneralSecurityException cause) {
            throw new SSLException(cause);
        }
    }

    @Override
    protected SSLEngine engineCreateSSLEngine(String hostInUrl, int port) {
        return inner.createSSLEngine(name, port);
    }

    @Override
    protected SSLEngine engineCreateSSLEngine() {
        return inner.createSSLEngine(name, -1);
    }

    @Override
    protected void engineInit(KeyManager[] keys, TrustManager[] verifiers, SecureRandom random)
            throws KeyManagementException {
        inner.init(keys, verifiers, random);
    }

    @Override
    protected SSLSocketFactory engineGetSocketFactory() {
        return inner.getSocketFactory();
    }

    @Override
    protected SSLServerSocketFactory engineGetServerSocketFactory() {
        return inner.getServerSocketFactory();
    }

    @Override
    protected SSLSessionContext engineGetServerSessionContext() {
        return inner.getServerSessionContext();
    }

    @Override
    protected SSLSessionContext engineGetClientSessionContext() {
        return inner.getClientSessionContext();
    }
}
