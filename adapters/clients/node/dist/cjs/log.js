"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Log = void 0;
const node_util_1 = require("node:util");
const debug = (0, node_util_1.debuglog)("tenure");
const DEFAULT_LOGGER = {
    warn: (message) => process.emitWarning(message, "TenureWarning"),
    debug: (message) => debug("%s", message),
};
/** The warnings that each logger has had, from any client. */
const warningsByLogger = new WeakMap();
const WARNINGS_MAX = 1000;
/** They share one listener, since Node.js warns about more than ten. */
const atExit = new Set();
const onExit = () => atExit.forEach((warn) => warn());
/** Writes to a logger. A logger that throws does not affect locks. */
class Log {
    #logger;
    constructor(logger = DEFAULT_LOGGER) {
        if (typeof logger.warn !== "function")
            throw new TypeError("logger needs a method warn, as console has");
        this.#logger = logger;
    }
    write(level, message) {
        try {
            this.#logger[level]?.(message);
        }
        catch {
            // There is no other place to report it.
        }
    }
    /** Logs a warning if the process exits before the returned function is called. */
    warnAtExit(warning) {
        // A process warning is printed in a later tick, which never comes.
        const isDefault = this.#logger === DEFAULT_LOGGER;
        const warn = () => (isDefault ? console.error(`TenureWarning: ${warning}`) : this.write("warn", warning));
        if (atExit.add(warn).size === 1)
            process.on("exit", onExit);
        return () => void (atExit.delete(warn) && atExit.size === 0 && process.off("exit", onExit));
    }
    /** Logs a warning, unless it has been logged before, for any lock. */
    warnOnce(warning, lock) {
        const logged = warningsByLogger.get(this.#logger) ?? new Set();
        if (logged.has(warning))
            return;
        if (logged.size >= WARNINGS_MAX)
            logged.clear();
        warningsByLogger.set(this.#logger, logged.add(warning));
        this.write("warn", lock ? `${lock}: ${warning}` : warning);
    }
}
exports.Log = Log;
