import { debuglog } from "node:util";

/** What the client needs of a logger. `console`, pino and winston fit. */
export interface Logger {
    /** Gets the servers' warnings, lost locks, and releases that failed. */
    warn(message: string): void;
    /** Gets each failed attempt of a request. */
    debug?(message: string): void;
}

const debug = debuglog("tenure");
const DEFAULT_LOGGER: Logger = {
    warn: (message) => process.emitWarning(message, "TenureWarning"),
    debug: (message) => debug("%s", message),
};

/** The warnings that each logger has had, from any client. */
const warningsByLogger = new WeakMap<Logger, Set<string>>();
const WARNINGS_MAX = 1000;

/** They share one listener, since Node.js warns about more than ten. */
const atExit = new Set<() => void>();
const onExit = () => atExit.forEach((warn) => warn());

/** Writes to a logger. A logger that throws does not affect locks. */
export class Log {
    readonly #logger: Logger;

    constructor(logger = DEFAULT_LOGGER) {
        if (typeof logger.warn !== "function") throw new TypeError("logger needs a method warn, as console has");
        this.#logger = logger;
    }

    write(level: keyof Logger, message: string): void {
        try {
            this.#logger[level]?.(message);
        } catch {
            // There is no other place to report it.
        }
    }

    /** Logs a warning if the process exits before the returned function is called. */
    warnAtExit(warning: string): () => void {
        // A process warning is printed in a later tick, which never comes.
        const isDefault = this.#logger === DEFAULT_LOGGER;
        const warn = () => (isDefault ? console.error(`TenureWarning: ${warning}`) : this.write("warn", warning));
        if (atExit.add(warn).size === 1) process.on("exit", onExit);
        return () => void (atExit.delete(warn) && atExit.size === 0 && process.off("exit", onExit));
    }

    /** Logs a warning, unless it has been logged before, for any lock. */
    warnOnce(warning: string, lock?: string): void {
        const logged = warningsByLogger.get(this.#logger) ?? new Set();
        if (logged.has(warning)) return;
        if (logged.size >= WARNINGS_MAX) logged.clear();
        warningsByLogger.set(this.#logger, logged.add(warning));
        this.write("warn", lock ? `${lock}: ${warning}` : warning);
    }
}
