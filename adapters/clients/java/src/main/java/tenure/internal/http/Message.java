package tenure.internal.http;

import java.util.HashMap;
import java.util.Map;
import tenure.internal.settings.Address;
import tenure.internal.settings.ApiKey;

/**
 * An HTTP request.
 *
 * @param key names the authority to trust, also if it is not sent
 * @param mayOverflow in a crowd, it leaves the usual connections to renewals and checks
 */
public record Message(
        String method, String path, Map<String, String> headers, byte[] body,
        ApiKey key, boolean sendsKey, boolean mayOverflow) {
    public static Message readinessCheck(ApiKey key, boolean sendsKey) {
        return new Message("GET", "/readyz", Map.of(), new byte[0], key, sendsKey, false);
    }

    /** A copy of the headers, with the API key if this address may get it. */
    Map<String, String> headersFor(Address address) {
        Map<String, String> all = new HashMap<>(headers);
        if (sendsKey && key.isPresent() && address.mayGetKey()) {
            all.put("Authorization", "Bearer " + key.text());
        }
        return all;
    }
}
