import * as http from "node:http";
import type { Address } from "./settings.js";
/** The server's certificate is not from a trusted authority, or not for its host. */
export declare class Untrusted extends Error {
}
export interface Outgoing {
    method: string;
    path: string;
    headers: Record<string, string>;
    body?: string;
    /** The request keeps no process alive. */
    background?: boolean;
    needsNewConnection?: boolean;
}
export interface Incoming {
    status: number;
    headers: http.IncomingHttpHeaders;
    bytes: Buffer;
}
/** One HTTP request that is under way. */
export interface Exchange {
    answer: Promise<Incoming>;
    /** Resolves when the request has been written, or has failed. */
    written: Promise<void>;
    isConnecting(): boolean;
    /** Closes the connection, unless the answer is complete. */
    close(): void;
}
/** One server, as one client knows it. */
export declare class Server {
    #private;
    /** When it last answered with a status below 500, unless it has since answered with another. */
    healthyAt: number;
    /** The group that it must be in, if it comes from a hint. */
    readonly group: string | undefined;
    constructor(address: Address, ca: () => string | undefined, group?: string);
    get origin(): string;
    closeIdleConnections(): void;
    /** Sends one request, and reads its whole answer. Until a port has answered, either may be the HTTP port. */
    send(outgoing: Outgoing): Exchange;
}
export declare function isRefused(error: unknown): boolean;
