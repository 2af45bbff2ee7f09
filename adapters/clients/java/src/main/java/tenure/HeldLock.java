package tenure;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import tenure.errors.LockLostException;
import tenure.errors.UnavailableException;

/** A lock that this program has got. The client renews it until it is closed. Any thread may use it. */
public class HeldLock implements AutoCloseable {
    private final Lease lease;

    HeldLock(Lease lease) {
        this.lease = lease;
        lease.warnIfDropped(this);
    }

    /** Returns its name. Of several locks it is the one that sorts first, or the one that was chosen. */
    public String name() {
        return lease.name();
    }

    /** Returns the names of all its locks. */
    public List<String> names() {
        List<String> names = lease.grant().objects("all").stream().map(part -> part.text("lock")).toList();
        return names.isEmpty() ? List.of(name()) : names;
    }

    /** Returns the fencing token. Send it with each write, so that your storage can refuse a former holder. */
    public long fence() {
        return lease.grant().number("fence");
    }

    /** Returns the secret with which another process can {@link Client#adopt adopt} the lock. */
    public String token() {
        return lease.grant().text("token");
    }

    /** Returns whether the program may rely on the lock. It reads the clock, so it is correct just after a pause. */
    public boolean isHeld() {
        return lease.state() == Lease.State.HELD;
    }

    /** Returns whether a server would at present notice the end of this process: {@link LockOptions#releaseOnExit}. */
    public boolean isAttached() {
        return lease.isAttached();
    }

    /**
     * Does nothing while the lock is held. Call it between the steps of the work.
     *
     * @throws LockLostException after a loss or a release
     */
    public void check() {
        lease.check();
    }

    /**
     * Restarts the lease. With {@link LockOptions#withoutRenewal}, call it after each step of the work, so that a job
     * that hangs loses its lock.
     *
     * @throws LockLostException after a loss or a release
     */
    public void renew() throws InterruptedException {
        lease.renewByHand(0);
    }

    /**
     * Like {@link #renew()}, with a new ttl, which later renewals keep. It is raised to {@link LockOptions#atLeast}.
     * If the call fails, the lease ends at the earlier of its old and its new time.
     */
    public void renew(Duration ttl) throws InterruptedException {
        lease.renewByHand(Math.max(LockOptions.checkedTtl(ttl), lease.terms().atLeast()));
    }

    /** Returns whether an operator wants the lock back. It is lost before the operator's deadline. */
    public boolean isRevoked() {
        return lease.isRevoked();
    }

    /**
     * Returns a new future that completes when the lock is lost: a quarter of the ttl, at most 4 s, before it expires.
     * A release does not complete it. A callback that blocks delays no other future. To poll, use {@link #isHeld}.
     */
    public CompletableFuture<LockLostException> lost() {
        lease.state();
        return lease.notice().newFuture();
    }

    /**
     * Interrupts the calling thread when the lock is lost. When that thread ends its last lost lock, this interrupt is
     * cleared, together with any that has come since.
     */
    public void interruptOnLoss() {
        lease.notice().interruptOnLoss();
    }

    /**
     * Frees the lock, also in an interrupted thread. Call it when the work has stopped.
     *
     * @throws LockLostException if the lock was lost before
     * @throws UnavailableException if no server has confirmed the release; the call can be repeated
     */
    public void release() {
        lease.ending().end(Ending.Verb.RELEASE, "");
    }

    /**
     * Releases the lock, unless the program has ended it. If no server answers, this logs a warning, and the release
     * goes on in the background.
     *
     * @throws LockLostException if the lock was lost before
     */
    @Override
    public void close() {
        lease.ending().close(Ending.Verb.RELEASE, "");
    }

    @Override
    public String toString() {
        return name() + " with the fence " + fence();
    }

    Lease lease() {
        return lease;
    }
}
