package tenure.internal.http;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.Base64;
import java.util.List;
import java.util.Optional;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;
import tenure.internal.settings.Text;

/** Decides which servers are those of the cluster. */
public final class Trust {
    /** To this name, every server shows a certificate of the cluster's own authority. */
    static final String CLUSTER_NAME = "tenure.internal";

    private static final Pattern CERTIFICATE =
        Pattern.compile("-----BEGIN CERTIFICATE-----([^-]*)(-----END CERTIFICATE-----)?");

    private final Optional<String> ca;
    private String pem;
    private X509ExtendedTrustManager authorities;

    /** Takes a file or PEM text. Without one, the JVM's authorities apply. */
    public Trust(Optional<String> ca) {
        this.ca = ca;
        try {
            ca.ifPresent(this::readCa);
        } catch (IllegalArgumentException cause) {
            throw new IllegalArgumentException("the CA is unusable: " + Text.withoutSecrets(cause.getMessage()));
        }
    }

    /** The checks of which a peer must pass one, in the order in which they are tried. */
    List<PeerCheck> checks(Address address, ApiKey key, boolean needsNameInUrl) {
        if (!address.hasTls()) {
            return List.of(PeerCheck.NONE);
        }
        if (ca.isEmpty() && address.isUnlisted()) {
            return List.of(PeerCheck.KEY_AUTHORITY);
        }
        if (ca.isEmpty() && !key.authority().isEmpty()) {
            return List.of(PeerCheck.KEY_AUTHORITY, PeerCheck.HOST_NAME);
        }
        return needsNameInUrl
            ? List.of(PeerCheck.SERVER_WITH_HOST_NAME, PeerCheck.HOST_NAME)
            : List.of(PeerCheck.HOST_NAME);
    }

    /** Reads the CA's file again, so that it can be replaced. */
    synchronized X509ExtendedTrustManager authorities() throws GeneralSecurityException {
        try {
            ca.ifPresent(this::readCa);
        } catch (IllegalArgumentException beingReplaced) {
            return authorities;
        }
        if (authorities == null) {
            authorities = managerOf(null);
        }
        return authorities;
    }

    private void readCa(String given) {
        String text = given.contains("-----BEGIN") ? given : Text.read(Text.path(given));
        try {
            if (!text.equals(pem)) {
                authorities = managerOf(parse(text));
                pem = text;
            }
        } catch (GeneralSecurityException | IOException cause) {
            throw new IllegalArgumentException(cause.getMessage(), cause);
        }
    }

    private static KeyStore parse(String text) throws GeneralSecurityException, IOException {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        CertificateFactory factory = CertificateFactory.getInstance("X.509");
        for (MatchResult block : CERTIFICATE.matcher(text).results().toList()) {
            if (block.group(2) == null) {
                throw new CertificateException("it is truncated: copy it again");
            }
            InputStream der = new ByteArrayInputStream(Base64.getMimeDecoder().decode(block.group(1)));
            store.setCertificateEntry("ca" + store.size(), factory.generateCertificate(der));
        }
        if (store.size() == 0) {
            throw new CertificateException("it has no PEM certificate: a server has it at /ca.crt");
        }
        return store;
    }

    private static X509ExtendedTrustManager managerOf(KeyStore store) throws GeneralSecurityException {
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return (X509ExtendedTrustManager) factory.getTrustManagers()[0];
    }
}
