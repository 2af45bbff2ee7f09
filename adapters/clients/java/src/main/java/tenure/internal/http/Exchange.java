package tenure.internal.http;

import static tenure.internal.base.Time.FOREVER;

import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.nio.ByteBuffer;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;

/** One request in the background. It knows whether its body may have left the client. */
public final class Exchange implements BodyPublisher {
    private final Message message;
    private final CompletableFuture<Response> response = new CompletableFuture<>();
    private final CompletableFuture<Void> connected = new CompletableFuture<>();
    private volatile boolean isLate;
    private Future<?> task;
    private boolean isCancelled;
    private long writtenAt = FOREVER;

    Exchange(Message message) {
        this.message = message;
    }

    public CompletableFuture<Response> response() {
        return response;
    }

    /** Completes when it has a connection, after any handshake. */
    public CompletableFuture<Void> connected() {
        return connected;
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

    /** HttpClient asks for this when it writes the head. It subscribes to no empty body. */
    @Override
    public long contentLength() {
        connected.complete(null);
        return message.body().length;
    }

    /** A body that is shorter than announced fails the request. */
    @Override
    public void subscribe(Flow.Subscriber<? super ByteBuffer> subscriber) {
        (beginWrite() ? BodyPublishers.ofByteArray(message.body()) : BodyPublishers.noBody()).subscribe(subscriber);
    }

    /** Returns whether the body may leave the client. */
    synchronized boolean beginWrite() {
        if (!isCancelled) {
            writtenAt = Time.now();
        }
        return !isCancelled;
    }

    private synchronized void interruptWorker() {
        if (task != null) {
            task.cancel(true);
        }
    }
}
