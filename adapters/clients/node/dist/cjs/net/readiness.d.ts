import type { Server } from "./server.js";
/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
export declare const CHECK_MS: {
    connect: number;
    answer: number;
};
/** Rejects unless the server is ready and belongs to the group. Returns the round trip, without the time to connect. */
export declare function checkReady(server: Server, group: string, signal: AbortSignal): Promise<number>;
