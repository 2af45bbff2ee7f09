package tenure;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HexFormat;
import java.util.Objects;
import tenure.errors.LockLostException;
import tenure.errors.UnavailableException;
import tenure.internal.base.Json;

/** A job from a work queue, with the lock of its channel. {@link #release} puts it back, and counts no attempt. */
public final class Item extends HeldLock {
    private final Json item;

    Item(Lease lease) {
        super(lease);
        item = lease.grant().object("item");
    }

    /** Returns the ID that its push has returned. */
    public String id() {
        return item.text("item");
    }

    /** Returns its data. */
    public byte[] data() {
        String hex = item.text("data_hex");
        return hex.isEmpty() ? item.text("data").getBytes(UTF_8) : HexFormat.of().parseHex(hex);
    }

    /** Returns its data, decoded as UTF-8. */
    public String text() {
        return new String(data(), UTF_8);
    }

    /** Returns the pairs of its channel as text, or an empty string. */
    public String channel() {
        return item.text("channel");
    }

    /** Returns the number of this attempt. The first is 1. */
    public long attempt() {
        return item.number("attempts");
    }

    /**
     * Removes the item from its queue, also in an interrupted thread.
     *
     * @throws LockLostException if a worker may get the item again
     * @throws UnavailableException if the item may have been removed; call again to find out
     * @throws IllegalStateException if the program has ended the attempt in another way
     */
    public void done() {
        lease().ending().end(Ending.Verb.DONE, "");
    }

    /** Reports a failed attempt, so the item is tried again later. It keeps 255 bytes of the reason, or null. */
    public void fail(String reason) {
        lease().ending().end(Ending.Verb.FAIL, Objects.toString(reason, ""));
    }

    /** Reports a failed attempt, unless the program has ended the attempt. So an exception never drops an item. */
    @Override
    public void close() {
        lease().ending().close(Ending.Verb.FAIL, "the worker has closed the item without done()");
    }
}
