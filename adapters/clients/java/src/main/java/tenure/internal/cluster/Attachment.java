package tenure.internal.cluster;

import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.io.IOException;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.http.AttachmentSocket;
import tenure.internal.http.Message;
import tenure.internal.http.Response;

/** Keeps a request open at one server after another, so that the end of this process ends a grant. */
public final class Attachment {
    private static final long TIMEOUT = 5 * SECOND;
    private static final long FIRST_PAUSE = 100 * MILLISECOND;
    private static final long MAX_PAUSE = 5 * SECOND;
    /** A server that lags may not know the API key, and a busy one may have room later. */
    private static final Set<Integer> TRANSIENT_STATUSES = Set.of(401, 408, 429);

    private final Transport transport;
    private final Context context;
    private final Request request;
    private final CountDownLatch firstResult = new CountDownLatch(1);
    private final CompletableFuture<Void> closed = new CompletableFuture<>();
    private volatile AttachmentSocket socket;
    private volatile boolean isOpen;
    private boolean wasOpen;
    private String refusal;

    /** How an attempt has ended. A learned address that leads to no server of the group is absent. */
    private enum Result { RETRY, REFUSED, ABSENT }

    Attachment(Transport transport, Request request) {
        this.transport = transport;
        this.request = request;
        context = transport.context();
    }

    public boolean isOpen() {
        return isOpen && !closed.isDone();
    }

    /** Waits until it is open, or each server was tried. An interrupt ends the wait, and stays pending. */
    public void awaitFirstResult(long until) {
        try {
            firstResult.await(until - Time.now(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
        }
    }

    /** Leaves the grant as a plain lease. It does not block. */
    public void close() {
        closed.complete(null);
        firstResult.countDown();
        if (socket != null) {
            socket.close();
        }
    }

    void run() {
        long pause = FIRST_PAUSE;
        while (!closed.isDone()) {
            long began = Time.now();
            Set<Result> results = EnumSet.noneOf(Result.class);
            List<Server> servers = transport.directory().all(request);
            for (Server server : servers) {
                results.add(closed.isDone() ? Result.RETRY : attempt(server));
            }
            // A refusal may have named the zone's owner.
            if (!results.contains(Result.RETRY) && servers.containsAll(transport.directory().all(request))) {
                transport.warnOfPlainLease(refusal);
                return;
            }
            firstResult.countDown();
            pause = Time.now() - began > MAX_PAUSE ? FIRST_PAUSE : Math.min(2 * pause, MAX_PAUSE);
            Time.awaitUninterruptibly(closed, Time.now() + ThreadLocalRandom.current().nextLong(pause / 2, pause));
        }
    }

    private Result attempt(Server listed) {
        if (listed.host().proxy().isPresent()) {
            refusal = "the client uses a forward proxy; exempt the servers from it, as with NO_PROXY";
            return Result.REFUSED;
        }
        if (!listed.isResolved()) {
            Time.awaitUninterruptibly(listed.host().refresh(), Time.now() + TIMEOUT);
        }
        Server server = listed.resolved();
        if (!server.isResolved() || !isReady(server)) {
            server.host().refresh();
            return server.isLearned() && !wasOpen ? Result.ABSENT : Result.RETRY;
        }
        try (AttachmentSocket connection = new AttachmentSocket()) {
            socket = connection;
            return closed.isDone() ? Result.RETRY : attach(server, connection);
        } catch (IOException failure) {
            context.log().debug(() -> request + " ended at " + server + ": " + failure);
            return Result.RETRY;
        } finally {
            isOpen = false;
        }
    }

    /** This also finds the server's port and certificate. A learned one must name its group before it gets secrets. */
    private boolean isReady(Server server) {
        Message check = Message.readinessCheck(context.settings().apiKey(), false);
        Response response =
            context.network().send(server.endpoint(), check, TIMEOUT).exceptionally(failure -> null).join();
        return response != null && !response.isServerError()
            && (!server.isLearned() || response.header("Tenure-Group").equals(server.host().group()));
    }

    private Result attach(Server server, AttachmentSocket connection) throws IOException {
        connection.setSoTimeout((int) (TIMEOUT / MILLISECOND));
        Response response = server.endpoint().attach(connection, address -> toMessage(server, address));
        transport.directory().learnOwner(server, response);
        if (response.status() != 200) {
            return onRefusal(response);
        }
        wasOpen = true;
        isOpen = true;
        firstResult.countDown();
        connection.awaitEnd();
        return Result.RETRY;
    }

    private Message toMessage(Server server, String clientAddress) {
        Map<String, Object> fields = new HashMap<>(request.body());
        fields.put("client_address", clientAddress);
        Map<String, String> headers = server.isLearned() ? Map.of("Tenure-Group", server.host().group()) : Map.of();
        return request.copy().withBody(fields)
            .toMessage(transport.zone().root(), false, headers, 0, context.settings().apiKey());
    }

    private Result onRefusal(Response response) {
        String code = Json.parse(response.body()).map(problem -> problem.text("code")).orElse("");
        if (code.equals("not-held")) {
            close();
        }
        if (closed.isDone() || response.isServerError() || TRANSIENT_STATUSES.contains(response.status())) {
            return Result.RETRY;
        }
        refusal = code.equals("unsupported")
            ? "the connection passes a proxy, NAT or another group; connect directly to the servers of the zone"
            : "the server refuses to attach with status " + response.status() + "; upgrade the servers";
        return Result.REFUSED;
    }
}
