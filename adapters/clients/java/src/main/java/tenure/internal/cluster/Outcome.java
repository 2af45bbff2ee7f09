package tenure.internal.cluster;

import java.time.Duration;
import java.util.Optional;
import tenure.errors.NotAcquiredException;
import tenure.errors.OwnedException;
import tenure.errors.TenureException;
import tenure.internal.base.Json;

/**
 * How an attempt has ended.
 *
 * @param answer null unless Tenure has answered
 */
record Outcome(Kind kind, String description, Answer answer) {
    static final Outcome TIMEOUT = failure(Kind.TIMEOUT, "no answer");
    static final Outcome REPEAT = failure(Kind.REPEAT, "the attempt is outdated");
    static final Outcome WAITING = failure(Kind.WAITING, "the claim waits");

    enum Kind {
        SUCCESS,
        /** Any server would refuse in the same way. */
        REFUSED,
        /** The same server gets another attempt: with a new index, API key, zone or wait. */
        REPEAT,
        /** The same server gets another attempt, in the form for older servers. */
        OLDER_SERVER,
        /** A claim waits at a healthy server, and asks it again. */
        WAITING,
        /** A server that lags may not know a new API key. */
        UNKNOWN_KEY,
        UNTRUSTED,
        REFUSED_BY_PROXY,
        UNREACHABLE,
        TIMEOUT,
        OTHER_FAILURE
    }

    static Outcome failure(Kind kind, String description) {
        return new Outcome(kind, description, null);
    }

    boolean isFinal() {
        return kind == Kind.SUCCESS || kind == Kind.REFUSED;
    }

    boolean staysAtServer() {
        return kind == Kind.REPEAT || kind == Kind.OLDER_SERVER || kind == Kind.WAITING;
    }

    Answer answerOrThrow() {
        if (kind != Kind.SUCCESS) {
            throw refusal();
        }
        return answer;
    }

    private static NotAcquiredException.Blocker blocker(Json holder) {
        return new NotAcquiredException.Blocker(
            holder.text("holder"), holder.number("fence"), holder.text("user"), holder.text("owner"),
            Optional.of("remaining_ms").filter(holder::has).map(holder::number).map(Duration::ofMillis));
    }

    TenureException refusal() {
        String code = answer.body().text("code");
        return switch (code) {
            case "held", "limited", "wait-timeout", "no-item", "cancelled" ->
                new NotAcquiredException(
                    code, description, answer.body().objects("holders").stream().map(Outcome::blocker).toList());
            case "owned" -> new OwnedException(description);
            default -> new TenureException(code, description);
        };
    }
}
