package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.BooleanSupplier;
import tenure.internal.base.Json;
import tenure.internal.base.Time;
import tenure.internal.http.Message;
import tenure.internal.settings.ApiKey;

/** What all attempts of a request have in common. */
public final class Request {
    /** How long a server holds one attempt of a waiting claim, unless it suggests more. */
    static final long ASK_AGAIN = 2 * SECOND;
    /** The same while it keeps its turn. */
    private static final long ASK_AGAIN_WITH_TURN = 50 * MILLISECOND;
    private static final long MAX_WAIT = 30 * 86_400 * SECOND;
    /** The longest wait while a server is older than version 0.5. */
    private static final long MAX_SHORT_WAIT = 86_400 * SECOND;

    /** The rules by which a request is repeated. */
    public enum Kind {
        /** Also a change that is safe to repeat without a key. */
        READ,
        /** A server may hold it until its wait ends. */
        POLL,
        /** Its attempts overlap. */
        RENEWAL,
        /** It is repeated only while the servers remember its key. */
        CHANGE,
        /** The servers know its key for as long as it waits or holds. */
        CLAIM,
        /** A release or a withdrawal, of which a late copy is harmless. */
        RELEASE
    }

    private final Kind kind;
    private final String method;
    private final Target target;
    private final Map<String, String> headers = new HashMap<>();
    private final Pace pace = new Pace();
    private Map<String, ?> body = Map.of();
    private IdempotencyKey key;
    private long waitsUntil;
    private long maxWait = MAX_WAIT;
    private long deadline = FOREVER;
    private long patience;
    private long firstTimeout = Timeouts.FIRST;
    private boolean isRaw;
    private boolean isInterruptible = true;
    private boolean triesOnce;
    private BooleanSupplier isInGrace = () -> false;
    private boolean keepsTurn;
    private boolean mayHaveEffect;
    private final long created = Time.now();

    public Request(Kind kind, String method, Target target) {
        this.kind = kind;
        this.method = method;
        this.target = target;
        key = kind == Kind.CHANGE || kind == Kind.CLAIM || kind == Kind.RELEASE ? IdempotencyKey.random() : null;
    }

    /** The program wrote it, so it has no older form, and 202 is an answer. */
    public static Request raw(Kind kind, String method, String path) {
        Request request = new Request(kind, method, Target.withoutName(path));
        request.isRaw = true;
        return request;
    }

    public Request withBody(Map<String, ?> fields) {
        body = fields;
        return this;
    }

    public Request withHeader(String name, String value) {
        headers.put(name, value);
        return this;
    }

    public Request withKey(IdempotencyKey earlier) {
        key = earlier;
        return this;
    }

    /** The time at which the wait of a claim or poll ends, or 0 for none. */
    public Request withWaitUntil(long time) {
        waitsUntil = time;
        return this;
    }

    /** The time at which the call fails, however much patience is left. */
    public Request withDeadline(long time) {
        deadline = time;
        return this;
    }

    public Request withPatience(long duration) {
        patience = duration;
        return this;
    }

    public Request withFirstTimeoutAtMost(long duration) {
        firstTimeout = Math.min(duration, Timeouts.FIRST);
        return this;
    }

    public Request withInterrupts(boolean endTheCall) {
        isInterruptible = endTheCall;
        return this;
    }

    public Request withOneAttempt(boolean isOnlyOne) {
        triesOnce = isOnlyOne;
        return this;
    }

    /** A closing client sends this claim while the condition holds. */
    public Request withGrace(BooleanSupplier condition) {
        isInGrace = condition;
        return this;
    }

    /** The same request to the servers, for another call with the usual times. */
    public Request copy() {
        Request copy = new Request(kind, method, target).withBody(body).withKey(key);
        copy.headers.putAll(headers);
        return copy;
    }

    public IdempotencyKey key() {
        return key;
    }

    /** Whether the body of an attempt was written, and no answer has ruled out its effect. */
    public boolean mayHaveEffect() {
        return mayHaveEffect;
    }

    /** Whether a server may end the claim's wait early. */
    public boolean hasLongWait() {
        return waitsUntil - created > MAX_SHORT_WAIT;
    }

