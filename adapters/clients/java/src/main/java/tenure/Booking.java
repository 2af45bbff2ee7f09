package tenure;

/**
 * A booking as it was made. What does not apply is empty or 0.
 *
 * @param name the lock that was granted
 * @param fence the fencing token of the grant
 * @param ticket its ID in the wait queue
 * @param position its place there: 1 if it is next
 */
public record Booking(String name, long fence, String ticket, long position) {
    /** Returns whether the booking had to wait. */
    public boolean isQueued() {
        return fence == 0;
    }
}
