import * as http from "node:http";
import { type Route } from "./pool.js";
export interface Outgoing {
    method: string;
    path: string;
    headers?: Record<string, string>;
    body?: string;
    /** The request has no API key. */
    isAnonymous?: boolean;
    /** The request keeps no process alive. */
    background?: boolean;
    /** Its TLS connection is kept for renewals. A crowd would take it, and slow down the next handshake. */
    isReserved?: boolean;
    /** It gets a new connection, which then closes. */
    bypassesPool?: boolean;
    /** Called once, before the first byte of the request is written. */
    onWrite?: () => void;
}
export interface Incoming {
    status: number;
    headers: http.IncomingHttpHeaders;
    bytes: Buffer;
}
/** Sends the request on one route, and reads its whole answer. */
export type Transmit = (route: Route) => Promise<Incoming>;
/** One HTTP request that is under way. It may try several routes to its server, one after the other. */
export declare class Exchange {
    #private;
    readonly answer: Promise<Incoming>;
    constructor(outgoing: Outgoing, deliver: (transmit: Transmit, exchange: Exchange) => Promise<Incoming>);
    get isConnecting(): boolean;
    /** Closes the connection, unless the answer is complete. */
    close(): void;
    needsLowerPort(ip: string, port: number): Promise<boolean>;
}
