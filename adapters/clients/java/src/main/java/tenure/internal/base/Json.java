package tenure.internal.base;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonParseException;
import com.google.gson.ToNumberPolicy;
import java.time.Duration;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Collectors;

/** A JSON object. A field of an unexpected type counts as absent. */
public final class Json {
    private static final Gson GSON =
        new GsonBuilder().disableHtmlEscaping().setObjectToNumberStrategy(ToNumberPolicy.LONG_OR_DOUBLE).create();

    private final Map<?, ?> fields;

    private Json(Object value) {
        fields = value instanceof Map<?, ?> map ? map : Map.of();
    }

    public static Optional<Json> parse(String text) {
        try {
            return Optional.ofNullable(GSON.fromJson(text, Object.class)).filter(Map.class::isInstance).map(Json::new);
        } catch (JsonParseException malformed) {
            return Optional.empty();
        }
    }

    public static byte[] encode(Map<String, ?> fields) {
        return utf8(GSON.toJson(plain(fields)));
    }

    /** Gson would silently leave out an instance of an anonymous class, such as a map with an initializer. */
    private static Object plain(Object value) {
        if (value instanceof Map<?, ?> map) {
            Map<Object, Object> copy = new LinkedHashMap<>();
            map.forEach((name, inner) -> copy.put(name, plain(inner)));
            return copy;
        }
        if (value instanceof Collection<?> list) {
            return list.stream().map(Json::plain).collect(Collectors.toList());
        }
        if (value == null || value instanceof String || value instanceof Number || value instanceof Boolean) {
            return value;
        }
        throw new IllegalArgumentException("a field is a string, number, boolean, list or map, not " + value);
    }

    /** Refuses half a surrogate pair. Java would encode it as "?", so different names would be one lock. */
    public static byte[] utf8(String text) {
        byte[] bytes = text.getBytes(UTF_8);
        if (!new String(bytes, UTF_8).equals(text)) {
            throw new IllegalArgumentException("a text has half a surrogate pair: cut strings between code points");
        }
        return bytes;
    }

    public boolean has(String name) {
        return fields.get(name) != null;
    }

    public String text(String name) {
        return fields.get(name) instanceof String text ? text : "";
    }

    public long number(String name) {
        return fields.get(name) instanceof Number number ? number.longValue() : 0;
    }

    /** Reads milliseconds as nanoseconds. */
    public long duration(String name, long ifAbsent) {
        return has(name) ? Time.nanos(Duration.ofMillis(number(name))) : ifAbsent;
    }

    public boolean isTrue(String name) {
        return Boolean.TRUE.equals(fields.get(name));
    }

    public Json object(String name) {
        return new Json(fields.get(name));
    }

    public List<Json> objects(String name) {
        return fields.get(name) instanceof List<?> list ? list.stream().map(Json::new).toList() : List.of();
    }

    public List<String> texts(String name) {
        return fields.get(name) instanceof List<?> list ? list.stream().map(Objects::toString).toList() : List.of();
    }

    public Map<String, Object> toMap() {
        Map<String, Object> map = new LinkedHashMap<>();
        fields.forEach((name, value) -> map.put(name.toString(), value));
        return map;
    }
}
