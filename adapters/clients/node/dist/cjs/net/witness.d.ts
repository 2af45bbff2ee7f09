import type { Incoming, Outgoing } from "./exchange.js";
import type { Route } from "./pool.js";
/** Sends one request whose response stays open. Only the end of the process closes its connection without a reset. */
export declare class Witness {
    #private;
    /** Resolves when the open response has ended, in any way. */
    ended: Promise<unknown> | undefined;
    constructor(fields: object);
    reset(): void;
    /** Returns a refusal with its body, and an open response without. */
    transmit(route: Route, { method, path, headers }: Outgoing): Promise<Incoming>;
}
