package tenure.internal.settings;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;

/** Reads text as editors and environment files leave it. */
public final class Text {
    private static final int MAX_FILE_BYTES = 4 << 20;
    private static final String BYTE_ORDER_MARK = "\ufeff";

    private Text() { }

    /** Reads a file. Unlike a channel, its stream also works in an interrupted thread. */
    public static String read(Path path) {
        try (InputStream file = new FileInputStream(path.toFile())) {
            byte[] bytes = file.readNBytes(MAX_FILE_BYTES + 1);
            if (bytes.length > MAX_FILE_BYTES) {
                throw new IllegalArgumentException(path + " is larger than 4 MiB: check the path");
            }
            String text = new String(bytes, UTF_8);
            if (text.contains("\0")) {
                throw new IllegalArgumentException(path + " is UTF-16 or binary: save it as UTF-8 text");
            }
            return text.replace(BYTE_ORDER_MARK, "");
        } catch (IOException cause) {
            throw new IllegalArgumentException(
                "cannot read " + path + ": check that this user may read the file and enter its folders: " + cause);
        }
    }

    /** Whether a file is known not to exist. A folder that cannot be entered may hide one. */
    static boolean isAbsent(Path path) {
        Path folder = path.getParent();
        return Files.notExists(path)
            || folder != null && (Files.exists(folder) ? !Files.isDirectory(folder) : isAbsent(folder));
    }

    /** Resolves a leading "~/". */
    public static Path path(String text) {
        String variable = System.getenv().getOrDefault("HOME", "");
        String home = variable.isBlank() ? System.getProperty("user.home") : variable;
        return text.startsWith("~/") ? Path.of(home, text.substring(2)) : Path.of(text);
    }

    static String unquoted(String text) {
        return text.replace(BYTE_ORDER_MARK, "").strip().replaceFirst("(?s)^([\"'])(.*)\\1$", "$2");
    }

    /** Hides a key that stands in the wrong place. */
    public static String withoutSecrets(String message) {
        return message.replaceAll("tnr_\\w+", "tnr_...");
    }
}
