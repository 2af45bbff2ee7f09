package tenure.internal.cluster;

import tenure.internal.base.Json;

/**
 * What a request is about. Unless they are absolute, its paths begin below the client's zone.
 *
 * @param path has its names in the query, where no proxy changes them
 * @param olderPath has them in the path, for servers before version 0.4.0
 * @param lock the name of its lock, or an empty string
 */
public record Target(String path, String olderPath, String lock) {
    public static Target withoutName(String path) {
        return new Target(path, path, "");
    }

    /** A proxy changes a path by removing slashes and dots. The servers' own spelling of a name keeps them. */
    boolean isRenamedIn(Json answer) {
        return answer.has("lock") && countSeparators(answer.text("lock")) < countSeparators(lock);
    }

    private static long countSeparators(String name) {
        return name.chars().filter(letter -> letter == '/' || letter == '.').count();
    }
}
