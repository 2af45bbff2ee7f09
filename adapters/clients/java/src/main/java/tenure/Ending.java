package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;
import static tenure.internal.base.Time.SECOND;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.util.EnumMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import tenure.errors.ClientClosedException;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Time;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Transport;

/** The calls that end one grant. They can be repeated, and never report what did not happen. */
final class Ending {
    /** How long the program waits for the release of a lost lock. */
    private static final long CLEANUP_WAIT = SECOND;
    /** The servers keep no more. */
    private static final int MAX_REASON_LENGTH = 255;

    private final Services services;
    private final Lease lease;
    private final long granted = Time.now();
    private final ReentrantLock turn = new ReentrantLock();
    private final CompletableFuture<Void> firstCall = new CompletableFuture<>();
    private final AtomicBoolean isGivenBack = new AtomicBoolean();
    /** A repeated call sends the same request, so it succeeds if the first one took effect. */
    private final Map<Verb, Request> requests = new EnumMap<>(Verb.class);
    private int keys;
    private Verb succeeded;
    private String lossReason;

    enum Verb { RELEASE, DONE, FAIL }

    Ending(Services services, Lease lease) {
        this.services = services;
        this.lease = lease;
    }

    void awaitFirstCall(long until) {
        Time.awaitUninterruptibly(firstCall, until);
    }

    void end(Verb verb, String reason) {
        inTurn(() -> endNow(verb, reason));
    }

    /** Ends a block. An outage does not fail its finished work: the request goes on in the background. */
    void close(Verb verb, String reason) {
        inTurn(() -> {
            try {
                if (!firstCall.isDone()) {
                    endNow(verb, reason);
                }
            } catch (UnavailableException | ClientClosedException failure) {
                services.log().warn("no server has confirmed " + description() + ": " + failure.getMessage());
            }
            if (succeeded == null && lossReason == null) {
                requests.values().stream().findFirst().map(Request::copy).ifPresent(this::sendInBackground);
            }
        });
    }

    /** Gives back what may be left of a lost lock, unless that would skip its lock delay. */
    Future<Void> giveBack(Verb verb, String reason) {
        return lease.terms().mayHaveLockDelay()
            ? CompletableFuture.completedFuture(null)
            : sendInBackground(newRequest(verb, reason));
    }

    Future<Void> sendInBackground(Request request) {
        return isGivenBack.getAndSet(true)
            ? CompletableFuture.completedFuture(null)
            : services.cleanups().add(request, description(), lease.terms().isStatic());
    }

    private void inTurn(Runnable action) {
        CompletableFuture<Void> end = services.cleanups().begin(description());
        lease.notice().onEnd();
        turn.lock();
        try {
            action.run();
        } finally {
            turn.unlock();
            end.complete(null);
        }
    }

    private void endNow(Verb verb, String reason) {
        boolean wasHeld = lease.stop();
        firstCall.complete(null);
        if (!wasHeld) {
            Future<Void> cleanup = giveBack(verb == Verb.DONE ? Verb.FAIL : verb, reason);
            Time.awaitUninterruptibly(cleanup, Time.now() + CLEANUP_WAIT);
            throw lease.loss();
        }
        if (succeeded == verb || succeeded != null && verb != Verb.DONE) {
            return;
        }
        if (verb == Verb.DONE && (requests.containsKey(Verb.RELEASE) || requests.containsKey(Verb.FAIL))) {
            throw new IllegalStateException("an item cannot be done after release, fail or close");
        }
        if (lossReason == null) {
            send(verb, reason);
        }
        if (lossReason != null) {
            throw new LockLostException(lease.name(), lossReason);
        }
        succeeded = verb;
    }

    private void send(Verb verb, String reason) {
        if (!requests.containsKey(verb) || requests.get(verb).key().isOld()) {
            requests.put(verb, newRequest(verb, reason));
            keys++;
        }
        try {
            if (verb == Verb.RELEASE) {
                release(requests.get(verb));
            } else {
                services.transport().sendUninterruptibly(requests.get(verb));
            }
        } catch (TenureException refusal) {
            if (!refusal.hasCode("not-held")) {
                throw refusal;
            }
            lossReason = refusal.getMessage();
        }
    }

    private void release(Request request) {
        Transport transport = services.transport();
        request.withPatience(transport.patienceForRelease(lease.end() - Time.now()));
        long atLeast = lease.terms().atLeast();
        try {
            boolean hadEnded = transport.sendUninterruptibly(request).body().isTrue("already");
            if (hadEnded && keys == 1 && Time.now() < lease.end()) { // a request with another key may have ended it
                lossReason = "it had ended before its release";
            }
        } catch (TenureException refusal) {
            if (atLeast == 0 || !refusal.hasCode("unknown-field", "invalid")) {
                throw refusal;
            }
            if (Time.now() >= granted + atLeast + atLeast / 1000) {
                transport.sendUninterruptibly(request.withBody(Map.of()));
            } else {
                services.log().warnOnce("a lock stays until its ttl ends: atLeast needs version 0.3 on all servers");
            }
        }
    }

    private Request newRequest(Verb verb, String reason) {
        return switch (verb) {
            case RELEASE -> lease.request(Request.Kind.RELEASE, "DELETE", "")
                .withBody(lease.terms().minimumTimeField());
            case DONE -> lease.request(Request.Kind.CHANGE, "POST", ":done");
            case FAIL -> lease.request(Request.Kind.CHANGE, "POST", ":fail")
                .withBody(reason.isBlank() ? Map.of() : Map.of("reason", shorten(reason)));
        };
    }

    private static String shorten(String reason) {
        ByteBuffer bytes = ByteBuffer.allocate(MAX_REASON_LENGTH);
        UTF_8.newEncoder().onMalformedInput(CodingErrorAction.REPLACE).encode(CharBuffer.wrap(reason), bytes, true);
        return UTF_8.decode(bytes.flip()).toString();
    }

    private String description() {
        return "the end of the lock " + lease.name();
    }
}
