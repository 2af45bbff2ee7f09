package tenure;

import java.time.Duration;
import java.util.Map;
import tenure.errors.LockLostException;
import tenure.internal.base.Time;
import tenure.internal.cluster.Answer;
import tenure.internal.cluster.Request;

/** A grant that was found by its owner. The client does not renew it. No method affects a later grant. */
public final class OwnedLock {
    private final Services services;
    private final String name;
    private final String owner;
    private final long fence;

    OwnedLock(Services services, String name, String owner, long fence) {
        this.services = services;
        this.name = name;
        this.owner = owner;
        this.fence = fence;
    }

    /** Returns the fencing token. */
    public long fence() {
        return fence;
    }

    /** Asks whether the grant still holds the lock. */
    public boolean verify() throws InterruptedException {
        return services.verify(name, Map.of("fence", fence)).isTrue("held");
    }

    /**
     * Restarts the lease. Returns how long it lasts at least: the ttl, unless an operator has revoked the lock.
     *
     * @throws LockLostException if the grant has ended
     */
    public Duration renew() throws InterruptedException {
        return renewWith(Request.Kind.READ, Map.of("owner", owner));
    }

    /** Like {@link #renew()}, with a new ttl. A shorter one does not end the lease earlier. */
    public Duration renew(Duration ttl) throws InterruptedException {
        return renewWith(Request.Kind.READ, Map.of("owner", owner, "ttl", Time.format(Time.nanos(ttl))));
    }

    /** Like {@link #renew(Duration)}, but the lease may end earlier than before. */
    public Duration shorten(Duration ttl) throws InterruptedException {
        Map<String, ?> body = Map.of("owner", owner, "ttl", Time.format(Time.nanos(ttl)), "shorten", true);
        return renewWith(Request.Kind.CHANGE, body);
    }

    /** Frees the lock, also in an interrupted thread. It succeeds if the grant has ended. */
    public void release() {
        Request release = request(Request.Kind.CHANGE, "DELETE").withBody(Map.of("owner", owner));
        services.transport().sendUninterruptibly(release);
    }

    private Duration renewWith(Request.Kind kind, Map<String, ?> body) throws InterruptedException {
        Answer answer = services.sendAsHolder(name, request(kind, "PATCH").withBody(body));
        return Duration.ofNanos(Lease.lengthAfter(answer.body()));
    }

    private Request request(Request.Kind kind, String method) {
        return new Request(kind, method, Routes.lock(name, "")).withHeader("If-Match", "\"" + fence + "\"");
    }
}
