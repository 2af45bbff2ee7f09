package tenure;

import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import tenure.internal.base.Time;

/** How an item is added to a queue. Options are immutable: each method returns a changed copy. */
public final class PushOptions {
    private final Map<String, Object> fields;

    /** Creates the defaults: the item is ready at once, and gets 10 attempts. */
    public PushOptions() {
        this(Map.of());
    }

    private PushOptions(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Puts the item into a channel. Workers get the items of one channel in order, and one at a time. */
    public PushOptions channel(Map<String, String> pairs) {
        return with("channel", Map.copyOf(pairs));
    }

    /** Updates the last item of the channel, unless a worker has it. */
    public PushOptions replace() {
        return with("replace", true);
    }

    /** Keeps the item from workers for this long. */
    public PushOptions delay(Duration delay) {
        return with("delay", Time.format(Time.nanos(delay)));
    }

    /** Sets the priority, for workers whose field {@code order} is {@code priority}. Higher items come first. */
    public PushOptions priority(int priority) {
        return with("priority", priority);
    }

    /** Sets how often workers try the item, or {@link Client#UNLIMITED}. After that it is kept as failed. */
    public PushOptions attempts(int attempts) {
        return with("attempts", Client.formatCount(attempts));
    }

    /** Moves the item to the end of its channel after a failed attempt. */
    public PushOptions retryAtBack() {
        return with("retry", "back");
    }

    Map<String, Object> body(byte[] data) {
        Map<String, Object> body = new HashMap<>(fields);
        body.remove("channel", Map.of());
        body.put("data_hex", HexFormat.of().formatHex(data));
        return body;
    }

    private PushOptions with(String name, Object value) {
        return new PushOptions(LockOptions.plus(fields, name, value));
    }
}
