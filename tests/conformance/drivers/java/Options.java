import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tenure.Client;
import tenure.ClientBuilder;
import tenure.LockOptions;
import tenure.Mode;
import tenure.internal.base.Json;

/** Translates the fields of the driver's requests. */
final class Options {
    private Options() { }

    static ClientBuilder ofClient(Json request) {
        ClientBuilder builder = Client.builder()
            .urls(request.texts("urls").toArray(String[]::new))
            .apiKey(request.text("api_key"))
            .ca(request.text("ca"))
            .zone(request.text("zone"));
        if (request.has("proxy")) {
            builder.proxy(request.text("proxy"));
        }
        if (request.has("discovery")) {
            builder.discovery(request.isTrue("discovery"));
        }
        if (request.has("patience_ms")) {
            builder.patience(Duration.ofMillis(request.number("patience_ms")));
        }
        return builder;
    }

    static LockOptions ofClaim(Json request) {
        LockOptions options = new LockOptions();
        for (String key : request.toMap().keySet()) {
            options = request.has(key) ? apply(options, key, request) : options;
        }
        List<String> modes = request.texts("modes");
        for (int at = 0; at < modes.size(); at++) {
            options = options.modeOf(request.texts("names").get(at), mode(modes.get(at)));
        }
        for (Map.Entry<String, Object> field : request.object("fields").toMap().entrySet()) {
            options = options.field(field.getKey(), field.getValue());
        }
        return options;
    }

    /** The cases write pairs as name="value", without escapes. */
    static Map<String, String> pairs(String text) {
        return Pattern.compile("(\\w+)=\"([^\"]*)\"").matcher(text).results()
            .collect(Collectors.toMap(pair -> pair.group(1), pair -> pair.group(2)));
    }

    private static LockOptions apply(LockOptions options, String key, Json request) {
        int number = (int) request.number(key);
        return switch (key) {
            case "ttl_ms" -> options.ttl(Duration.ofMillis(request.number(key)));
            case "wait_ms" -> options.maxWait(Duration.ofMillis(request.number(key)));
            case "timeout_ms" -> options.timeout(Duration.ofMillis(number));
            case "at_least_ms" -> options.atLeast(Duration.ofMillis(number));
            case "renew" -> request.isTrue(key) ? options : options.withoutRenewal();
            case "release_on_exit" -> request.isTrue(key) ? options.releaseOnExit() : options;
            case "shared" -> request.isTrue(key) ? options.mode(Mode.SHARED) : options;
            case "mode" -> options.mode(mode(request.text(key)));
            case "permits" -> options.permits(number);
            case "capacity" -> options.capacity(number);
            case "priority" -> options.priority(number);
            case "limits" -> options.limits(pairs(request.text(key)));
            case "tolerates" -> options.tolerates(request.text(key));
            case "owner" -> options.owner(request.text(key));
            case "pick" -> options.pick(request.text(key));
            default -> options;
        };
    }

    private static Mode mode(String code) {
        return Stream.of(Mode.values()).filter(mode -> mode.code().equals(code)).findAny().orElseThrow();
    }
}
