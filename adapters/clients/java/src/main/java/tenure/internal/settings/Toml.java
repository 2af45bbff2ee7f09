package tenure.internal.settings;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses the part of TOML that a client's file may use. Errors quote no value, since it may be a secret. */
final class Toml {
    private static final String BLANK = "(?:\\s++|#[^\\n]*+)*+";
    private static final String NUMBER = "0[xob][\\p{XDigit}_]+|\\d[\\d_]*(?:\\.[\\d_]+)?(?:[eE][+-]?[\\d_]+)?";
    private static final String KEY_ADVICE = "write a setting like zone = \"prod\"";
    private static final String VALUE_ADVICE = "write the value as \"text\", 'text', true, false or [\"a\", \"b\"]";
    private static final Pattern ESCAPE =
        Pattern.compile("\\\\([btnfr\"\\\\]|u\\p{XDigit}{4}|U00(?:0\\p{XDigit}|10)\\p{XDigit}{4})");

    private final String text;
    private int position;

    /** A number, a boolean or a table's header. */
    private record Other(String text) {
        @Override
        public String toString() {
            return text;
        }
    }

    private Toml(String text) {
        this.text = text;
    }

    /** A key has the names of its tables before it, with dots. The header of a table is an entry too. */
    static Map<String, Object> parse(String text) {
        if (Pattern.compile("\r[^\n]").matcher(text).find()) { // a comment would hide all further lines
            throw new IllegalArgumentException("a line ends with CR alone: save the file with LF or CRLF");
        }
        return new Toml(text).entries();
    }

    private Map<String, Object> entries() {
        Map<String, Object> entries = new LinkedHashMap<>();
        String table = "";
        for (take(BLANK); position < text.length(); take(BLANK)) {
            boolean isHeader = take("\\[[ \\t]*").isPresent();
            String key = isHeader ? key() : table + key();
            take(isHeader ? "[ \\t]*]" : "[ \\t]*=[ \\t]*").orElseThrow(() -> error(KEY_ADVICE));
            if (entries.put(key, isHeader ? new Other("a table") : value()) != null) {
                throw error(key + " is set twice: remove one");
            }
            table = isHeader ? key + "." : table;
            take("[ \\t]*(#[^\\n]*)?\\r?(\\n|\\z)").orElseThrow(() -> error(VALUE_ADVICE));
        }
        return entries;
    }

    private String key() {
        String first = string().or(() -> take("[\\w-]+")).orElseThrow(() -> error(KEY_ADVICE));
        return take("[ \\t]*\\.[ \\t]*").isPresent() ? first + "." + key() : first;
    }

    private Object value() {
        Optional<String> word = take("true|false|[+-]?(?:inf|nan|" + NUMBER + ")");
        if (word.isPresent()) {
            return new Other(word.get());
        }
        if (take("\\[" + BLANK).isEmpty()) {
            return string().orElseThrow(() -> error(VALUE_ADVICE));
        }
        List<Object> list = new ArrayList<>();
        while (take("]").isEmpty()) {
            list.add(value());
            take(BLANK + "(," + BLANK + "|(?=]))").orElseThrow(() -> error(VALUE_ADVICE));
        }
        return list;
    }

    private Optional<String> string() {
        return take("'[^'\\n]*'|\"(?:[^\"\\\\\\n]++|" + ESCAPE + ")*+\"").map(quoted -> {
            String inner = quoted.substring(1, quoted.length() - 1);
            return quoted.startsWith("'") ? inner : ESCAPE.matcher(inner).replaceAll(Toml::unescape);
        });
    }

    private static String unescape(MatchResult escape) {
        String digits = escape.group(1).substring(1);
        return Matcher.quoteReplacement(
            digits.isEmpty() ? escape.group().translateEscapes() : Character.toString(Integer.parseInt(digits, 16)));
    }

    private Optional<String> take(String pattern) {
        Matcher token = Pattern.compile(pattern).matcher(text).region(position, text.length());
        if (!token.lookingAt()) {
            return Optional.empty();
        }
        position = token.end();
        return Optional.of(token.group());
    }

    private IllegalArgumentException error(String advice) {
        long line = 1 + text.chars().limit(position).filter(it -> it == '\n').count();
        return new IllegalArgumentException("line " + line + ": " + advice);
    }
}
