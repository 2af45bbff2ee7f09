/** What the client needs of a logger. `console`, pino and winston fit. */
export interface Logger {
    /** Gets the servers' warnings, lost locks, and releases that failed. */
    warn(message: string): void;
    /** Gets each failed attempt of a request. */
    debug?(message: string): void;
}
/** Writes to a logger. A logger that throws does not affect locks. */
export declare class Log {
    #private;
    constructor(logger?: Logger);
    write(level: keyof Logger, message: string): void;
    /** Logs a warning if the process exits before the returned function is called. */
    warnAtExit(warning: string): () => void;
    /** Logs a warning, unless it has been logged before, for any lock. */
    warnOnce(warning: string, lock?: string): void;
}
