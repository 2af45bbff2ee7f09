package tenure.internal.http;

import static tenure.internal.base.Time.FOREVER;

import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.nio.ByteBuffer;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;

/** One request in the background. It knows whether its body may have left the client. */
public final class Exchange {
    private final Message message;
    private final CompletableFuture<Response> response = new CompletableFuture<>();
    private final CompletableFuture<Void> written = new CompletableFuture<>();
    private volatile long startedAt = Time.now();
    private volatile boolean isLate;
    private Future<?> task;
    private boolean hasHadTurn;
    private boolean isCancelled;
    private long writtenAt = FOREVER;

    Exchange(Message message) {
        this.message = message;
    }

    public CompletableFuture<Response> response() {
        return response;
    }

    /** When it began to look for a connection. That is the present while it waits for its turn. */
    public long startedAt() {
        return Math.min(startedAt, Time.now());
    }

    /** When the body was handed to a connection, or FOREVER. It does not change after {@link #cancel}. */
    public synchronized long writtenAt() {
        return writtenAt;
    }

    /** Takes note that it has timed out, and stays open. */
    public void markLate() {
        isLate = true;
    }

    /** Closes the connection, unless the exchange has ended. */
    public void cancel() {
        if (response.isDone()) {
            return;
        }
        synchronized (this) {
            isCancelled = true;
        }
        if (response.completeExceptionally(new TimeoutException("no answer"))) {
            interruptWorker();
        }
    }

    boolean isLate() {
        return isLate;
    }

    Message message() {
        return message;
    }

    synchronized void start(Threads threads, Callable<Response> send) {
        if (!isCancelled) {
            task = threads.start(() -> {
                try {
                    response.complete(send.call());
                } catch (Exception | LinkageError failure) {
                    response.completeExceptionally(failure);
                }
            });
        }
    }

    /** Takes one permit at most, and keeps it until the request is written or has ended. */
    void awaitTurn(Semaphore connecting) throws InterruptedException {
        if (hasHadTurn) {
            return;
        }
        hasHadTurn = true;
        startedAt = FOREVER;
        connecting.acquire();
        startedAt = Time.now();
        CompletableFuture.anyOf(written, response).whenComplete((result, failure) -> connecting.release());
    }

    BodyPublisher content() {
        if (message.body().length == 0) {
            return BodyPublishers.noBody();
        }
        // A body that is shorter than announced fails the request.
        Flow.Publisher<ByteBuffer> unlessCancelled = subscriber ->
            (beginWrite() ? BodyPublishers.ofByteArray(message.body()) : BodyPublishers.noBody()).subscribe(subscriber);
        return BodyPublishers.fromPublisher(unlessCancelled, message.body().length);
    }

    /** Returns whether the body may leave the client. */
    synchronized boolean beginWrite() {
        if (!isCancelled) {
            writtenAt = Time.now();
            written.complete(null);
        }
        return !isCancelled;
    }

    private synchronized void interruptWorker() {
        if (task != null) {
            task.cancel(true);
        }
    }
}