    @Override
    public String toString() {
        return method + " " + target.path();
    }

    /** How long a healthy server is silent in one attempt of a claim. One that hangs must leave time for another. */
    long holdTime(boolean isOlderForm) {
        if (isOlderForm) {
            return Math.min(Math.max((Math.min(deadline, waitsUntil) - created) / 3, ASK_AGAIN), Timeouts.MAX);
        }
        long usual = Math.min(Math.max((deadline - created) / 3, SECOND / 2), ASK_AGAIN);
        return keepsTurn ? ASK_AGAIN_WITH_TURN : pace.askAgainOr(usual);
    }

    void onOutcome(Outcome outcome) {
        if (outcome.kind() == Outcome.Kind.WAITING) {
            pace.follow(outcome.answer(), Math.min(deadline, waitsUntil));
        } else if (!outcome.staysAtServer()) {
            pace.onFailure();
        }
    }

    void onAttempt(boolean isTurnKept) {
        keepsTurn = isTurnKept;
    }

    /** Whether it belongs to an earlier claim. Only then may another call have sent its key. */
    boolean followsClaim() {
        return kind == Kind.RELEASE || headers.containsKey("Lock-Token");
    }

    void onPossibleEffect() {
        mayHaveEffect = true;
    }

    boolean is(Kind other) {
        return kind == other;
    }

    boolean isWaitingClaim() {
        return kind == Kind.CLAIM && waitsUntil != 0;
    }

    /** Returns whether that changes the next attempt. */
    boolean fallBackToShortWait() {
        boolean changes = hasLongWait() && maxWait > MAX_SHORT_WAIT;
        maxWait = MAX_SHORT_WAIT;
        return changes;
    }

    /** Whether 202 is an answer. */
    boolean acceptsTicket() {
        return isRaw || kind == Kind.CHANGE && body.containsKey("detached");
    }

    boolean isRaw() {
        return isRaw;
    }

    /** Whether its path is sent as it is, and so may concern another zone. */
    boolean isAbsolute() {
        return isRaw && target.path().startsWith("/");
    }

    boolean isInterruptible() {
        return isInterruptible;
    }

    boolean isInGrace() {
        return isInGrace.getAsBoolean();
    }

    boolean triesOnce() {
        return triesOnce;
    }

    boolean canListMembers() {
        return !isAbsolute() || target.path().startsWith("/v1/");
    }

    Target target() {
        return target;
    }

    Map<String, ?> body() {
        return body;
    }

    long created() {
        return created;
    }

    long waitsUntil() {
        return waitsUntil;
    }

    long deadline() {
        return deadline;
    }

    long patienceOr(long usual) {
        return patience == 0 ? usual : patience;
    }

    long firstTimeout() {
        return firstTimeout;
    }

    Message toMessage(String root, boolean isOlderForm, Map<String, String> serverHeaders, long index, ApiKey apiKey) {
        String base = isRaw ? root + "/" : root;
        String path = (isAbsolute() ? "" : base) + (isOlderForm ? target.olderPath() : target.path());
        Map<String, String> all = new HashMap<>(headers);
        all.putAll(serverHeaders);
        if (key != null) {
            all.put("Idempotency-Key", key.text());
        }
        if (kind == Kind.CHANGE || kind == Kind.CLAIM) {
            all.put("Sent-After", Long.toString(index));
        }
        if (body.isEmpty()) {
            return new Message(method, path, all, new byte[0], apiKey, true, kind != Kind.RENEWAL);
        }
        Map<String, Object> fields = new LinkedHashMap<>(body);
        if (isWaitingClaim()) { // without any wait, the refusal would be "held"
            long wait = Math.min(Math.max(waitsUntil - Time.now(), MILLISECOND), maxWait);
            fields.put("wait", wait < MAX_WAIT ? Time.format(wait) : "forever");
            if (!isOlderForm) {
                fields.put("ask_again", Time.format(holdTime(false)));
            }
        }
        all.put("Content-Type", "application/json");
        return new Message(method, path, all, Json.encode(fields), apiKey, true, kind != Kind.RENEWAL);
    }
}
