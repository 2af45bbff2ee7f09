package tenure.internal.cluster;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.SECOND;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import tenure.errors.UnavailableException;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;
import tenure.internal.settings.Settings;

/** Each test begins with all turns taken. The first server always fails. */
@Timeout(90)
class TurnsTest {
    private final List<String> arrived = new CopyOnWriteArrayList<>();
    private final List<HttpServer> servers = List.of(serve(503), serve(200));
    private final Threads threads = new Threads();
    private final Transport transport;
    private final Runnable endOneTurn;

    TurnsTest() throws IOException {
        List<String> urls = servers.stream().map(it -> "http://127.0.0.1:" + it.getAddress().getPort()).toList();
        Settings settings = Settings.load(Map.of("urls", urls), Optional.empty());
        transport = new Transport(settings, 60 * SECOND, threads, new Log(threads));
        endOneTurn = takeAllTurns(Request.Kind.READ);
    }

    @AfterEach
    void close() {
        transport.close();
        threads.close();
        servers.forEach(server -> server.stop(0));
    }

    @Test
    void aClaimLetsOthersPassAndChoosesItsServerAndKeyAtItsTurn() throws Exception {
        Request claim = request(Request.Kind.CLAIM).withWaitUntil(FOREVER);
        FutureTask<Answer> grant = enqueue(claim);
        enqueue(request(Request.Kind.RELEASE));
        transport.send(request(Request.Kind.RENEWAL));
        arrived.clear();
        long turn = Time.now();
        // A request then keeps its turn until the answer, so none overtakes it on the way.
        List<CompletableFuture<Void>> spare = takeAllSpareFiles();
        try {
            endOneTurn.run();
            grant.get();
        } finally {
            spare.forEach(transport.turns(claim)::leave);
        }
        assertEquals(List.of("200 /v1/RELEASE", "200 /v1/CLAIM"), arrived);
        assertTrue(claim.key().created() >= turn);
    }

    @Test
    void withoutASpareFileAClaimWaitsOnlyBriefly() throws Exception {
        endOneTurn.run();
        List<CompletableFuture<Void>> spare = takeAllSpareFiles();
        Request claim = request(Request.Kind.CLAIM).withWaitUntil(FOREVER);
        try {
            transport.send(claim);
        } finally {
            spare.forEach(transport.turns(claim)::leave);
        }
        assertEquals("50ms", Time.format(claim.holdTime(false)));
    }

    @Test
    void aRenewalDoesNotWaitLongForOtherRenewals() throws Exception {
        takeAllTurns(Request.Kind.RENEWAL);
        transport.send(request(Request.Kind.RENEWAL).withFirstTimeoutAtMost(SECOND / 10));
        assertTrue(arrived.contains("200 /v1/RENEWAL"));
    }

    @Test
    void onlyAQueueThatStandsStillUsesUpThePatience() throws Exception {
        assertThrows(UnavailableException.class,
            () -> transport.send(request(Request.Kind.READ).withPatience(SECOND / 20)));
        assertEquals(List.of(), arrived);
        transport.send(request(Request.Kind.RENEWAL));
        FutureTask<Answer> read = enqueue(request(Request.Kind.READ).withPatience(2 * SECOND));
        for (long patienceEnds = Time.now() + 2 * SECOND; Time.now() < patienceEnds;) {
            transport.send(request(Request.Kind.RENEWAL));
        }
        endOneTurn.run();
        read.get();
    }

    private static Request request(Request.Kind kind) {
        return new Request(kind, "POST", Target.withoutName("/" + kind));
    }

    private static List<CompletableFuture<Void>> takeAllSpareFiles() {
        return Stream.generate(CompletableFuture<Void>::new).takeWhile(Turns::tryTakeSpareFile).toList();
    }

    private Runnable takeAllTurns(Request.Kind kind) {
        Turns turns = transport.turns(request(kind));
        List<CompletableFuture<Void>> taken = Stream.generate(() -> turns.enter(false)).limit(32).toList();
        return () -> turns.leave(taken.get(0));
    }

    private FutureTask<Answer> enqueue(Request request) {
        FutureTask<Answer> answer = new FutureTask<>(() -> transport.send(request));
        Thread thread = new Thread(answer);
        thread.start();
        while (!(LockSupport.getBlocker(thread) instanceof Call) && !answer.isDone()) {
            Thread.yield();
        }
        return answer;
    }

    private HttpServer serve(int status) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        server.createContext("/", exchange -> {
            arrived.add(status + " " + exchange.getRequestURI());
            exchange.getResponseHeaders().add("Content-Type", "application/json");
            exchange.sendResponseHeaders(status, 2);
            exchange.getResponseBody().write(new byte[] {'{', '}'});
            exchange.close();
        });
        server.start();
        return server;
    }
}
