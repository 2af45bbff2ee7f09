package tenure;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.Random;
import java.util.stream.IntStream;

/** A real server with its own data: the program that TENURE names, or `tenure` from the PATH. */
final class DevServer implements AutoCloseable {
    private final Process process;
    private final int port;

    DevServer(Path data) throws IOException {
        port = freePorts();
        String program = System.getenv().getOrDefault("TENURE", "tenure");
        ProcessBuilder command =
            new ProcessBuilder(program, "serve", "--dev", "--port", "" + port, "--data", data.toString());
        command.environment().keySet().removeIf(name -> name.startsWith("TENURE_"));
        process = command.redirectError(ProcessBuilder.Redirect.DISCARD).start();
        assertTrue(process.inputReader().lines().anyMatch(line -> line.contains(":" + port)), "the server starts");
    }

    int port() {
        return port;
    }

    @Override
    public void close() {
        process.destroyForcibly().onExit().join();
    }

    /** Three in a row, below the range from which the system chooses. */
    private static int freePorts() {
        return new Random().ints(10_000, 20_000)
            .filter(first -> IntStream.range(first, first + 3).allMatch(DevServer::isFree))
            .findFirst().orElseThrow();
    }

    private static boolean isFree(int port) {
        try (ServerSocket socket = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
            return socket.isBound();
        } catch (IOException used) {
            return false;
        }
    }
}
