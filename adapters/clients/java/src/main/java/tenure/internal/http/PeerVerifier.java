package tenure.internal.http;

import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.security.cert.CertPathBuilder;
import java.security.cert.CertStore;
import java.security.cert.CertificateException;
import java.security.cert.CollectionCertStoreParameters;
import java.security.cert.PKIXBuilderParameters;
import java.security.cert.TrustAnchor;
import java.security.cert.X509CertSelector;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedTrustManager;

/** Applies one {@link PeerCheck} in a handshake. */
final class PeerVerifier extends X509ExtendedTrustManager {
    private static final int AUTHORITY_ID_BYTES = 16;
    /** The type of an alternative name (RFC 5280, section 4.2.1.6). */
    private static final int DNS_NAME = 2;

    private final Trust trust;
    private final PeerCheck check;
    private final String authority;

    private interface HostCheck {
        void run(X509ExtendedTrustManager authorities) throws CertificateException;
    }

    PeerVerifier(Trust trust, PeerCheck check, String authority) {
        this.trust = trust;
        this.check = check;
        this.authority = authority;
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        verify(List.of(chain), authorities -> authorities.checkServerTrusted(chain, type, engine));
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        verify(List.of(chain), authorities -> authorities.checkServerTrusted(chain, type, socket));
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type) throws CertificateException {
        throw new CertificateException("the host name is unknown");
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        checkClientTrusted(chain, type);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        checkClientTrusted(chain, type);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type) throws CertificateException {
        throw new CertificateException("a client accepts no connections");
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return new X509Certificate[0];
    }

    private void verify(List<X509Certificate> chain, HostCheck hostCheck) throws CertificateException {
        try {
            if (check == PeerCheck.KEY_AUTHORITY) {
                verifyByKeyAuthority(chain);
            } else {
                hostCheck.run(trust.authorities());
            }
        } catch (GeneralSecurityException cause) {
            throw new CertificateException(cause.getMessage(), cause);
        }
        Collection<List<?>> names = Objects.requireNonNullElse(chain.get(0).getSubjectAlternativeNames(), List.of());
        if (check != PeerCheck.HOST_NAME && !names.contains(List.of(DNS_NAME, Trust.CLUSTER_NAME))) {
            throw new CertificateException("it is not a Tenure server");
        }
    }

    /** Ignores dates, as the servers do: a certificate's key exists only in a server, whose clock may be wrong. */
    private void verifyByKeyAuthority(List<X509Certificate> chain) throws GeneralSecurityException {
        Set<TrustAnchor> anchors = new HashSet<>();
        for (X509Certificate issuer : chain.subList(1, chain.size())) {
            byte[] hash = MessageDigest.getInstance("SHA-256").digest(issuer.getPublicKey().getEncoded());
            if (HexFormat.of().formatHex(hash, 0, AUTHORITY_ID_BYTES).equals(authority)) {
                anchors.add(new TrustAnchor(issuer.getSubjectX500Principal(), issuer.getPublicKey(), null));
            }
        }
        if (anchors.isEmpty()) {
            throw new CertificateException("it is not of the cluster that has issued the API key");
        }
        X509CertSelector leaf = new X509CertSelector();
        leaf.setCertificate(chain.get(0));
        PKIXBuilderParameters parameters = new PKIXBuilderParameters(anchors, leaf);
        parameters.addCertStore(CertStore.getInstance("Collection", new CollectionCertStoreParameters(chain)));
        parameters.setDate(chain.get(0).getNotBefore());
        parameters.setRevocationEnabled(false);
        CertPathBuilder.getInstance("PKIX").build(parameters);
    }
}
