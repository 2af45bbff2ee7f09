package tenure.internal.testing;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/** A real server with its own data: the program that TENURE names, or `tenure` from the PATH. */
public final class DevServer implements AutoCloseable {
    private static final int MAX_STARTS = 10;

    /** The first of three, below the range from which the system chooses. */
    private final int port = new Random().nextInt(10_000, 20_000);
    private final Thread shutdownHook = new Thread(this::kill);
    private final Path folder;
    private final Process process;

    private DevServer(String program, Path parent) throws IOException {
        folder = Files.createTempDirectory(parent, "tenure-test-");
        ProcessBuilder command =
            new ProcessBuilder(program, "serve", "--dev", "--port", "" + port, "--data", folder + "/data");
        command.environment().keySet().removeIf(name -> name.startsWith("TENURE_"));
        try {
            process = command.redirectError(folder.resolve("log").toFile()).start();
        } catch (IOException cause) {
            removeFolder();
            throw new IOException("cannot run " + program + ": put Tenure in the PATH, or set TENURE", cause);
        }
        Runtime.getRuntime().addShutdownHook(shutdownHook);
    }

    /** Returns when the server listens. Its data is in a new folder of the parent. */
    public static DevServer start(Path parent) throws IOException {
        String program = System.getenv().getOrDefault("TENURE", "");
        return start(program.isEmpty() ? "tenure" : program, parent);
    }

    static DevServer start(String program, Path parent) throws IOException {
        for (int starts = 1; ; starts++) {
            DevServer server = new DevServer(program, parent);
            if (server.announcesPort()) {
                return server;
            }
            try (server) {
                String log = Files.readString(server.folder.resolve("log"));
                if (starts == MAX_STARTS || !log.contains("in use")) {
                    throw new IOException(program + " did not start: " + log.strip());
                }
            }
        }
    }

    public int port() {
        return port;
    }

    @Override
    public void close() throws IOException {
        kill();
        Runtime.getRuntime().removeShutdownHook(shutdownHook);
        removeFolder();
    }

    private boolean announcesPort() {
        return CompletableFuture.supplyAsync(
                () -> process.inputReader().lines().anyMatch(line -> line.contains(":" + port)),
                reading -> new Thread(reading).start())
            .completeOnTimeout(false, 1, TimeUnit.MINUTES).join();
    }

    private void kill() {
        process.destroyForcibly().onExit().join();
    }

    private void removeFolder() throws IOException {
        try (Stream<Path> files = Files.walk(folder)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        }
    }
}
