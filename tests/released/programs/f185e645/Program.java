import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import tenure.Client;
import tenure.DistributedLock;
import tenure.HeldLock;
import tenure.Item;
import tenure.Leader;
import tenure.Leadership;
import tenure.LockOptions;
import tenure.Mode;
import tenure.Names;
import tenure.OwnedLock;
import tenure.PushOptions;

/** A program that was written with the Java client of f185e645. It needs a server at {@code TENURE_URLS}. */
public final class Program {
    private static final String NAME = "n" + UUID.randomUUID().toString().replace("-", "");
    private static final Duration MINUTE = Duration.ofMinutes(1);
    private static final LockOptions USUAL = new LockOptions().ttl(MINUTE);

    private Program() {
    }

    /** Fails at the first result that differs. */
    public static void main(String[] arguments) throws InterruptedException {
        try (Client client = Client.builder().ignoreEnvironment().urls(System.getenv("TENURE_URLS")).zone("default")
                .discovery(false).holder("ann").patience(MINUTE).closeGrace(Duration.ZERO).shutdownHook(false)
                .build()) {
            locks(client);
            chooses(client);
            booksAndHandsOver(client);
            limits(client);
            works(client);
            leads(client);
        }
    }

    private static void check(boolean isSo) {
        if (!isSo) {
            throw new AssertionError();
        }
    }

    private static void locks(Client client) throws InterruptedException {
        try (HeldLock lock = client.lock(Names.quote(NAME), USUAL.maxWait(MINUTE).timeout(MINUTE).lockDelay(MINUTE))) {
            lock.interruptOnLoss();
            lock.check();
            check(lock.isHeld() && !lock.isRevoked() && !lock.lost().isDone());
            check(client.verify(NAME, lock.fence()) && client.tryLock(NAME).isEmpty());
            check(client.request("GET", "/v1/locks/" + NAME, Map.of()).get("state").equals("held"));
        }
        DistributedLock view = client.reentrantLock(Names.ofPairs(Map.of("name", NAME)));
        view.lock();
        check(view.tryLock(1, TimeUnit.MINUTES) && view.holdCount() == 2 && view.grant().isHeld());
        view.unlock();
        view.unlock();
        client.lock(NAME, USUAL.atLeast(Duration.ofMinutes(10))).release();
        check(client.tryLock(NAME, USUAL).isEmpty());
    }

    private static void chooses(Client client) throws InterruptedException {
        List<String> names = List.of(NAME + "/1", NAME + "/2");
        LockOptions reader = USUAL.mode(Mode.SHARED).priority(3).tolerates("a=b").field("holder", "eve");
        try (HeldLock both = client.lockAll(names, USUAL.modeOf(names.get(1), Mode.SHARED));
                HeldLock one = client.lockAny(names, reader)) {
            check(one.name().equals(names.get(1)) && one.fence() > both.fence());
        }
    }

    private static void booksAndHandsOver(Client client) throws InterruptedException {
        HeldLock booked = client.lock(NAME + "/staging", USUAL.owner("ann").withoutRenewal());
        OwnedLock booking = client.findOwned(booked.name(), "ann").orElseThrow();
        check(booking.fence() == booked.fence() && booking.renew(Duration.ofHours(8)).toHours() == 8);
        booking.release();
        check(!booking.verify());
        HeldLock given = client.lock(NAME + "/import", new LockOptions().withoutTtl());
        try (HeldLock adopted = client.adopt(given.name(), given.token())) {
            check(adopted.fence() > given.fence());
        }
    }

    private static void limits(Client client) throws InterruptedException {
        Map<String, String> pairs = Map.of(NAME, "web");
        client.setLimit(NAME, NAME, 1);
        try (HeldLock permit = client.admit(pairs)) {
            check(permit.isHeld() && client.tryLock(NAME + "/job", USUAL.limits(pairs)).isEmpty());
        }
        client.removeLimit(NAME);
        LockOptions twoOfThree = USUAL.capacity(3).permits(2);
        try (HeldLock permits = client.lock(NAME + "/slots", twoOfThree)) {
            check(client.tryLock(permits.name(), twoOfThree).isEmpty());
        }
    }

    private static void works(Client client) throws InterruptedException {
        PushOptions options = new PushOptions().channel(Map.of("to", "ann")).replace().delay(Duration.ZERO);
        String id = client.push(NAME, "hello", options.priority(1).attempts(2).retryAtBack());
        client.take(NAME).fail("no stock");
        try (Item item = client.take(NAME, USUAL.selector("to = \"ann\""))) {
            check(item.id().equals(id) && item.attempt() == 2 && item.channel().contains("ann"));
            check(item.text().equals("hello") && item.data().length == 5);
            item.done();
        }
    }

    private static void leads(Client client) throws InterruptedException {
        try (Leadership lead = client.campaign(NAME + "/leader", "first")) {
            check(client.leader(lead.name()).orElseThrow().equals(new Leader("ann", lead.fence(), "first")));
            lead.proclaim("second");
            check(client.observe(lead.name()).next().orElseThrow().value().equals("second"));
        }
    }
}
