package tenure.internal.cluster;

import static tenure.internal.base.Time.MILLISECOND;
import static tenure.internal.base.Time.SECOND;

import tenure.internal.base.Time;

/** Lets a claim that is far from its turn ask as rarely as its server suggests. */
final class Pace {
    private static final long MAX_SUGGESTION = 14 * SECOND;
    /** How long attempts stay short after a long one has failed, since a proxy may have ended it. */
    private static final long DISTRUST = 60 * SECOND;

    private long suggested;
    private long distrustsUntil = Long.MIN_VALUE;

    long askAgainOr(long usual) {
        return suggested == 0 ? usual : suggested;
    }

    /**
     * Takes the suggestion of a 202, if a silent server would leave time for another before the end.
     *
     * @param answer null after a wait at an older server
     */
    void follow(Answer answer, long end) {
        suggested = 0;
        if (answer != null && answer.body().toMap().get("ask_again_ms") instanceof Long millis) {
            long most = Math.min(MAX_SUGGESTION, (end - Time.now()) / 3);
            boolean fits = millis > Request.ASK_AGAIN / MILLISECOND && millis <= most / MILLISECOND;
            if (fits && Time.now() >= distrustsUntil) {
                suggested = millis * MILLISECOND;
            }
        }
    }

    void onFailure() {
        if (suggested != 0) {
            suggested = 0;
            distrustsUntil = Time.now() + DISTRUST;
        }
    }
}
