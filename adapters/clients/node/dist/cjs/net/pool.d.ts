import * as https from "node:https";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { ForwardProxy } from "../settings/proxy.js";
/** Where a connection leads, and what its server must prove. Connections that differ in this are kept apart. */
export interface Route {
    url: URL;
    /** That of the proxy, if there is one. */
    ip: string;
    proxy?: ForwardProxy;
    ca?: string;
    /** The ID of the authority to trust, instead of `ca` and the system's. */
    authority?: string;
}
/** What a request needs of its connection, beside the route. */
interface Use {
    isReserved: boolean;
    bypassesPool: boolean;
    /** Connects through the route's proxy. */
    tunnel?: () => Promise<Socket>;
}
type Options = https.RequestOptions & Pick<Route, "authority"> & Partial<Use> & {
    proxyId?: string;
};
/** The options of a request that select its connection. */
export declare function connectionFor({ url, ip, proxy, ca, authority }: Route, use: Use): Options;
/** Whether the socket connects without `TlsAgent`: it is from another agent, or an imitation as in Bun 1.3. */
export declare function skipsCheck(socket: Duplex): boolean;
/**
 * Calls `write` when the socket is connected, and with TLS only after its server has passed the check.
 * The socket of an HTTP mock is ready at once: it asks the agent for a connection when it has seen the request.
 */
export declare function whenReady(socket: Socket, write: () => void): void;
export declare function closeIdleConnections(host: string, port: number): void;
export {};
