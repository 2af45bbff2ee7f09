import * as https from "node:https";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
/** Where a connection leads, and what its server must prove. Connections that differ in this are kept apart. */
export interface Route {
    url: URL;
    ip: string;
    ca?: string;
    /** The ID of the authority to trust, instead of `ca` and the system's. */
    authority?: string;
}
type Options = https.RequestOptions & Pick<Route, "authority"> & {
    isReserved?: boolean;
};
/** The options of a request that select its connection. */
export declare function connectionFor({ url, ip, ca, authority }: Route, isReserved?: boolean): Options;
/** Whether the socket connects without `TlsAgent`: it is from another agent, or an imitation as in Bun 1.3. */
export declare function skipsCheck(socket: Duplex): boolean;
/**
 * Calls `write` when the socket is connected, and with TLS only after its server has passed the check.
 * The socket of an HTTP mock is ready at once: it asks the agent for a connection when it has seen the request.
 */
export declare function whenReady(socket: Socket, write: () => void): void;
export declare function closeIdleConnections(ip: string, port: number): void;
export {};
