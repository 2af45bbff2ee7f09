// Takes a lock and gives it back, with Java's own library: PORT API_KEY CA_FILE

import java.io.FileInputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

class Client {
    public static void main(String[] words) throws Exception {
        var known = KeyStore.getInstance("PKCS12");
        known.load(null, null);
        try (var file = new FileInputStream(words[2])) {
            var authority = CertificateFactory.getInstance("X.509").generateCertificate(file);
            known.setCertificateEntry("tenure", authority);
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(known);
        var tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        var client = HttpClient.newBuilder().sslContext(tls).build();
        var lock = "https://127.0.0.1:" + words[0] + "/v1/locks/deploy/java";
        var asks = HttpRequest.newBuilder().header("Authorization", "Bearer " + words[1]);
        var taken = client.send(
            asks.uri(URI.create(lock + "?ttl=1m")).POST(HttpRequest.BodyPublishers.noBody()).build(),
            HttpResponse.BodyHandlers.ofString());
        System.out.println(taken.statusCode() + " " + taken.sslSession().get().getProtocol());
        var token = taken.body().split("\"token\":\"")[1].split("\"")[0];
        var given = client.send(
            asks.uri(URI.create(lock + "?token=" + token)).DELETE().build(),
            HttpResponse.BodyHandlers.ofString());
        System.out.println(given.statusCode());
    }
}
