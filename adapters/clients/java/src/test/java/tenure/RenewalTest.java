package tenure;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import tenure.errors.LockLostException;
import tenure.errors.TenureException;

class RenewalTest extends ServerFixture {
    private static Task<Void> startRenewal(HeldLock lock, Duration ttl) {
        return new Task<>(() -> {
            lock.renew(ttl);
            return null;
        });
    }

    @Test
    void aRefusedRenewalLeavesTheLockAsItWas() throws Exception {
        HeldLock lock = client().lock(name, LONG.withoutTtl());
        long end = lock.lease().end();
        assertThrows(IllegalArgumentException.class, () -> lock.renew(Duration.ZERO));
        assertEquals("not-leased", assertThrows(TenureException.class, () -> lock.renew(Duration.ofHours(1))).code());
        assertEquals(end, lock.lease().end());
        lock.release();
        assertThrows(LockLostException.class, lock::renew);
    }

    @Test
    void aRenewalKeepsTheMinimumTimeAndFindsALoss() throws Exception {
        HeldLock lock = client().lock(name, LONG.withoutRenewal().atLeast(Duration.ofHours(1)));
        lock.renew(Duration.ofMinutes(1));
        assertTrue(view().objects("holders").get(0).number("remaining_ms") > 60_000);
        forceUnlock(lock);
        assertThrows(LockLostException.class, lock::renew);
        assertFalse(lock.isHeld());
    }

    @Test
    void renewalsOfALockDoNotOverlapAndEndWithIt() throws Exception {
        Relay relay = relay();
        HeldLock lock = client(relay).lock(name, LONG.withoutRenewal());
        relay.dropAll();
        Task<Void> first = startRenewal(lock, Duration.ofSeconds(1));
        until(() -> relay.requests().contains("PATCH") || first.isDone());
        assertInstanceOf(LockLostException.class, startRenewal(lock, Duration.ofSeconds(77)).failure());
        assertInstanceOf(LockLostException.class, first.failure());
        assertFalse(relay.requests().contains("77000ms"));
    }
}
