package tenure;

import java.util.Map;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;
import tenure.internal.base.Json;
import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.cluster.Answer;
import tenure.internal.cluster.Cleanups;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Target;
import tenure.internal.cluster.Transport;

/** The parts of a client that its locks use. */
record Services(Transport transport, Cleanups cleanups, Leases leases, Threads threads, Log log) {
    /** A request about a grant, with its token. */
    Request tokenRequest(Request.Kind kind, String method, Target target, String token) {
        String stripped = token.strip();
        if (stripped.isEmpty() || stripped.chars().anyMatch(letter -> letter < '!' || letter > '~')) {
            throw new IllegalArgumentException("this is not a lock's token: pass the result of HeldLock.token()");
        }
        return new Request(kind, method, target).withHeader("Lock-Token", stripped);
    }

    /** Turns the refusal that a grant has ended into its loss. */
    Answer sendAsHolder(String lock, Request request) throws InterruptedException {
        try {
            return transport.send(request);
        } catch (TenureException refusal) {
            throw refusal.hasCode("not-held", "over") ? new LockLostException(lock, refusal.getMessage()) : refusal;
        }
    }

    Json verify(String lock, Map<String, ?> proof) throws InterruptedException {
        Request request = new Request(Request.Kind.READ, "POST", Routes.lock(lock, ":verify"));
        return transport.send(request.withBody(proof)).body();
    }
}
