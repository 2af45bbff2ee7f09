import { type Incoming, Server } from "./server.js";
import { type Settings } from "./settings.js";
/**
 * Finds a server of the group that owns the client's zone.
 *
 * A forwarded answer names that group and its servers. In the client's network their addresses may be
 * unreachable, or belong to another cluster, which would grant the same lock a second time. So a
 * server gets requests, and the API key, only after it has named the same group.
 */
export declare class Owner {
    #private;
    constructor(settings: Settings, closed: AbortSignal);
    get isKnown(): boolean;
    /** The server that gets the next request, if any. */
    get server(): Server | undefined;
    /** Takes note of the owner that an answer of `from` names, if any. */
    followHint(from: Server, { headers }: Incoming): void;
    /** Calls `listener` when a server has passed its check and there was none. Returns a function that ends this. */
    onFound(listener: () => void): () => void;
    onServed(server: Server): void;
    /** Stops using the owner's server if that has failed, and looks for one if there is none. */
    onFailure(server: Server): void;
    closeIdleConnections(): void;
}
