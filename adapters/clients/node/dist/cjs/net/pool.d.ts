import * as https from "node:https";
import type { Socket } from "node:net";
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
/**
 * Calls `write` when the socket is connected, and with TLS only after its server has passed the check.
 * The socket of an HTTP mock is ready at once: it asks the agent for a connection when it has seen the request.
 */
export declare function whenReady(socket: Socket, write: () => void): void;
export declare function closeIdleConnections(ip: string, port: number): void;
export {};
