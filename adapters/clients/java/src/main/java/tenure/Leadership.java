package tenure;

import java.util.Map;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;
import tenure.internal.cluster.Request;
import tenure.internal.cluster.Transport;

/** The lock of an election's leader. Close it to resign. */
public final class Leadership extends HeldLock {
    private final Transport transport;

    Leadership(Lease lease, Transport transport) {
        super(lease);
        this.transport = transport;
    }

    /**
     * Publishes another value, of at most 4 KiB.
     *
     * @throws LockLostException if this client does not lead any more
     */
    public void proclaim(String value) throws InterruptedException {
        check();
        try {
            transport.send(lease().request(Request.Kind.CHANGE, "POST", ":write").withBody(Map.of("value", value)));
        } catch (TenureException refusal) {
            if (!refusal.hasCode("not-held")) {
                throw refusal;
            }
            lease().lose(refusal.getMessage());
        }
        check();
    }
}
