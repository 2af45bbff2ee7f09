package tenure;

import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;

/** Writes names in Tenure's syntax. A path such as {@code deploy/prod} needs none of this. */
public final class Names {
    private Names() { }

    /** Returns the name of the lock on these pairs, whose values can be any text. */
    public static String ofPairs(Map<String, String> pairs) {
        StringJoiner name = new StringJoiner(", ", "{", "}");
        new TreeMap<>(Map.copyOf(pairs)).forEach((key, value) -> name.add(quote(key) + "=" + quote(value)));
        return name.toString();
    }

    /** Quotes a value for a selector, or a path that may begin with a brace or a double quote. */
    public static String quote(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char letter : text.toCharArray()) {
            if (Character.isISOControl(letter)) {
                quoted.append("\\u{").append(Integer.toHexString(letter)).append('}');
            } else {
                quoted.append(letter == '"' || letter == '\\' ? "\\" : "").append(letter);
            }
        }
        return quoted.append('"').toString();
    }
}
