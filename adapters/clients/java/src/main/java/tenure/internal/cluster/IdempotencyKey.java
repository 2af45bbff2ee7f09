package tenure.internal.cluster;

import static tenure.internal.base.Time.SECOND;

import java.util.UUID;
import tenure.internal.base.Time;

/** A change with this key takes effect once. It is created before its first attempt. */
public record IdempotencyKey(String text, long created) {
    /** The servers remember a key for 60 s, and an attempt takes effect within 10 s. */
    private static final long MAX_AGE = 49 * SECOND;

    public static IdempotencyKey random() {
        return new IdempotencyKey(UUID.randomUUID().toString(), Time.now());
    }

    /** Whether the servers may forget it before another attempt takes effect. */
    public boolean isOld() {
        return Time.now() - created > MAX_AGE;
    }
}
