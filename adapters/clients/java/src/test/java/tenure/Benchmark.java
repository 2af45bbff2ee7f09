package tenure;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** Compares the client's cycles with those of a bare HttpClient loop, in turns. Its argument is a server's URL. */
public final class Benchmark {
    private static final int WARM_UP_ROUNDS = 15;
    private static final int ROUNDS = 15;

    private interface Cycle {
        void run(String name) throws IOException, InterruptedException;
    }

    private Benchmark() { }

    public static void main(String[] arguments) throws Exception {
        String url = arguments[0];
        HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
        Cycle bare = name -> {
            HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(url + "/v1/locks/" + name));
            String grant = send(http, request.POST(BodyPublishers.noBody()));
            int start = grant.indexOf("\"token\":\"") + "\"token\":\"".length();
            send(http, request.DELETE().header("Lock-Token", grant.substring(start, grant.indexOf('"', start))));
        };
        try (Client client = Client.builder().ignoreEnvironment().urls(url).build()) {
            Cycle own = name -> client.lock(name).close();
            compare(bare, own, 16, WARM_UP_ROUNDS);
            for (int threads : List.of(1, 16)) {
                System.out.println(compare(bare, own, threads, ROUNDS));
            }
        }
    }

    private static String send(HttpClient http, HttpRequest.Builder request) throws IOException, InterruptedException {
        HttpResponse<String> response = http.send(request.build(), BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(response.body());
        }
        return response.body();
    }

    private static String compare(Cycle bare, Cycle own, int threads, int rounds) throws Exception {
        double bareRate = 0;
        double ownRate = 0;
        for (int round = 0; round < rounds; round++) {
            bareRate += rate(bare, threads) / rounds;
            ownRate += rate(own, threads) / rounds;
        }
        return "%2d threads: bare %.0f cycles/s, client %.0f, ratio %.2f"
            .formatted(threads, bareRate, ownRate, ownRate / bareRate);
    }

    private static double rate(Cycle cycle, int threads) throws Exception {
        long began = System.nanoTime();
        Callable<Integer> loop = () -> {
            String name = "bench/" + UUID.randomUUID();
            int cycles = 0;
            for (; System.nanoTime() - began < 1e9; cycles++) {
                cycle.run(name);
            }
            return cycles;
        };
        ExecutorService pool = Executors.newFixedThreadPool(threads);
        List<Future<Integer>> counts = pool.invokeAll(Collections.nCopies(threads, loop));
        pool.shutdown();
        long total = 0;
        for (Future<Integer> count : counts) {
            total += count.get();
        }
        return total * 1e9 / (System.nanoTime() - began);
    }
}
