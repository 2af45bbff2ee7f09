import * as http from "node:http";
/** The agent for a request. It keeps connections with different `ca` apart. Idle ones keep no process alive. */
export declare function agentFor(url: URL, needsNewConnection: boolean): http.Agent;
export declare function closeIdleConnections(url: URL): void;
