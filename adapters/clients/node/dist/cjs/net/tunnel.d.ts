import type { Socket } from "node:net";
import type { ForwardProxy } from "../settings/proxy.js";
/** The proxy has not connected the client to the server. */
export declare class ProxyFailure extends Error {
}
/** The proxy wants other credentials. */
export declare class ProxyRejection extends ProxyFailure {
}
/** Asks the proxy at the other end of `socket` to connect it to `url`. */
export declare function openTunnel(socket: Socket, proxy: ForwardProxy, url: URL): Promise<Socket>;
