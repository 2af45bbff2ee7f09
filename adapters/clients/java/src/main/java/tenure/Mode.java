package tenure;

/** Decides which holders can have a lock together. */
public enum Mode {
    /** Excludes no holder. */
    NULL("nl"),
    /** Excludes only {@link #EXCLUSIVE}. */
    CONCURRENT_READ("cr"),
    /** Allows other concurrent readers and writers. */
    CONCURRENT_WRITE("cw"),
    /** Allows other readers, and no writer. */
    SHARED("pr"),
    /** Allows only concurrent readers. */
    PROTECTED_WRITE("pw"),
    /** Allows no other holder, except in the mode {@link #NULL}. */
    EXCLUSIVE("ex");

    private final String code;

    Mode(String code) {
        this.code = code;
    }

    /** Returns its name in the HTTP API. */
    public String code() {
        return code;
    }
}
