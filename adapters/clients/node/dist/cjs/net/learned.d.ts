import type { Settings } from "../settings/settings.js";
import type { Hint } from "./hints.js";
import { type Server } from "./server.js";
/**
 * Finds a server among those that answers have named: the owner of the client's zone, or the cluster's members.
 *
 * In the client's network their addresses may be unreachable, or belong to another cluster, which would grant the
 * same lock a second time. So a server gets requests, and the API key, only after it has named the same group.
 *
 * An owner saves a detour, so it is always wanted. A member is wanted only while the configured servers fail.
 */
export declare class Learned {
    #private;
    constructor(role: "owner" | "member", settings: Settings);
    get isKnown(): boolean;
    get hasServed(): boolean;
    /** The server that gets the next request, if any. */
    get server(): Server | undefined;
    /** All servers of the group. They may not have passed a check. */
    get candidates(): Server[];
    learn({ group: id, addresses }: Hint): void;
    /** Calls `listener` when a server has passed its check and there was none. Returns a function that ends this. */
    onFound(listener: () => void): () => void;
    onServed(server: Server): void;
    /** Stops using the group's server if that has failed, and looks for one if there is none. */
    onFailure(server: Server): void;
    /** Ends the checks, and closes idle connections. A later failure, as of a release, starts new checks. */
    disconnect(): void;
}
