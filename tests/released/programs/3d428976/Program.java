import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import tenure.Client;
import tenure.HeldLock;
import tenure.LockOptions;
import tenure.errors.NotAcquiredException;
import tenure.errors.NotAcquiredException.Blocker;

/** A program that calls what is new in the Java client of 3d428976. It needs a server at {@code TENURE_URLS}. */
public final class Program {
    private static final String NAME = "n" + UUID.randomUUID().toString().replace("-", "");

    private Program() {
    }

    /** Fails at the first result that differs. */
    public static void main(String[] arguments) throws InterruptedException {
        try (Client client = Client.builder().holder("eve").patience(Duration.ofMinutes(1)).build()) {
            List<String> names = List.of(NAME + "/1", NAME + "/2");
            for (String name : names) {
                client.request("POST", "/v1/locks/" + name + ":label", Map.of("set", "pool=" + NAME));
            }
            LockOptions booking = new LockOptions().ttl(Duration.ofDays(30)).owner("ann").withoutRenewal();
            try (HeldLock pair = client.lockFromPool("pool=" + NAME, 2, booking)) {
                check(pair.names().equals(names));
                learnsWhoHasBooked(client, pair);
                revokes(client, pair);
            }
        }
    }

    private static void check(boolean isSo) {
        if (!isSo) {
            throw new AssertionError();
        }
    }

    private static void learnsWhoHasBooked(Client client, HeldLock booked) throws InterruptedException {
        try {
            client.lock(booked.name(), new LockOptions().maxWait(Duration.ZERO));
            throw new AssertionError("the lock is held");
        } catch (NotAcquiredException refusal) {
            Blocker blocker = refusal.blockers().get(0);
            check(blocker.holder().equals("eve") && blocker.fence() == booked.fence());
            check(blocker.owner().equals("ann") && blocker.remaining().orElseThrow().toDays() >= 29);
            Blocker copy = new Blocker("eve", booked.fence(), blocker.user(), "ann", blocker.remaining());
            check(new NotAcquiredException("held", "it is held", List.of(copy)).blockers().equals(refusal.blockers()));
        }
    }

    private static void revokes(Client client, HeldLock booked) throws InterruptedException {
        String name = booked.name();
        long fence = booked.fence();
        check(client.verifyUnlessRevoked(name, fence));
        client.request("POST", "/v1/locks/" + name + ":revoke", Map.of("fence", fence, "after", "1h", "reason", "x"));
        check(client.verify(name, fence) && !client.verifyUnlessRevoked(name, fence));
    }
}
