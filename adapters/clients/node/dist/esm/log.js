import { debuglog } from "node:util";
const debug = debuglog("tenure");
const DEFAULT_LOGGER = {
    warn: (message) => process.emitWarning(message, "TenureWarning"),
    debug: (message) => debug("%s", message),
};
const warningsByLogger = new WeakMap();
const WARNINGS_MAX = 1000;
const atExit = new Set();
const onExit = () => atExit.forEach((warn) => warn());
export class Log {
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
        }
    }
    warnAtExit(warning) {
        const isDefault = this.#logger === DEFAULT_LOGGER;
        const warn = () => (isDefault ? console.error(`TenureWarning: ${warning}`) : this.write("warn", warning));
        if (atExit.add(warn).size === 1)
            process.on("exit", onExit);
        return () => void (atExit.delete(warn) && atExit.size === 0 && process.off("exit", onExit));
    }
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
