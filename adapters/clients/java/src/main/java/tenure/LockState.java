package tenure;

import java.util.List;
import tenure.internal.base.Json;

/**
 * A lock at one moment. It does not prove that this program holds the lock: only {@link HeldLock#isHeld} does.
 *
 * @param name the lock's name, as the servers spell it
 * @param state "held", "free", "kept" or "delayed"
 * @param holders the clients that hold it
 * @param waiting the number of claims in its queue
 * @param value the text that was last written on it, or an empty string
 */
public record LockState(String name, String state, List<Holder> holders, int waiting, String value) {
    /**
     * A client that holds a lock.
     *
     * @param name the name of the client
     * @param fence its fencing token
     * @param mode such as "exclusive" or "shared"
     * @param permits how many permits of a semaphore it has, or 0
     */
    public record Holder(String name, long fence, String mode, int permits) {
        static Holder of(Json holder) {
            return new Holder(
                holder.text("holder"), holder.number("fence"), holder.text("mode"), (int) holder.number("permits"));
        }
    }

    static LockState of(Json lock) {
        List<Holder> holders = lock.objects("holders").stream().map(Holder::of).toList();
        String value = lock.object("written").text("value");
        return new LockState(lock.text("lock"), lock.text("state"), holders, (int) lock.number("waiting"), value);
    }

    /** Returns whether any client holds the lock. */
    public boolean isLocked() {
        return !holders.isEmpty();
    }
}
