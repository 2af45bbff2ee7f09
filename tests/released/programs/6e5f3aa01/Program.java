import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import tenure.Booking;
import tenure.Client;
import tenure.ClientBuilder;
import tenure.HeldLock;
import tenure.LockOptions;

/** A program that calls what is new in the Java client of 6e5f3aa01. It needs a server at {@code TENURE_URLS}. */
public final class Program {
    private static final String NAME = "n" + UUID.randomUUID().toString().replace("-", "");
    private static final Duration HOUR = Duration.ofHours(1);
    private static final Duration DAY = Duration.ofDays(1);

    private Program() {
    }

    /** Fails at the first result that differs. */
    public static void main(String[] arguments) throws InterruptedException {
        ClientBuilder builder = Client.builder().proxy("none").ignoreIsolation();
        try (Client client = builder.patience(Duration.ofMinutes(1)).build()) {
            booksWhenFree(client);
            picksFromAPool(client);
        }
    }

    private static void check(boolean isSo) {
        if (!isSo) {
            throw new AssertionError();
        }
    }

    private static void booksWhenFree(Client client) throws InterruptedException {
        Booking granted = client.bookWhenFree(NAME, "ann", DAY, new LockOptions());
        check(!granted.isQueued() && granted.name().equals(NAME) && granted.fence() > 0);
        Booking queued = client.bookWhenFree(NAME, "bob", DAY, new LockOptions().maxWait(Duration.ofDays(30)));
        check(queued.isQueued() && queued.equals(new Booking(queued.name(), 0, queued.ticket(), 1)));
        check(queued.position() == 1 && client.cancelBooking(NAME, "ann"));
        check(client.findOwned(NAME, "bob").orElseThrow().shorten(HOUR).equals(HOUR));
        check(client.cancelBooking(NAME, "bob") && !client.cancelBooking(NAME, "bob"));
    }

    private static void picksFromAPool(Client client) throws InterruptedException {
        for (String os : List.of("9", "14")) {
            client.request("POST", "locks/" + NAME + "/" + os + ":label", Map.of("set", "pool=" + NAME + ",os=" + os));
        }
        String labels = "pool=" + NAME + " and os>=13 and not loaner=yes";
        try (HeldLock lock = client.lockFromPool(labels, 1, new LockOptions().pick("round-robin").withoutRenewal())) {
            lock.renew(HOUR);
            lock.renew();
            check(lock.name().equals(NAME + "/14") && lock.isHeld());
            check(client.bookFromPool(labels, "qa", HOUR, new LockOptions().pick("random")).isQueued());
            check(client.cancelPoolBooking(labels, "qa"));
        }
    }
}
